/**
 * Creates the parts of a node and connects them. They start in this order, and stop in the reverse order:
 *
 *   data directory -> stores -> metadata -> access -> broker -> alarms -> listeners -> admin
 *
 * The command line and the process are handled by `node/main.ts` and `node/index.ts`.
 */

import { randomBytes } from 'node:crypto';
import { type Founding, MetadataDriver } from '../../cluster/drivers/metadata-driver.ts';
import type { NodeDefinition } from '../../cluster/metadata/definitions.ts';
import { featureLevelOf } from '../../cluster/metadata/features.ts';
import { withTtlTimes } from '../../cluster/metadata/policy-ttl.ts';
import type { PeerNetwork } from '../../cluster/peer-network.ts';
import { MetadataPolicySource } from '../../cluster/policy-source.ts';
import type { LeadershipListener } from '../../cluster/replicas/leaderships.ts';
import type { QueuePlacement } from '../../cluster/replicas/queue-placement.ts';
import type { ClockDifference } from '../../cluster/time/agreement.ts';
import { RunningTime, TIME_TICK_MS } from '../../cluster/time/running-time.ts';
import { pooledRandom } from '../../proto/base/random-pool.ts';
import { TurnQueue } from '../../proto/base/turn-queue.ts';
import { InternalPermissions } from '../access/internal-permissions.ts';
import { openAccess } from '../access/open-access.ts';
import { readRules } from '../admin/defaults/rules.ts';
import type { ClusterPeers } from '../admin/peers/cluster-operations.ts';
import { ClockWarning } from '../alarms/clock-warning.ts';
import { MetadataWarnings } from '../alarms/metadata-warnings.ts';
import { NodeAlarms } from '../alarms/node-alarms.ts';
import { warnOfRemoteGuest } from '../alarms/remote-guest.ts';
import { SCRUB_TICK_MS, Scrubber } from '../alarms/scrubber.ts';
import { UserWarnings } from '../alarms/user-warnings.ts';
import { Warnings } from '../alarms/warnings.ts';
import { referencedTimers } from '../base/referenced-timers.ts';
import { SystemTimers } from '../base/timers.ts';
import { warrenVersion } from '../base/version.ts';
import { Broker } from '../broker/broker.ts';
import { createQueue } from '../broker/queue/registry.ts';
import { RemotePeers } from '../broker/remote/remote-peers.ts';
import { HttpServices } from '../http/http-services.ts';
import { inCategory } from '../logging/category.ts';
import { NodeTls, type WatchedTls } from '../network/tls/node-tls.ts';
import { UnfinishedContents, unfinishedLimits } from '../network/unfinished-contents.ts';
import { Announcements } from '../plugins/events/announcements.ts';
import { withLogExchange } from '../plugins/events/log-exchange.ts';
import { OnDemandHttpConsumers } from '../plugins/http-consume/on-demand.ts';
import { OnDemandRetained } from '../plugins/mqtt/retained/on-demand.ts';
import { startSpanExport } from '../plugins/opentelemetry/span-export.ts';
import { NodeMetrics } from '../plugins/prometheus/node-metrics.ts';
import { BootDefinitions } from './boot-definitions.ts';
import { BrokerClock } from '../base/broker-clock.ts';
import { clusterSettingsOf } from '../discovery/cluster-settings.ts';
import { foundingOf } from './founding.ts';
import { FrontEnds } from './front-ends.ts';
import { adminOperations } from './node-operations.ts';
import type { NodeOptions, NodePorts, RunningNode } from './node-options.ts';
import { stampOf } from './stamp-settings.ts';
import { type NodeStores, nameOf, openStores } from '../stores/stores.ts';

