/**
 * Assembles the broker of one node: topology, routing, sessions, dead-lettering, deadlines, alarms and connections. It
 * is deterministic: clock, randomness, disk and metadata are injected, and the owner calls `advance`.
 *
 * Create it after the metadata has registered this incarnation of the node, which removes the objects of the previous
 * one. Then run `load`, and then accept clients.
 */

import type { Minority } from '../../cluster/membership/minority.ts';
import type { Change, QueueDefinition } from '../../cluster/metadata/definitions.ts';
import { type FeatureName, hasFeature } from '../../cluster/metadata/features.ts';
import { isInternalQueue } from '../../cluster/metadata/internal-queue.ts';
import { membersOf } from '../../cluster/metadata/members.ts';
import { nodeNameOf } from '../../cluster/metadata/node-names.ts';
import { isOnlySilent } from '../../cluster/metadata/state.ts';
import type { MetadataClient, MetadataListener } from '../../cluster/metadata-client.ts';
import { CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import { type Clock, type MessageTime, pausedMs } from '../../proto/base/time/clock.ts';
import type { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import type { MessageStore } from '../../storage/messages/message-store.ts';
import type { SegmentStore } from '../../storage/segments/segment-store.ts';
import type { StreamLog } from '../../storage/segments/stream-log.ts';
import { BrokerAlarmBoard } from './alarms/alarm-board.ts';
import { type DiskSpace, type Holder, shareDisk } from './alarms/disk-room.ts';
import { PeerAlarms } from './alarms/peer-alarms.ts';
import { DeadlineHeap } from './base/deadlines.ts';
import type { Limits } from './base/limits.ts';
import { Refusal } from './base/refusal.ts';
import { Budgets } from './budgets.ts';
import { DeadLetterPublisher } from './dead-letter/dead-letter.ts';
import { createFaultLog } from './exchange/fault-log.ts';
import type { TopicRights } from './exchange/matches.ts';
import type { ExchangeTypes } from './exchange/registry.ts';
import { type BrokerForFrontEnds, ClientEvents } from './front-end/front-end.ts';
import type { MessageStamp } from './front-end/message-stamp.ts';
import { ReplyDirectory } from './front-end/reply-to.ts';
import type { Identity, Session } from './front-end/session.ts';
import { Leaderships } from './leadership/leaderships.ts';
import { BrokerMeters } from './meters/broker-meters.ts';
import { DropLog } from './meters/drop-log.ts';
import type { RemotePeers } from './peers/remote-peers.ts';
import type { GateContext } from './proxy/publish-gate.ts';
import { QueueClient } from './proxy/queue-client.ts';
import { Announcer } from './publishing/announcer.ts';
import { Firehose } from './publishing/firehose.ts';
import { vhostRefusal } from './publishing/permissions.ts';
import { type MessageSource, republish } from './publishing/republishing.ts';
import { WideFanout } from './publishing/wide-fanout.ts';
import { WindDown } from './publishing/wind-down.ts';
import type { QueueContext } from './queue/context.ts';
import type { LiveQueue } from './queue/live-queue.ts';
import { LocalQueue } from './queue/local-queue.ts';
import { FirstReads } from './queue/pager/first-reads.ts';
import type { HolderId } from './queue/queue.ts';
import { QUEUE_TYPES } from './queue/registry.ts';
import type { EffectivePolicy } from './queue/settings/arguments.ts';
import { UnusableQueue } from './queue/unusable-queue.ts';
import { publisherIdOf } from './serving/publisher-id.ts';
import { BrokerSession } from './sessions/broker-session.ts';
import { ChannelLimits } from './sessions/channel-limits.ts';
import { Churn } from './sessions/churn.ts';
import { BrokerConnectionRegistry } from './sessions/connection-registry.ts';
import { checksWaysInto } from './sessions/declare/ways-in.ts';
import { EndedConnections } from './sessions/ended-connections.ts';
import { NO_NODE_LIMITS, type NodeLimits } from './sessions/node-limits.ts';
import { MetadataQueueOwner } from './sessions/queue-owner.ts';
import { QueueViolations } from './sessions/queue-violations.ts';
import { judgeReaders, readChecks } from './sessions/read-checks.ts';
import { type NewQueuePlacement, type SessionContext, vhostOf } from './sessions/session-context.ts';
import { UnservedClients, WatchedClient } from './sessions/unserved.ts';
import { ExchangeQueues } from './stored/exchange-queues.ts';
import { InternalQueues } from './stored/internal-queues.ts';
import { ReadBudget, type StreamContext } from './stream/read-budget.ts';
import { recoverChunks } from './stream/recovering.ts';
import { SoloLog } from './stream/solo-log.ts';
import { StreamClient } from './stream/stream-client.ts';
import { StreamLeader } from './stream/stream-leader.ts';
import type { CopiedVhosts } from './topology/copied-vhost.ts';
import { Policies, type PolicySource } from './topology/policies.ts';
import { Router } from './topology/router.ts';
import type { SuspensionParts } from './topology/suspensions.ts';
import { Topology } from './topology/topology.ts';
import type { RouteGuards, Vhost } from './topology/vhost.ts';

export interface BrokerParts {
  readonly clock: Clock;
  readonly messageTime: MessageTime;
  readonly turn: TurnQueue;
  readonly store: MessageStore;
  readonly streams: SegmentStore;
  readonly metadata: MetadataClient;
  readonly policies: PolicySource;
  readonly exchangeTypes: ExchangeTypes;
  /** Chooses the replicas of new queues. Null on a single node. */
  readonly placement: NewQueuePlacement | null;
  /** Creates local queues: the function of `queue/registry`, or a replacement in tests. */
  readonly createQueue: (definition: QueueDefinition, policy: EffectivePolicy, context: QueueContext) => LiveQueue;
  readonly nodeId: string;
  /** name@host, for traces. */
  readonly nodeName: string;
  /** Increases with each start of the node. */
  readonly incarnation: number;
  /** Maximum number of channels on this node. Absent or 0: no limit. */
  readonly channelsMax?: number;
  /** Applies in vhosts that have no default of their own. Absent: classic. */
  readonly defaultQueueType?: string;
  /** See `SessionContext`. Absent: false. */
  readonly isRedeclarationRelaxed?: boolean;
  /** See `SessionContext`. Absent: amq.topic. */
  readonly sessionExchange?: string;
  /** Absent: bindings get all that their keys match. */
  readonly topicRights?: TopicRights & Pick<RouteGuards, 'mayCarry'>;
  readonly onSuspensions?: SuspensionParts['onSuspensions'];
  /** See `SessionContext`. Absent: true. */
  readonly checksIndirectTopics?: boolean;
  /** Absent: none. */
  readonly nodeLimits?: NodeLimits;
  readonly limits: Limits;
  /** Absent: the broker has its own. */
  readonly caches?: CacheBudget;
  /** The other nodes; null on a node that has none. */
  readonly remote: RemotePeers | null;
  readonly nodeTimeoutMs: number;
  /** See `Liveness.isLeaseCurrent`. */
  readonly isLeaseCurrent: () => boolean;
  /** Returns null while this node has a majority. Absent: it always has one. */
  readonly minority?: () => Minority | null;
  /** Adds headers to what clients publish. Absent: none. */
  readonly stamp?: MessageStamp | null;
  /** Returns cryptographically strong random bytes. */
  readonly random: (bytes: number) => Buffer;
  /** Asks the owner to call `advance` at this time, which is earlier than the time that `advance` last returned. */
  readonly wake: (atMonotonicMs: number) => void;
  /** Writes a line to the log. Never called per message. */
  readonly onNote: (text: string) => void;
  /** Like `onNote`, for a bug. Absent: `onNote`. */
  readonly onError?: (text: string) => void;
}

/** Number of rows that `load` processes between two yields: about 10 ms of work. */
const ROWS_PER_SLICE = 2000;
/** The approximate memory of a queue or a connection. */
const OBJECT_BYTES = 15 * 1024;
/** The same for a message that is delivered or delayed, without its content. */
const MESSAGE_BYTES = 400;

export class Broker implements BrokerForFrontEnds, MetadataListener {
  readonly clock: Clock;
  readonly messageTime: MessageTime;
  readonly turn: TurnQueue;
  readonly alarms = new BrokerAlarmBoard();
  readonly peerAlarms: PeerAlarms;
  readonly budgets: Budgets;
  /** The budgets that front ends use. */
  readonly waitingMemory: Budgets['waitingMemory'];
  readonly clientMemory: Budgets['clientMemory'];
  readonly output: Budgets['output'];
  readonly caches: CacheBudget;
  readonly churn = new Churn();
  readonly meters = new BrokerMeters();
  readonly events = new ClientEvents();
  readonly connections = new BrokerConnectionRegistry(this.churn, this.events);
  readonly topology: Topology;
  readonly replies: ReplyDirectory;
  readonly internalQueues: InternalQueues;
  readonly exchangeQueues: ExchangeQueues;
  readonly windDown: WindDown;
  readonly unserved: UnservedClients;
  /** Returns why a client must not publish or consume in its vhost at present, or null. A migration replaces it. */
  sessionRefusal: (identity: Identity) => Refusal | null = () => null;
  /** The vhosts of which this cluster has only a copy, by name. A migration replaces it. */
  copiedVhosts: CopiedVhosts = new Map();
  /** The ids of the quorum queues that their applications know as classic ones. A migration replaces it. */
  convertedQueues: ReadonlySet<number> = new Set();
  private readonly parts: BrokerParts;
  private readonly deadlines: DeadlineHeap;
  private readonly gates: GateContext;
  private readonly session: SessionContext;
  /** Creates and ends the replicated queues that this node leads. Null on a single node. */
  readonly leaderships: Leaderships | null;
  private diskSpace: DiskSpace | null = null;
  private lastHolder = 0;
  private lastConnection = 0;
  readonly hasFeature = (name: FeatureName): boolean => hasFeature(this.parts.metadata.view, name);

  constructor(parts: BrokerParts) {
    const { clock, turn, metadata, nodeId, incarnation, random, limits } = parts;
    this.parts = parts;
    this.clock = clock;
    this.messageTime = parts.messageTime;
    this.turn = turn;
    const caches = parts.caches ?? new CacheBudget();
    this.deadlines = new DeadlineHeap(parts.wake);
    const deadlines = this.deadlines;
    this.meters.dropLog = new DropLog(clock, deadlines, parts.onNote);
    const peerAlarms = new PeerAlarms({ nodeId, clock, deadlines });
    this.peerAlarms = peerAlarms;
    this.alarms.subscribe(this);
    this.onAlarm();
    const budgets = new Budgets({ ...parts, caches, deadlines, connections: this.connections });
    this.budgets = budgets;
    this.waitingMemory = budgets.waitingMemory;
    this.clientMemory = budgets.clientMemory;
    this.output = budgets.output;
    this.caches = caches;
    this.gates = { clock, turn, deadlines, memory: this.waitingMemory };
    const wideFanout = new WideFanout(this.gates);
    const windDown = new WindDown(this.gates, wideFanout, () => this.queueClients());
    this.windDown = windDown;
    const feeding = { ...this.gates, peerAlarms, store: parts.store, windDown, wideFanout, caches };
    const router = new Router(createFaultLog(clock, parts.onNote));
    const { topicRights: rights = null, sessionExchange = 'amq.topic', checksIndirectTopics = true } = parts;
    const waysIn = { sessionExchange, checksIndirectTopics };
    router.matches.rights = rights;
    const hashSeed = random(4).readUInt32BE(0);
    const replies = new ReplyDirectory({ clock, deadlines }, random, parts.remote?.repliesOf(nodeId) ?? null);
    this.replies = replies;
    this.topology = new Topology(metadata.view, {
      nodeId,
      exchangeTypes: parts.exchangeTypes,
      policies: new Policies(parts.policies, turn),
      onSuspensions: parts.onSuspensions,
      guards: {
        rights,
        mayCarry: (binding, key) =>
          !checksWaysInto(waysIn, binding.destination) || (rights?.mayCarry(binding, key) ?? true),
      },
      turn,
      replies,
      makeQueue: (definition, policy) => this.makeQueue(definition, policy, queueContext),
      successorOf: (queue, definition, policy) => this.successorOf(queue, definition, policy, queueContext),
      seed: hashSeed,
    });
    const topology = this.topology;
    const ended = new EndedConnections(clock, deadlines, metadata, topology, nodeId);
    const violations = new QueueViolations(parts, this.meters);
    const owner = new MetadataQueueOwner(metadata, ended, parts.onNote, () => this.unserved.recoveredAtMs, violations);
    this.unserved = new UnservedClients({
      clock,
      nodeId,
      view: metadata.view,
      minority: parts.minority ?? (() => null),
      isDeleting: (queueId) => owner.isDeleting(queueId),
      windDown,
    });
    this.connections.watcher = this.unserved;
    const queueContext: StreamContext = {
      cluster: {
        nodeTimeoutMs: parts.nodeTimeoutMs,
        hasFeature: this.hasFeature,
        isLeaseCurrent: parts.isLeaseCurrent,
        nodeIds: () => Array.from(metadata.view.rows('nodes'), (node) => node.nodeId),
      },
      clock,
      messageTime: parts.messageTime,
      turn,
      store: parts.store,
      streams: parts.streams,
      positions: null,
      deadLetters: new DeadLetterPublisher({ ...feeding, hasFeature: this.hasFeature }, topology, router, this.meters),
      clientNodes: parts.remote,
      owner,
      deadlines,
      firstReads: new FirstReads(),
      dueLine: new Set(),
      hashSeed,
      streamReads: new ReadBudget(budgets.lender, budgets.transit, turn),
      output: this.output,
      largeReads: budgets.largeReads,
      shares: budgets.shares,
      largeQueues: new Set(),
      windows: budgets.windows,
      meters: this.meters,
      limits,
    };
    this.leaderships = parts.remote === null ? null : this.createLeaderships(parts.remote, queueContext);
    this.session = {
      ...feeding,
      topology,
      router,
      firehose: new Firehose(feeding, router, parts.nodeName),
      metadata,
      placement: parts.placement,
      alarms: this.alarms,
      clientMemory: this.clientMemory,
      replies,
      nodeId,
      incarnation,
      random,
      defaultQueueType: parts.defaultQueueType ?? 'classic',
      isRedeclarationRelaxed: (queueId) => parts.isRedeclarationRelaxed === true || this.convertedQueues.has(queueId),
      ...waysIn,
      nodeLimits: parts.nodeLimits ?? NO_NODE_LIMITS,
      channelLimits: new ChannelLimits(metadata.view, parts.nodeName, parts.channelsMax || Infinity),
      ended,
      churn: this.churn,
      meters: this.meters,
      events: this.events,
      stamp: parts.stamp ?? null,
    };
    this.internalQueues = new InternalQueues(this.session);
    this.exchangeQueues = new ExchangeQueues(this.session, this.internalQueues, queueContext.owner, parts.messageTime);
    router.matches.stores = this.exchangeQueues;
    metadata.subscribe(this);
  }

  private createLeaderships(remote: RemotePeers, queues: QueueContext): Leaderships {
    const { nodeId, metadata, policies } = this.parts;
    return new Leaderships({
      nodeId,
      queues,
      find: (queueId) => {
        const queue = this.leaderSideOf(queueId);
        return queue instanceof QueueClient && queue.definition.replication !== null ? queue : null;
      },
      policyOf: (definition) => policies.ofQueue(definition),
      liveNodes: () => {
        const nodes = [...metadata.view.rows('nodes')];
        return nodes.filter((node) => node.isUp !== false).map((node) => node.nodeId);
      },
      silentNodes: () =>
        [...metadata.view.rows('nodes')].map(({ nodeId }) => nodeId).filter((id) => isOnlySilent(metadata.view, id)),
      onLeading: (queue) => this.internalQueues.onLeading(queue),
      forgetClients: (queueId) => remote.forgetQueue(queueId),
      onFollowing: (queueId, followed) => {
        const stream = this.topology.queuesById.get(queueId)?.queue;
        if (stream instanceof StreamClient) stream.onFollowing(followed);
      },
    });
  }

  private bindRemote(remote: RemotePeers, leaderships: Leaderships): void {
    const { clock, metadata, nodeId, incarnation } = this.parts;
    remote.bind({
      nodeId,
      incarnation,
      leaderships,
      alarms: this.alarms,
      publisherIdOf: (id, life) => publisherIdOf(metadata.view.get('nodes', id), life),
      deadlines: this.deadlines,
      output: this.output,
      transit: this.budgets.transit,
      monotonicMs: () => clock.monotonicMs(),
      pausedMsSince: (sinceMs) => pausedMs(clock, sinceMs),
      findQueue: (queueId) => this.leaderSideOf(queueId),
      nextHolderId: () => this.nextHolderId(),
      onReply: (message, sender) => this.replies.deliver(message, sender),
      nameOf: (nodeId) => nodeNameOf(metadata.view, nodeId),
      isDown: (nodeId) => metadata.view.get('nodes', nodeId)?.isUp === false,
      isOnlySilent: (nodeId) => isOnlySilent(metadata.view, nodeId),
      onNote: this.parts.onNote,
    });
  }

  /** Returns the queue with this id; for a stream, its way to the leader. */
  private leaderSideOf(queueId: number): LiveQueue | null {
    const queue = this.topology.queuesById.get(queueId)?.queue ?? null;
    return queue instanceof StreamClient ? queue.upstream : queue;
  }

  /** Returns a rough upper bound of the memory that the queues, messages and connections of this node need. */
  neededBytes(): number {
    let bytes = OBJECT_BYTES * (this.topology.queuesById.size + this.connections.count);
    for (const { queue } of this.topology.queuesById.values()) {
      const led = queue instanceof QueueClient ? queue.led : queue;
      if (!(led instanceof LocalQueue)) continue;
      const { waitingCount, windowBytes } = led.inspector;
      bytes += MESSAGE_BYTES * (waitingCount + led.unsettledCount);
      bytes += windowBytes;
    }
    return bytes;
  }

  /** Call it after each reading of the free space. Pass null if the disk is not monitored. */
  onDiskSpace(space: DiskSpace | null): void {
    this.diskSpace = space;
    this.peerAlarms.diskLimitBytes = space?.limitBytes ?? 0;
    this.alarms.setDiskRoom(space && shareDisk(space, () => this.diskHolders()), space?.isLow === true);
  }

  private diskHolders(): Holder[] {
    const { store, streams } = this.parts;
    return Array.from(this.topology.queuesById, ([id, { queue }]) => {
      return { id, vhost: queue.definition.vhost, bytes: (store.bytesOf?.(id) ?? 0) + streams.bytesOf(id) };
    });
  }

  /** The memory alarm of this node blocks connections, so it concerns no queue. */
  onAlarm(): void {
    const { nodeId, nodeName: name, store } = this.parts;
    const alarms = { memory: false, disk: this.alarms.isRaised('disk') };
    const check = (): void => this.diskSpace?.check();
    this.peerAlarms.set({ nodeId, name, kind: 'disc' }, alarms, () => this.alarms.diskRoom, check);
    store.reclaimer?.setAlarm(alarms.disk);
  }

  private queueClients(): readonly QueueClient[] {
    const queues = [...this.topology.queuesById.keys()].map((id) => this.leaderSideOf(id));
    return queues.filter((queue) => queue instanceof QueueClient);
  }

  /** Creates a local queue, or a proxy for a queue that is replicated or on another node. */
  private makeQueue(definition: QueueDefinition, policy: EffectivePolicy, context: StreamContext): LiveQueue {
    const { remote } = this.parts;
    if (!QUEUE_TYPES.includes(definition.type)) {
      return new UnusableQueue(definition, `queue type '${definition.type}' is not supported`, context.owner);
    }
    const isLocal = remote === null || (definition.replication === null && definition.leader === this.parts.nodeId);
    if (definition.type === 'stream') {
      const upstream = isLocal
        ? new StreamLeader(
            definition,
            policy,
            context,
            new SoloLog(this.parts.streams, definition.id, definition.epoch),
          )
        : new QueueClient(definition, policy, remote.leader, context.owner, this.gates);
      return new StreamClient(upstream, policy, context);
    }
    if (isLocal) {
      const queue = this.parts.createQueue(definition, policy, context);
      if (queue instanceof LocalQueue) this.internalQueues.onLeading(queue);
      return queue;
    }
    return new QueueClient(definition, policy, remote.leader, context.owner, this.gates);
  }

  private successorOf(
    queue: LiveQueue,
    definition: QueueDefinition,
    policy: EffectivePolicy,
    { owner }: QueueContext,
  ): LiveQueue | null {
    const { remote } = this.parts;
    const local = queue instanceof StreamClient ? queue.upstream : queue;
    if (definition.replication === null || remote === null) return null;
    if (!(local instanceof LocalQueue || local instanceof StreamLeader)) return null;
    this.leaderships?.retire(local);
    const client = new QueueClient(definition, policy, remote.leader, owner, this.gates);
    if (local instanceof LocalQueue && !isInternalQueue(definition)) passHolders(local, client, remote);
    if (!(queue instanceof StreamClient)) return client;
    queue.upstream = client;
    return queue;
  }

  /**
   * Creates the objects of the metadata, then removes stored data that belongs to no queue. The caller lets the event
   * loop run at each yield, and opens no session before the end.
   */
  *load(): Generator<number> {
    yield* this.topology.load(ROWS_PER_SLICE);
    this.parts.store.removeUnknown(new Set(this.topology.queuesById.keys()));
    const { metadata, nodeId, remote, streams } = this.parts;
    const isKept = (queue: QueueDefinition): boolean => remote === null || membersOf(queue).includes(nodeId);
    streams.keepOnly(new Set([...metadata.view.rows('queues')].filter(isKept).map(({ id }) => id)));
    if (this.parts.remote !== null && this.leaderships !== null) this.bindRemote(this.parts.remote, this.leaderships);
  }

  onChanges(changes: readonly Change[]): void {
    this.topology.onChanges(changes);
    if (changes.some(({ table }) => table === 'queues')) this.peerAlarms.onQueuesChanged();
    for (const change of changes) {
      if (change.table === 'nodes' && (change.after === null || change.after.isUp === false)) {
        this.parts.remote?.onNodeDown(change.key, change.after === null);
      }
      if (change.table === 'queues') this.countQueues(change.before, change.after);
      if (change.table === 'queues' && change.after !== null) this.leaderships?.answer(change.after.id);
      if (change.table === 'queues' && change.before !== null && change.before.id !== change.after?.id) {
        this.unserved.onQueueDeleted(change.before);
        this.caches.keep(null, OBJECT_BYTES);
      }
      if (change.after !== null) continue;
      if (change.table === 'queues' && change.before !== null) this.parts.remote?.forgetQueue(change.before.id);
      if (change.table === 'users') this.connections.closeOfUser(change.key, `user '${change.key}' is deleted`);
      if (change.table !== 'vhosts') continue;
      this.connections.closeOfVhost(change.key, `vhost '${change.key}' is down`);
      this.budgets.forgetVhost(change.key);
    }
  }

  /** Ends the waits that the metadata cannot end without a majority. Call it at least every second. */
  checkMajority(): void {
    const minority = this.unserved.parts.minority();
    for (const nodeId of minority?.endedIds ?? []) this.parts.remote?.onSeenEnded(nodeId);
    this.unserved.check(minority);
  }

  private countQueues(before: QueueDefinition | null, after: QueueDefinition | null): void {
    if (before?.id === after?.id || isInternalQueue((after ?? before)!)) return;
    if (before?.leader === this.parts.nodeId) this.churn.queuesDeleted++;
    if (after?.leader === this.parts.nodeId) this.churn.queuesCreated++;
  }

  openSession(identity: Identity): Session {
    const { user, vhost: name } = identity;
    const refusal = this.sessionRefusal(identity);
    if (refusal !== null) throw refusal;
    const vhost = this.vhostFor(identity);
    const maxOfVhost = vhost.definition.maxConnections;
    if (maxOfVhost >= 0 && this.connections.countOfVhost(name) >= maxOfVhost) {
      const what = `access to vhost '${name}' refused for user '${user}': connection limit (${maxOfVhost}) is reached`;
      throw new Refusal('limit-reached', what);
    }
    const maxOfUser = this.parts.metadata.view.get('users', user)?.maxConnections ?? -1;
    if (maxOfUser >= 0 && this.connections.countOfUser(user) >= maxOfUser) {
      const what = `connection refused for user '${user}': user connection limit (${maxOfUser}) is reached`;
      throw new Refusal('limit-reached', what);
    }
    return new BrokerSession(this.session, identity, vhost, this.unserved.open(identity));
  }

  /**
   * Opens a session for declarations without a connection, so connection limits do not apply.
   * @param replaced with another node, new queues are placed as if the client were connected there. A preview has its own
   * `metadata`
   */
  openDeclaringSession(identity: Identity, replaced: Partial<SessionContext> | null): Session {
    const vhost = this.vhostFor(identity);
    return new BrokerSession({ ...this.session, ...replaced }, identity, vhost, new WatchedClient(this.unserved));
  }

  judgeReaders(login: Parameters<typeof judgeReaders>[2]): ReturnType<typeof judgeReaders> {
    return judgeReaders(this.session, this.unserved.connected(), login);
  }

  /** Only a user who may list all vhosts can tell a missing one from a foreign one. @throws Refusal, Undecided */
  private vhostFor(identity: Identity): Vhost {
    const seesAll = identity.tags.includes('administrator') || identity.tags.includes('monitoring');
    if (seesAll) vhostOf(this.session, identity.vhost);
    const refusal = vhostRefusal(identity);
    if (refusal !== null) throw refusal;
    return vhostOf(this.session, identity.vhost);
  }

  /** Returns the permission checks of the consumers of the selected connections. */
  readChecks(isDue: (identity: Identity) => boolean): ReturnType<typeof readChecks> {
    return readChecks(this.session, this.unserved.connected(), isDue);
  }

  /** Creates a publisher for the broker's own messages. Each announcer has its own limits. */
  createAnnouncer(): Announcer {
    return new Announcer(this.session);
  }

  /** Republishes the messages of a local replica to their queue. Resolves with their number. @throws Refusal */
  republish(queueId: number, source: MessageSource): Promise<number> {
    const destination = this.topology.queuesById.get(queueId);
    if (destination === undefined) return Promise.reject(new Refusal('not-found', 'the queue is deleted'));
    if (destination.queue instanceof StreamClient) {
      return recoverChunks(destination.queue.upstream, source.replica.log as StreamLog, source.disputedMessages.copy());
    }
    return republish(this.session, destination, source);
  }

  nextHolderId(): HolderId {
    return ++this.lastHolder;
  }

  nextConnectionId(): string {
    return `${this.parts.nodeId}.${this.parts.incarnation}.${++this.lastConnection}`;
  }

  /** Runs the due deadlines. Returns the monotonic time of the next call, or Infinity. */
  advance(monotonicMs: number): number {
    return this.deadlines.advance(monotonicMs);
  }
}

/** Lets the clients of this node keep their unsettled messages. Other nodes report theirs to the new leader. */
function passHolders(local: LocalQueue, client: QueueClient, remote: RemotePeers): void {
  const remoteHolders = new Set(remote.forgetHolders(local.id));
  for (const id of remoteHolders) local.scheduler.remove(id); // without a cancel: their nodes subscribe again by themselves
  local.successor = client;
  for (const { id, items } of local.unsettled.all()) {
    if (remoteHolders.has(id)) continue;
    for (const item of items.values()) client.holders.open(id).hold(item.epoch, item.position, item.deliveryCount);
  }
}
