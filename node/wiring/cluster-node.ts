/**
 * The parts that only a member of a cluster needs: links to other nodes, membership and replication. A single node does
 * not load this module, because it imports gRPC.
 *
 *   cookie -> links -> member (founds, joins or rejoins) -> registered
 *
 * Users of the links must subscribe between `open` and `begin`. No frame arrives before `begin`.
 */

import { ClusterMember } from '../../cluster/drivers/cluster-member.ts';
import type { Founding } from '../../cluster/drivers/metadata-driver.ts';
import { votersMissingText } from '../../cluster/drivers/missing-voters.ts';
import { patienceOf } from '../../cluster/drivers/patience.ts';
import type { PeerAddress } from '../../cluster/drivers/peer/address.ts';
import { linkTimings, PeerLinks } from '../../cluster/drivers/peer-links.ts';
import { PortWatch } from '../../cluster/drivers/port-watch.ts';
import { RelayedLinks } from '../../cluster/drivers/relay/relayed-links.ts';
import { StartRefused } from '../../cluster/drivers/start-refused.ts';
import type { NodeDefinition } from '../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../cluster/metadata/keys.ts';
import type { RunningTime } from '../../cluster/time/running-time.ts';
import { errorText } from '../../proto/base/error-text.ts';
import type { TurnQueue } from '../../proto/base/turn-queue.ts';
import type { ClusterPeers } from '../admin/peers/cluster-operations.ts';
import { PeerQuestions } from '../admin/peers/peer-questions.ts';
import { warnAboutSickness } from '../alarms/sickness-warnings.ts';
import type { Warnings } from '../alarms/warnings.ts';
import { referencedTimers } from '../base/repeaters.ts';
import { StartError } from '../base/start-error.ts';
import { type ClusterSettings, mergeAddresses, peerAddressesOf } from '../discovery/cluster-settings.ts';
import { searchNodes } from '../discovery/dns-search.ts';
import { inCategory } from '../logging/category.ts';
import type { WatchedTls } from '../network/tls/node-tls.ts';
import { addressesOf, memberText } from '../stores/membership-note.ts';
import type { NodeStores } from '../stores/stores.ts';
import { readLinkFiles } from './link-files.ts';
import type { MemberOptions } from './node-options.ts';
import { NodeReplication } from './node-replication.ts';

export interface ClusterNodeParts {
  readonly options: MemberOptions;
  readonly settings: ClusterSettings;
  readonly stores: NodeStores;
  readonly turn: TurnQueue;
  readonly time: RunningTime;
  readonly node: NodeDefinition;
  /** The initial metadata that this node creates if it founds the cluster. */
  readonly founding: Founding;
  readonly warnings: Warnings;
}

export class ClusterNode {
  readonly member: ClusterMember;
  /** Direct links. */
  readonly links: PeerLinks;
  /** Direct and relayed links, used by all higher layers. */
  readonly network: RelayedLinks;
  readonly replication: NodeReplication;
  /** The certificates of the links, or null without TLS. */
  readonly tls: WatchedTls | null;
  private readonly parts: ClusterNodeParts;
  private readonly searchOver = new AbortController();

  private constructor(
    member: ClusterMember,
    links: PeerLinks,
    network: RelayedLinks,
    tls: WatchedTls | null,
    parts: ClusterNodeParts,
  ) {
    this.member = member;
    this.links = links;
    this.network = network;
    this.tls = tls;
    this.parts = parts;
    this.replication = new NodeReplication({ ...parts, member, network });
    member.metadata.subscribe({
      onChanges: (changes) => {
        if (changes.some(({ table }) => table === 'nodes')) this.updatePeers();
      },
    });
  }

  /** Creates the parts without connecting. @throws StartError if the cookie or the certificates are unusable */
  static async open(parts: ClusterNodeParts): Promise<ClusterNode> {
    const { options, settings, stores, turn, time, node, warnings } = parts;
    const { log, clock } = options;
    const { clusterNodeTimeoutMs, clusterSlowNodeDelayMs, clusterSickNodeProbationMs } = options.config.values;
    const { cookie, secondaryCookie, tls } = await readLinkFiles(options.config.values);
    const patience = patienceOf(clusterNodeTimeoutMs);
    let member: ClusterMember | null = null;
    const links: PeerLinks = new PeerLinks({
      node: { ...node, clusterId: null },
      cookie,
      secondaryCookie,
      listen: settings.listen,
      tls: tls?.pems ?? null,
      clock,
      turn,
      random: Math.random,
      judge: (identity, starts) => member?.objectionTo(identity, starts) ?? null,
      onDiskRefused: (text) => member?.onDiskRefused(text) ?? false,
      whySuperseded: (identity) => member?.whySuperseded(identity) ?? null,
      onSuperseded: (text) => member?.onSuperseded(text) ?? false,
      onTool: options.adminEndpoint?.adopt ?? null,
      log: (level, text) => log[level](text),
      timings: linkTimings(patience),
    });
    tls?.keepCurrent(links);
    const network = new RelayedLinks({
      node,
      direct: links,
      after: (delayMs, run) => void setTimeout(run, delayMs * patience).unref(),
      events: {
        onRelayed: (name, via) => {
          const text = `there is no direct link with ${name}, its traffic is relayed by ${via}`;
          warnings.raise(`link with ${name}`, `${text}: check the network between the two nodes`);
        },
        onRelayEnded: (name) => warnings.clear(`link with ${name}`),
        onFault: (text) => log.warn(text),
      },
    });
    member = new ClusterMember({
      node,
      peerNames: settings.peerNames,
      namesMin: settings.namesMin,
      founding: parts.founding,
      store: stores.raft,
      network,
      turn,
      timers: referencedTimers,
      clock,
      time,
      random: Math.random,
      nodeTimeoutMs: clusterNodeTimeoutMs,
      healthLimits: { slowDelayMs: clusterSlowNodeDelayMs, probationMs: clusterSickNodeProbationMs },
      events: {
        onFatal: (error) => options.onFatal(error),
        onLeader: (leader, term) => log.debug('metadata leader', inCategory('ra', { leader, term })),
        log: (line) => log.debug(line.text, inCategory('ra', { raft: line.level })),
        onWaiting: (text) => log.info(text),
        onVotersMissing: (names, voterCount) => {
          const text = votersMissingText(names.length, voterCount);
          if (names.length === 0) log.info(text);
          else log.warn(`${text} (${names.join(', ')})`);
        },
      },
    });
    const { metadata, health } = member;
    warnAboutSickness(health, warnings, (nodeId) => metadata.view.get('nodes', nodeId)?.name ?? nodeId);
    links.subscribe(
      new PortWatch({
        addressOf: (nodeId) => links.addressOf(nodeId),
        onPortClosed: (nodeId) => member.onPortClosed(nodeId),
      }),
    );
    links.setStarts(metadata.starts);
    const showCluster = (): void => {
      const cluster = metadata.view.get('cluster', CLUSTER_KEY);
      if (cluster !== null) links.setCluster(cluster);
    };
    showCluster();
    metadata.subscribe({ onChanges: showCluster });
    return new ClusterNode(member, links, network, tls, parts);
  }

