/** Opens the metadata of a node, alone or as a member of a cluster. */
import { randomBytes } from 'node:crypto';
import { FeatureUpgrade } from '../../cluster/membership/feature-upgrade.ts';
import type { Health } from '../../cluster/membership/health.ts';
import type { NodeDefinition } from '../../cluster/metadata/definitions.ts';
import { featureLevelOf } from '../../cluster/metadata/features.ts';
import { nodeNameOf } from '../../cluster/metadata/node-names.ts';
import { withTtlTimes } from '../../cluster/metadata/policy-ttl.ts';
import type { PeerNetwork } from '../../cluster/peer-network.ts';
import { MetadataPolicySource } from '../../cluster/policy-source.ts';
import { type Founding, MetadataDriver } from '../../cluster/raft-driver/metadata-driver.ts';
import type { LeadershipListener } from '../../cluster/replicas/copies/leaderships.ts';
import type { QueuePlacement } from '../../cluster/replicas/placement/queue-placement.ts';
import type { ClockDifference } from '../../cluster/time/agreement.ts';
import { type RunningTime, TIME_TICK_MS } from '../../cluster/time/running-time.ts';
import type { PieceCache } from '../../cluster/transport/peer/piece-cache.ts';
import type { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { ClusterPeers } from '../admin/peers/cluster-peers.ts';
import { ClockWarning } from '../alarms/clock-warning.ts';
import { referencedTimers } from '../base/repeaters.ts';
import type { Stops } from '../base/stops.ts';
import { warrenVersion } from '../base/version.ts';
import type { BrokerAlarmBoard } from '../broker/alarms/alarm-board.ts';
import { RemotePeers } from '../broker/peers/remote-peers.ts';
import { clusterSettingsOf } from '../discovery/cluster-settings.ts';
import { inCategory } from '../logging/category.ts';
import type { WatchedTls } from '../network/tls/node-tls.ts';
import { FeatureDelay } from '../upgrade/feature-delay.ts';
import { OldCluster } from '../upgrade/old-cluster.ts';
import type { MemberOptions } from './node-options.ts';

interface AgreementParts extends Pick<NodeParts, 'name' | 'stores' | 'warnings' | 'tls'> {
  readonly options: MemberOptions;
  readonly turn: TurnQueue;
  readonly time: RunningTime;
  readonly founding: Founding;
}

/** The parts that differ between a single node and a member of a cluster: metadata, links and replication. */
interface Agreement {
  readonly metadata: MetadataDriver;
  readonly network: PeerNetwork | null;
  /** What the links remember of large bodies. Null on a single node. */
  readonly pieces: PieceCache | null;
  /** The alarms and sicknesses of all nodes. Null on a single node. */
  readonly health: Health | null;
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
  replicate(listener: LeadershipListener, alarms: BrokerAlarmBoard): void;
  /** Returns the nodes whose clocks differ from those of the majority. */
  clockDifferences(): readonly ClockDifference[];
  /** Transfers the leadership of queues and of the metadata log to other nodes, if possible. Called before a stop. */
  handOver(): Promise<void>;
  stop(): Promise<void>;
}

/** Opens the metadata, and resolves when this node is registered in it. */
export async function joinAgreement(parts: AgreementParts, stops: Stops) {
  const { stores, turn, time, warnings, tls } = parts;
  const agreement = stops.own(await openAgreement(parts));
  const { metadata, network } = agreement;
  metadata.complete = (command) => withTtlTimes(command, metadata.view, time.nowMs());
  if (agreement.tls !== null) tls.watch(agreement.tls);
  const remote = network === null ? null : new RemotePeers(network, turn);
  const peers = agreement.peers();
  const keepFeatureLevel = (): Promise<void> => stores.keepFeatureLevel(featureLevelOf(metadata.view));
  metadata.subscribe({
    onChanges: (changes) => {
      if (changes.some(({ table }) => table === 'cluster')) void keepFeatureLevel();
    },
  });
  await agreement.begin();
  await keepFeatureLevel();
  if (network !== null) {
    const clockWarning = new ClockWarning(warnings, (id) => nodeNameOf(metadata.view, id));
    stops.add(referencedTimers.every(TIME_TICK_MS, () => clockWarning.show(agreement.clockDifferences())));
  }
  const { health, pieces, policies, placement, replicate, handOver } = agreement;
  const questions = peers?.questions ?? null;
  return { metadata, health, pieces, policies, placement, remote, peers, questions, replicate, handOver };
}

async function openAgreement(parts: AgreementParts): Promise<Agreement> {
  const { options, stores, turn, time, name, founding, warnings } = parts;
  const { config, log } = options;
  const { nodeTags } = config.values;
  const node: NodeDefinition = {
    nodeId: stores.nodeId,
    name,
    kind: stores.kind,
    incarnation: stores.incarnation,
    version: warrenVersion,
    startToken: randomBytes(16).toString('hex'),
    ...(Object.keys(nodeTags).length === 0 ? {} : { tags: nodeTags }),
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
      pieces: cluster.links.pieces,
      health: cluster.member.health,
      tls: cluster.tls,
      policies: cluster.replication.policies,
      placement: cluster.replication.placement,
      peers: () => cluster.peers(),
      begin: () => cluster.begin(),
      replicate: (listener, alarms) => cluster.replication.begin(listener, alarms),
      clockDifferences: () => cluster.member.clusterTime.differences(),
      handOver: () => cluster.handOver(),
      stop: () => cluster.stop(),
    };
  }
  time.followNone();
  const holdsFeatures = !config.values.enablesFeatures;
  const hold = new FeatureDelay(node, config.values.featureDelaySeconds * 1000, time);
  const metadata = new MetadataDriver({
    node,
    founding,
    holdsFeatures,
    preparation: new OldCluster(node.nodeId, hold, (text) => log.warn(text)),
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
  const upgrade = new FeatureUpgrade(node, holdsFeatures, metadata, time);
  const stopUpgrade = referencedTimers.every(TIME_TICK_MS, () => upgrade.raiseIfDue());
  return {
    metadata,
    network: null,
    pieces: null,
    health: null,
    tls: null,
    policies,
    placement: null,
    peers: () => null,
    begin: () => metadata.start(),
    replicate: () => {},
    clockDifferences: () => [],
    handOver: () => Promise.resolve(),
    stop: () => {
      stopUpgrade();
      return metadata.stop();
    },
  };
}
