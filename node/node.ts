/**
 * One node, put together by hand. Read top to bottom: this is the order in
 * which it starts; `stop` is the reverse.
 *
 *   data directory -> stores -> metadata -> access -> broker -> alarms -> listeners -> admin
 *
 * Knows no command line and no process: see `node/main.ts` and `node/index.ts`.
 */

import { randomBytes } from 'node:crypto';
import { type Founding, MetadataDriver } from '../cluster/drivers/metadata-driver.ts';
import type { NodeDefinition } from '../cluster/metadata/definitions.ts';
import { featureLevelOf } from '../cluster/metadata/features.ts';
import type { PeerNetwork } from '../cluster/peer-network.ts';
import { MetadataPolicySource } from '../cluster/policy-source.ts';
import type { LeadershipListener } from '../cluster/replicas/leaderships.ts';
import type { QueuePlacement } from '../cluster/replicas/queue-placement.ts';
import type { ClockDifference } from '../cluster/time/agreement.ts';
import { RunningTime, TIME_TICK_MS } from '../cluster/time/running-time.ts';
import { pooledRandom } from '../proto/base/random-pool.ts';
import { TurnQueue } from '../proto/base/turn-queue.ts';
import { InternalPermissions } from './access/internal-permissions.ts';
import { openAccess } from './access/open-access.ts';
import { adminOperations } from './admin/node-operations.ts';
import type { ClusterPeers } from './admin/peers/cluster-operations.ts';
import { ClockWarning } from './alarms/clock-warning.ts';
import { MetadataWarnings } from './alarms/metadata-warnings.ts';
import { NodeAlarms } from './alarms/node-alarms.ts';
import { UserWarnings } from './alarms/user-warnings.ts';
import { Warnings } from './alarms/warnings.ts';
import { importBootDefinitions, readBootDefinitions } from './boot-definitions.ts';
import { Broker } from './broker/broker.ts';
import { createQueue } from './broker/queue/registry.ts';
import { RemotePeers } from './broker/remote/remote-peers.ts';
import { BrokerClock } from './broker-clock.ts';
import { clusterSettingsOf } from './cluster-settings.ts';
import { Announcements } from './events/announcements.ts';
import { withLogExchange } from './events/log-exchange.ts';
import { stampOf } from './events/stamp-settings.ts';
import { foundingOf } from './founding.ts';
import { FrontEnds } from './front-ends.ts';
import { HttpServices } from './management/http-services.ts';
import { NodeMetrics } from './metrics/node-metrics.ts';
import type { NodeOptions, NodePorts, RunningNode } from './node-options.ts';
import { SystemTimers } from './protocols/timers.ts';
import { type NodeStores, nameOf, openStores } from './stores.ts';
import { startSpanExport } from './telemetry/span-export.ts';
import { NodeTls, type WatchedTls } from './tls/node-tls.ts';
import { warrenVersion } from './version.ts';

/** Ends one part. Called in the reverse order of the starts. */
type StopPart = () => Promise<void> | void;

export class WarrenNode implements RunningNode {
  readonly name: string;
  readonly ports: NodePorts;
  readonly cookieFile: string | null;
  private readonly messages: NodeStores['messages'];
  private readonly stopParts: StopPart[];
  private stopping: Promise<void> | null = null;

  private constructor(
    name: string,
    ports: NodePorts,
    cookieFile: string | null,
    messages: NodeStores['messages'],
    stopParts: StopPart[],
  ) {
    this.name = name;
    this.ports = ports;
    this.cookieFile = cookieFile;
    this.messages = messages;
    this.stopParts = stopParts;
  }

  /** Of messages: what waits for the disk. */
  get unwrittenBytes(): number {
    return this.messages.unwrittenBytes;
  }