  /** Connects to the other nodes and waits until this node is registered. @throws StartError, Error if that fails */
  async begin(): Promise<void> {
    const { settings, options } = this.parts;
    const { adminEndpoint, giveUp } = options;
    this.links.setPeers(mergeAddresses(settings.known, settings.configured));
    if (settings.listen !== null) await adminEndpoint?.makeWay(settings.listen.port);
    try {
      await this.links.start();
    } catch (error) {
      // A fault, most likely a port that is in use.
      const text = errorText(error);
      throw new StartError(`no port for other nodes: ${text}; set another one with cluster.port`, error);
    }
    adminEndpoint?.onLinksListening(this.links.port);
    // The wait for other nodes can be long. Open the admin service first, so that operators can query or abort it.
    await adminEndpoint?.open(options.config.values.tcpListeners[0]?.port ?? null);
    if (settings.isSearchingPods) await this.searchPods();
    giveUp?.addEventListener('abort', () => void this.member.stop());
    if (giveUp?.aborted === true) throw new StartError('the start was given up');
    if (settings.searchedHost !== null) this.search(settings.searchedHost);
    try {
      await this.member.start();
    } catch (error) {
      throw error instanceof StartRefused ? new StartError(error.message, error) : error;
    }
    this.searchOver.abort();
  }

  /** Discovers peers in DNS until this node belongs to a cluster. */
  private search(host: string): void {
    const { options, node, settings } = this.parts;
    const onFound = (found: readonly PeerAddress[]): void => {
      if (this.member.clusterId !== null) return;
      const others = found.filter(({ name }) => name !== node.name);
      this.links.setPeers(mergeAddresses(settings.known, others));
      this.member.setPeerNames(found.flatMap(({ name }) => (name === null ? [] : [name])));
    };
    void searchNodes(host, node.name, this.searchOver.signal, onFound, (text) => options.log.info(text));
  }

  /** Starts to ask the Kubernetes API for the other pods, until this node belongs to a cluster. */
  private async searchPods(): Promise<void> {
    const { options, node, settings } = this.parts;
    const { values } = options.config;
    const { PodSearch } = await import('../discovery/pod-search.ts');
    this.member.setFounders({ names: [], obstacle: 'asking the Kubernetes API for the other pods' });
    void new PodSearch(values, node.name, process.env).run(this.searchOver.signal, (found) => {
      if (this.member.clusterId !== null) return;
      const others = found.peers.filter((name) => name !== node.name);
      this.links.setPeers(mergeAddresses(settings.configured, peerAddressesOf(others, values.clusterPort)));
      this.member.setFounders(found);
    });
  }

  /** Updates the addresses to dial: the members in the metadata, plus the configured peers. */
  private updatePeers(): void {
    const { settings, stores, node } = this.parts;
    const rows = [...this.member.metadata.view.rows('nodes')].filter(({ name }) => name !== node.name);
    const members = addressesOf(rows);
    this.links.setPeers(mergeAddresses(members, settings.configured));
    stores.keepMembers(members.map(memberText));
  }

  /** Returns the cluster interface for admin operations. It subscribes to the links: call it once, before `begin`. */
  peers(): ClusterPeers {
    const { membership } = this.member;
    return {
      questions: new PeerQuestions(this.network),
      replicas: this.replication.driver,
      placement: this.replication.placement,
      forget: (name, done) => membership.forget(name, done),
      handOver: () => this.handOver(),
      isLeaseCurrent: () => this.member.liveness.isLeaseCurrent(this.parts.options.clock.monotonicMs()),
      shedLeaders: () => new Promise((resolve) => this.replication.driver.shedLeaders(resolve)),
      listener: () => ({
        interface: this.parts.settings.listen?.host ?? '[::]',
        port: this.links.port,
        protocol: 'clustering',
        purpose: 'inter-node communication',
        ...(this.tls === null ? {} : { certificates: this.tls.status() }),
      }),
    };
  }

  /** Transfers the leadership of this node's queues, then that of the metadata log. Called before a stop. */
  async handOver(): Promise<void> {
    await this.replication.handOver();
    await new Promise<void>((resolve) => this.member.stepDown(resolve));
  }

  async stop(): Promise<void> {
    this.searchOver.abort();
    this.replication.stop();
    await this.member.stop();
    await this.links.stop();
  }
}