/** Stops one part of the node. */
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

  /** Bytes of messages that are not yet written to disk. */
  get unwrittenBytes(): number {
    return this.messages.unwrittenBytes;
  }

  /** @throws StartError, DamageError or another error, after stopping the parts that have already started */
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

      const { adminEndpoint } = options;
      adminEndpoint?.prepare(tls);
      const stores = await openStores(options, turn);
      stopParts.push(() => stores.close());
      const { name, warning } = nameOf(options, stores);
      if (warning !== null) log.warn(warning);
      if (adminEndpoint !== null) adminEndpoint.nodeName = name;
      const definitions = new BootDefinitions(options, stores, warnings);
      await definitions.read();

      const time = new RunningTime(clock, stores.timeNotes);
      const stopTime = referencedTimers.every(TIME_TICK_MS, () => time.tick());
      stopParts.push(() => {
        stopTime();
        time.stop();
      });
      for (const text of readRules(values).warnings) log.warn(text);
      const founding = foundingOf(values, name, randomBytes, definitions.users.length > 0);
      const agreement = await openAgreement(options, stores, turn, time, name, founding, warnings);
      const { metadata, network, policies, placement } = agreement;
      stopParts.push(() => agreement.stop());
      metadata.complete = (command) => withTtlTimes(command, metadata.view, time.nowMs());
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
        stopParts.push(referencedTimers.every(TIME_TICK_MS, () => clockWarning.show(agreement.clockDifferences())));
      }

      const permissions = new InternalPermissions(metadata.view, (text) => log.info(text));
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
        defaultQueueType: values.defaultQueueType,
        channelsMax: values.nodeChannelsMax,
        random: pooledRandom(randomBytes),
        wake: brokerClock.wake,
        onNote: (text) => log.info(text, inCategory('queue')),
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

      const { unfinishedContentBytes, maxMessageBytes } = options.config.values;
      const unfinished = new UnfinishedContents((bytes) =>
        unfinishedLimits(unfinishedContentBytes, bytes, maxMessageBytes),
      );
      const alarms = await NodeAlarms.start(options, stores, broker.alarms, unfinished);
      stopParts.push(() => alarms.stop());
      const scrubber = await Scrubber.open({
        dataDir: stores.dataDir,
        databases: stores.databases,
        intervalMs: values.scrubIntervalHours * 3_600_000,
        bytesPerSecond: values.scrubBytesPerSecond,
        warnings,
        log,
        wallMs: () => clock.wallMs(),
        nameOf: (queueId) => {
          const queue = [...metadata.view.rows('queues')].find(({ id }) => id === queueId);
          return queue === undefined ? null : `queue '${queue.name}' in vhost '${queue.vhost}'`;
        },
        repair: (queueId, text) => peers?.replicas.repair(queueId, text),
      });
      stopParts.push(() => scrubber.stop());
      stopParts.push(referencedTimers.every(SCRUB_TICK_MS, () => void scrubber.tick()));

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

      // Import only here, because the definitions may bind queues to the event and log exchanges.
      await definitions.import(metadata, placement);
      const defaultLogin = { user: values.defaultUser, password: values.defaultPass };
      const userWarnings = new UserWarnings(metadata.view, warnings, defaultLogin, definitions.users);
      metadata.subscribe(userWarnings);
      userWarnings.check();
      warnOfRemoteGuest(options, metadata.view);

      const retained = new OnDemandRetained({
        options,
        broker,
        metadata,
        warnings,
        questions: peers?.questions ?? null,
      });
      stopParts.push(() => retained.stop());
      const frontEnds = await FrontEnds.open({
        options,
        nodeId: stores.nodeId,
        incarnation: stores.incarnation,
        time,
        questions: peers?.questions ?? null,
        retained,
        broker,
        access,
        metadata,
        warnings,
        unfinished,
        tls,
      });
      stopParts.push(() => frontEnds.close());

      const ports: { -readonly [K in keyof NodePorts]: NodePorts[K] } = {
        ...frontEnds.ports(),
        admin: null,
        management: null,
        prometheus: null,
      };
      let cookieFile: string | null = null;
      const httpConsumers = new OnDemandHttpConsumers({
        nodeId: stores.nodeId,
        values,
        broker,
        view: metadata.view,
        questions: peers?.questions ?? null,
        timers: new SystemTimers(),
        log,
        isListening: () => frontEnds.isListening,
      });
      const operations = adminOperations({
        options,
        name,
        metadata,
        access,
        broker,
        stores,
        alarms,
        scrubber,
        warnings,
        frontEnds,
        announcements,
        policies,
        placement,
        peers,
        retained,
        httpConsumers: () => httpConsumers.load(),
        atStop: (stop) => void stopParts.push(stop),
      });
      const metrics = new NodeMetrics({ options, broker, metadata, stores, operations, peers, spans, scrubber });
      stopParts.push(() => metrics.stop());
      const http = await HttpServices.start({
        options,
        operations,
        access: access.forProtocol('http'),
        onRevoked: access.onRevoked,
        metadata,
        metrics,
        tls,
      });
      stopParts.push(() => http.close());
      stopParts.push(() => httpConsumers.stop());
      frontEnds.httpListeners = () => http.status();
      ports.management = http.portOf('rabbitmq_management');
      ports.prometheus = http.portOf('rabbitmq_prometheus');
      if (adminEndpoint !== null) {
        const admin = await adminEndpoint.open(ports.amqp);
        adminEndpoint.serve(operations);
        stopParts.push(() => adminEndpoint.serve(null));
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

/** The parts that differ between a single node and a member of a cluster: metadata, links and replication. */
interface Agreement {
  readonly metadata: MetadataDriver;
  readonly network: PeerNetwork | null;
  /** The certificates of the links to other nodes, or null without TLS. */
  readonly tls: WatchedTls | null;
  /** Receives metadata changes before the broker does. */
  readonly policies: MetadataPolicySource;
  /** Chooses the nodes for the replicas of new queues. Null on a single node. */
  readonly placement: QueuePlacement | null;
  /** Returns the cluster interface for admin operations, or null on a single node. Call it once, before `begin`. */
  peers(): ClusterPeers | null;
  /** Resolves when this node is registered. No frame from another node arrives before this call. */
  begin(): Promise<void>;
  /** Starts the replication of queues. `listener` is told which queues this node leads. */
  replicate(listener: LeadershipListener): void;
  /** Returns the nodes whose clocks differ from those of the majority. */
  clockDifferences(): readonly ClockDifference[];
  /** Transfers the leadership of queues and of the metadata log to other nodes, if possible. Called before a stop. */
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
    timers: referencedTimers,
    random: Math.random,
    events: {
      onFatal: (error) => options.onFatal(error),
      onLeader: (leader, term) => log.debug('metadata leader', inCategory('ra', { leader, term })),
      onMessage: () => {}, // a single node has no peers to send to
      log: (line) => log.debug(line.text, inCategory('ra', { raft: line.level })),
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