  /** @throws StartError, DamageError, or what else keeps it from serving; nothing stays open then. */
  static async start(options: NodeOptions): Promise<WarrenNode> {
    const stopParts: StopPart[] = [];
    try {
      return await build(withLogExchange(options), stopParts);
    } catch (error) {
      await stopAll(stopParts);
      throw error;
    }
    async function build(options: NodeOptions, stopParts: StopPart[]): Promise<WarrenNode> {
      const { config, clock, log } = options;
      const values = config.values;
      const turn = new TurnQueue(setImmediate);
      const warnings = new Warnings(log);
      const tls = new NodeTls({ warnings, log, timers: new SystemTimers(), wallMs: () => clock.wallMs() });
      stopParts.push(() => tls.stop());

      const definitions = await readBootDefinitions(values);

      const { door } = options;
      door?.prepare(tls);
      const stores = await openStores(options, turn);
      stopParts.push(() => stores.close());
      const { name, warning } = nameOf(options, stores);
      if (warning !== null) log.warn(warning);
      if (door !== null) door.nodeName = name;

      const time = new RunningTime(clock, stores.timeNotes);
      const stopTime = everyUnreferenced(TIME_TICK_MS, () => time.tick());
      stopParts.push(() => {
        stopTime();
        time.stop();
      });
      const founding = foundingOf(values, name, randomBytes, definitions !== null && definitions.users.length > 0);
      const agreement = await openAgreement(options, stores, turn, time, name, founding, warnings);
      const { metadata, network, policies, placement } = agreement;
      stopParts.push(() => agreement.stop());
      if (agreement.tls !== null) tls.watch(agreement.tls);
      const remote = network === null ? null : new RemotePeers(network, turn);
      const peers = agreement.peers();
      const keepFeatureLevel = (): void => stores.keepFeatureLevel(featureLevelOf(metadata.view));
      metadata.subscribe({
        onChanges: (changes) => {
          if (changes.some(({ table }) => table === 'cluster')) keepFeatureLevel();
        },
      });
      await agreement.begin();
      keepFeatureLevel();
      if (network !== null) {
        const clockWarning = new ClockWarning(warnings, (id) => metadata.view.get('nodes', id)?.name ?? id);
        stopParts.push(everyUnreferenced(TIME_TICK_MS, () => clockWarning.show(agreement.clockDifferences())));
      }

      const onNote = (text: string): void => log.info(text);
      const permissions = new InternalPermissions(metadata.view, onNote);
      metadata.subscribe(permissions);

      const brokerClock = new BrokerClock(clock);
      const broker = new Broker({
        clock,
        messageTime: time,
        turn,
        store: stores.messages,
        metadata,
        policies,
        placement,
        createQueue: options.testing?.createQueue ?? createQueue,
        nodeId: stores.nodeId,
        nodeName: name,
        incarnation: stores.incarnation,
        remote,
        stamp: stampOf(values, name, () => clock.wallMs()),
        limits: { windowBytesMax: values.queueWindowBytes, unwrittenBytesMax: values.queueUnwrittenBytes },
        channelsMax: values.nodeChannelsMax,
        random: pooledRandom(randomBytes),
        wake: brokerClock.wake,
        onNote,
      });
      for (const _ of broker.load()) await new Promise<void>((resolve) => setImmediate(resolve));
      const metadataWarnings = new MetadataWarnings(metadata.view, warnings);
      metadata.subscribe(metadataWarnings);
      for (const _ of metadataWarnings.load()) await new Promise<void>((resolve) => setImmediate(resolve));
      if (broker.leaderships !== null) agreement.replicate(broker.leaderships);
      brokerClock.start(broker);
      stopParts.push(() => brokerClock.stop());
      const spans = await startSpanExport(options, name, broker.meters, warnings);
      stopParts.push(() => spans?.stop());

      const alarms = await NodeAlarms.start(options, stores, broker.alarms);
      stopParts.push(() => alarms.stop());

      if (definitions !== null) {
        await importBootDefinitions(definitions, values, metadata, stores.nodeId, placement);
      }
      const defaultLogin = { user: values.defaultUser, password: values.defaultPass };
      const userWarnings = new UserWarnings(metadata.view, warnings, defaultLogin, definitions?.users ?? []);
      metadata.subscribe(userWarnings);
      userWarnings.check();

      const access = await openAccess(options, metadata, permissions, broker);
      stopParts.push(() => access.stop());
      const announcements = await Announcements.start({
        options,
        nodeId: stores.nodeId,
        nodeName: name,
        metadata,
        broker,
        alarms,
      });
      stopParts.push(() => announcements.stop());
      const frontEnds = await FrontEnds.open(
        options,
        broker,
        access.forProtocol('amqp091'),
        metadata.view,
        warnings,
        tls,
      );
      stopParts.push(() => frontEnds.close());

      const ports: { -readonly [K in keyof NodePorts]: NodePorts[K] } = {
        amqp: frontEnds.amqpPort,
        amqps: frontEnds.amqpsPort,
        admin: null,
        management: null,
        prometheus: null,
      };
      let cookieFile: string | null = null;
      const operations = adminOperations({
        options,
        name,
        metadata,
        access,
        broker,
        stores,
        alarms,
        warnings,
        frontEnds,
        policies,
        placement,
        peers,
        atStop: (stop) => void stopParts.push(stop),
      });
      const metrics = new NodeMetrics({ options, broker, metadata, stores, operations, peers, spans });
      stopParts.push(() => metrics.stop());
      const http = await HttpServices.start({
        options,
        operations,
        access: access.forProtocol('http'),
        metadata,
        metrics,
        tls,
      });
      stopParts.push(() => http.close());
      frontEnds.httpListeners = () => http.status();
      ports.management = http.portOf('rabbitmq_management');
      ports.prometheus = http.portOf('rabbitmq_prometheus');
      if (door !== null) {
        const admin = await door.open(frontEnds.amqpPort);
        door.serve(operations);
        stopParts.push(() => door.serve(null));
        ports.admin = admin.port;
        cookieFile = admin.cookieFile;
        frontEnds.adminListeners = () => admin.status();
      }
      stopParts.push(() => agreement.handOver());
      options.testing?.onOperable?.({ admin: operations, alarms: alarms.setter });
      log.info('serving', { node: name, ...ports, version: warrenVersion });
      return new WarrenNode(name, ports, cookieFile, stores.messages, stopParts);
    }
  }

