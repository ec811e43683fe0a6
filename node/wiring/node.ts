/**
 * Starts a node step by step. The parts stop in the reverse order.
 *
 * The command line and the process are handled by `node/main.ts` and `node/index.ts`.
 */

import { randomBytes } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { readRules } from '../admin/defaults/rules.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { BrokerOperations } from '../admin/operations.ts';
import type { AdminEndpoint } from '../admin/service/admin-endpoint.ts';
import { LongSteps, processTime } from '../alarms/long-steps.ts';
import { referencedTimers } from '../base/repeaters.ts';
import { StartError } from '../base/start-error.ts';
import { Stops } from '../base/stops.ts';
import { warrenVersion } from '../base/version.ts';
import { FrontEnds } from '../network/front-ends.ts';
import type { PortParts } from '../network/ports/protocol-ports.ts';
import { WITHDRAWAL_TICK_MS, Withdrawal } from '../network/withdrawal.ts';
import { PluginHost } from '../plugin-host/plugin-host.ts';
import { joinAgreement } from './agreement.ts';
import { certificatesOnDemand, openAmqpPorts } from './amqp-ports.ts';
import { BootDefinitions } from './boot-definitions.ts';
import { builtInPlugins } from './built-in-plugins.ts';
import { foundingOf } from './founding.ts';
import { contextOf } from './front-end-context.ts';
import { adminOperations } from './node-operations.ts';
import { type NodeOptions, portsOf, type RunningNode } from './node-options.ts';
import { checkUsers, loadBroker, openData, startGuards } from './steps.ts';

/** A node sends its clients away when its disk has been stalled for this many times `cluster.disk_stall_max`. */
const WITHDRAWAL_STALLS = 3;
const NO_LISTENER = 'no listener is open; set listeners.tcp.default or listeners.ssl.default';

/** @throws StartError, DamageError or another error, after stopping the parts that have already started */
export async function runNode(options: NodeOptions): Promise<RunningNode> {
  const stops = new Stops();
  try {
    return await start(options, stops);
  } catch (error) {
    await stops.stop();
    throw error;
  }
}

async function start(options: NodeOptions, stops: Stops): Promise<RunningNode> {
  const { config, clock, log, configFiles, plugins, hostName, adminEndpoint, giveUp, onFatal, testing } = options;
  const basics = { config, clock, log };
  const pluginHost = new PluginHost(builtInPlugins, plugins, basics);

  const wrapDatabase = testing?.wrapDatabase;
  const data = await openData({ ...basics, hostName, adminEndpoint, onFatal, wrapDatabase }, stops);
  const definitions = new BootDefinitions(basics, data.stores, data.warnings);
  await definitions.read();
  for (const text of readRules(config.values).warnings) log.warn(text);
  await pluginHost.start(data.warnings, stops, testing?.pluginTimers);

  const founding = await foundingOf(config, data.name, randomBytes, definitions.users.length > 0);
  const member = { ...data, founding, options: { ...basics, adminEndpoint, giveUp, onFatal } };
  const agreed = { ...basics, ...data, ...(await joinAgreement(member, stops)), clock: data.time.sharedClock };
  const loaded = { ...agreed, ...(await loadBroker(agreed, pluginHost.exchangeTypes, stops, testing?.createQueue)) };
  const core = { ...loaded, ...(await startGuards(loaded, pluginHost.backends, stops)), configFiles, plugins };
  const frontEnds = stops.own(new FrontEnds(core.warnings, (watch) => contextOf(core, watch)));
  const node = { ...core, frontEnds, sharedCertificates: certificatesOnDemand(core) };
  const operations = adminOperations(node, stops);
  // The hand-over follows the end of all clients and tasks. It can take seconds, and if all nodes stop, the transient
  // messages that were confirmed meanwhile would be lost.
  stops.add(node.handOver);
  await pluginHost.serve(node, operations, stops);

  await definitions.import(node.metadata, pluginHost.exchangeTypes, node.placement);
  await checkUsers(node, definitions);
  await openPorts(node, pluginHost, stops);
  const admin = adminEndpoint === null ? null : await openAdmin(node, adminEndpoint, operations, stops);
  if (node.health !== null) {
    const patienceMs = WITHDRAWAL_STALLS * config.values.clusterDiskStallMaxMs;
    const withdrawal = new Withdrawal(frontEnds, node.health, node.warnings, patienceMs);
    const tick = (): void => {
      node.broker.checkMajority();
      void withdrawal.tick();
    };
    stops.add(referencedTimers.every(WITHDRAWAL_TICK_MS, tick));
  }

  const ports = portsOf(frontEnds.status(), admin?.port ?? null);
  testing?.onOperable?.({ admin: operations, alarms: node.alarms.setter, added: pluginHost.added, parts: node });
  // In a program that embeds the node, a step may be that program's own work.
  if (adminEndpoint !== null && testing === null)
    node.turn.steps.listener = new LongSteps(processTime, (text) => log.warn(text));
  log.info('serving', { node: node.name, ...ports, version: warrenVersion });
  const portOf = (protocol: string) => frontEnds.status().find((port) => port.protocol === protocol)?.port ?? null;
  return {
    name: node.name,
    ports,
    portOf,
    cookieFile: admin?.cookieFile ?? null,
    neededBytes: () => node.broker.neededBytes(),
    roomBytes: () => node.alarms.memory.roomBytes,
    emptyCaches: () => node.broker.caches.clear(),
    stop: () => stops.stop(),
  };
}

/**
 * With `listeners.tcp = none`, a node starts without any port for clients, because it can still hold replicas.
 * @throws StartError if it has none because the default port is taken
 */
async function openPorts(node: NodeParts & PortParts, pluginHost: PluginHost, stops: Stops): Promise<void> {
  const { frontEnds, log } = node;
  stops.add(async () => {
    await node.broker.windDown.run(
      () => frontEnds.beginToClose(),
      async () => {
        await frontEnds.whenClosed();
        node.broker.peerAlarms.beginStop((node.alarms.disk?.status().freeBytes ?? 0) / 4);
        await setImmediate(); // the blocked lines are flushed at the end of the turn
      },
    );
    for (const text of node.broker.windDown.describeLosses()) log.warn(text);
  });
  stops.add(() => frontEnds.context.handshakes.giveUpAll());
  const faults = await openAmqpPorts(node, stops);
  await stops.own(pluginHost.ports).start();
  if (![...frontEnds.ports].some((port) => port.setListening !== undefined)) {
    if (faults.length > 0) throw new StartError(`no client can connect: ${faults[0]}`);
    log.warn(`no client can connect: ${NO_LISTENER}`);
  }
  for (const fault of faults) log.warn(fault);
}

async function openAdmin(
  { frontEnds }: NodeParts,
  endpoint: AdminEndpoint,
  operations: BrokerOperations,
  stops: Stops,
) {
  const admin = await endpoint.open(portsOf(frontEnds.status(), null).amqp);
  endpoint.serve(operations);
  stops.add(() => endpoint.serve(null));
  frontEnds.adminListeners = () => admin.status();
  return admin;
}