  stop(): Promise<void> {
    this.stopping ??= stopAll(this.stopParts);
    return this.stopping;
  }
}

async function stopAll(stopParts: StopPart[]): Promise<void> {
  for (let stop = stopParts.pop(); stop !== undefined; stop = stopParts.pop()) await stop();
}

/** The metadata, and the way to other nodes where there are any. */
interface Agreement {
  readonly metadata: MetadataDriver;
  readonly network: PeerNetwork | null;
  /** The certificates of the links to other nodes, or null without TLS. */
  readonly tls: WatchedTls | null;
  /** Told of changes before the broker. */
  readonly policies: MetadataPolicySource;
  /** Where copies of new queues go; null where there are no other nodes. */
  readonly placement: QueuePlacement | null;
  /** What operators ask of other nodes; null where there are none. Called once, before `begin`. */
  peers(): ClusterPeers | null;
  /** Resolves when this node is registered. Nothing is heard of other nodes before it is called. */
  begin(): Promise<void>;
  /** The broker takes queues with replicas from now on. */
  replicate(listener: LeadershipListener): void;
  /** Clocks of nodes that differ from those of the majority. */
  clockDifferences(): readonly ClockDifference[];
  /** Before a stop: others lead what this node led, where they can. */
  handOver(): Promise<void>;
  stop(): Promise<void>;
}

async function openAgreement(
  options: NodeOptions,
  stores: NodeStores,
  turn: TurnQueue,
  time: RunningTime,
  name: string,
  founding: Founding,
  warnings: Warnings,
): Promise<Agreement> {
  const { config, log } = options;
  const node: NodeDefinition = {
    nodeId: stores.nodeId,
    name,
    kind: stores.kind,
    incarnation: stores.incarnation,
    version: warrenVersion,
    startToken: randomBytes(16).toString('hex'),
  };
  const settings = clusterSettingsOf(config.values, name, stores.cluster);
  if (settings !== null) {
    const { ClusterNode } = await import('./cluster-node.ts');
    const cluster = await ClusterNode.open({ options, settings, stores, turn, time, node, founding, warnings });
    const { metadata } = cluster.member;
    stores.tellRaftFaults(metadata);
    return {
      metadata,
      network: cluster.network,
      tls: cluster.tls,
      policies: cluster.replication.policies,
      placement: cluster.replication.placement,
      peers: () => cluster.peers(),
      begin: () => cluster.begin(),
      replicate: (listener) => cluster.replication.begin(listener),
      clockDifferences: () => cluster.member.clusterTime.differences(),
      handOver: () => cluster.handOver(),
      stop: () => cluster.stop(),
    };
  }
  time.followNone();
  const metadata = new MetadataDriver({
    node,
    founding,
    store: stores.raft,
    turn,
    timers: { every: everyUnreferenced },
    random: Math.random,
    events: {
      onFatal: (error) => options.onFatal(error),
      onLeader: (leader, term) => log.debug('metadata leader', { leader, term }),
      onMessage: () => {}, // nobody is there to get it
      log: (line) => log.debug(line.text, { raft: line.level }),
    },
  });
  stores.tellRaftFaults(metadata);
  const policies = new MetadataPolicySource(metadata.view, (text) => log.info(text));
  metadata.subscribe(policies);
  return {
    metadata,
    network: null,
    tls: null,
    policies,
    placement: null,
    peers: () => null,
    begin: () => metadata.start(),
    replicate: () => {},
    clockDifferences: () => [],
    handOver: () => Promise.resolve(),
    stop: () => metadata.stop(),
  };
}

function everyUnreferenced(intervalMs: number, run: () => void): () => void {
  const timer = setInterval(run, intervalMs);
  return () => clearInterval(timer);
}
