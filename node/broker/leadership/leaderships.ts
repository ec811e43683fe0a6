/**
 * The replicated queues that this node leads. They are created and ended when replication reports a change of
 * leadership. All clients reach them through `serving/`, after asking this class whether the queue is ready.
 */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type {
  Carry,
  CommitListener,
  FollowedLog,
  LeadershipListener,
} from '../../../cluster/replicas/copies/leaderships.ts';
import { ReplicatedQueueLog } from '../../../cluster/replicas/queue-log/replicated-queue-log.ts';
import { Bound } from '../../../cluster/replication/bound.ts';
import type { LeaderLog } from '../../../cluster/replication/leader-log.ts';
import { invariant } from '../../../proto/base/invariant.ts';
import { AddressCache } from '../../../proto/entry/address-cache.ts';
import type { QueueClient } from '../proxy/queue-client.ts';
import type { QueueContext } from '../queue/context.ts';
import { takeOldNotes } from '../queue/groups/old-notes.ts';
import { LocalQueue } from '../queue/local-queue.ts';
import { type QueueReply, UNREACHABLE_MS_MAX } from '../queue/queue.ts';
import { createQueue } from '../queue/registry.ts';
import { type EffectivePolicy, effectiveSettings } from '../queue/settings/arguments.ts';
import { StreamLeader } from '../stream/stream-leader.ts';
import { Leadership, type NodeState } from './leadership.ts';

export interface LeadershipsContext {
  readonly nodeId: string;
  /** The context of queues without replicas. Replicated queues replace `store` and `positions`. */
  readonly queues: QueueContext;
  /** Returns the clients' side of a replicated queue, or null. */
  find(queueId: number): QueueClient | null;
  policyOf(definition: QueueDefinition): EffectivePolicy;
  /** Returns the ids of the nodes that are not considered dead. */
  liveNodes(): Iterable<string>;
  /** Returns the ids of the nodes that are down, but may only be paused or cut off. */
  silentNodes(): Iterable<string>;
  onLeading(queue: LocalQueue): void;
  /** Forgets the queue's holders and publishers at the end of a leadership. */
  forgetClients(queueId: number): void;
  onFollowing(queueId: number, followed: FollowedLog | null): void;
}

/** A node whose clients use queues that this node leads. */
export interface LeadAsker {
  reply(queueId: number, request: number, reply: QueueReply): void;
}

interface Ask {
  readonly asker: LeadAsker;
  readonly request: number;
  readonly epoch: number;
}

/** The listener for a queue that is already deleted. */
const NOBODY: CommitListener = { onCommitted: () => {} };

export class Leaderships implements LeadershipListener {
  private readonly context: LeadershipsContext;
  private readonly queues = new Map<number, Leadership>();
  /** Queues that are being converted to replicated queues. */
  private readonly retiring = new Map<number, LocalQueue | StreamLeader>();
  /** What a converted queue had handed out, by lane. Its first leader logs this (rule delivery-bound). */
  private readonly firstBounds = new WeakMap<
    object,
    { readonly epoch: number; readonly lanes: readonly (readonly [lane: number, below: number])[] }
  >();
  /** Waiting `lead` requests, by queue id. */
  private readonly asks = new Map<number, Ask[]>();
  private readonly addresses = new AddressCache();

  constructor(context: LeadershipsContext) {
    this.context = context;
  }

  find(queueId: number): Leadership | null {
    return this.queues.get(queueId) ?? null;
  }

  /** Registers a local queue that is about to become replicated. `release` later closes it. */
  retire(queue: LocalQueue | StreamLeader): void {
    this.retiring.set(queue.id, queue);
  }

  release(queueId: number, done: () => void, carry: Carry): void {
    const queue = this.retiring.get(queueId);
    this.retiring.delete(queueId);
    const client = this.context.find(queueId);
    if (queue instanceof LocalQueue && client !== null) {
      const lanes = queue.inspector.lanes.map(({ lane, handedOutBelow }) => [lane, handedOutBelow] as const);
      this.firstBounds.set(client, { epoch: client.definition.epoch, lanes });
    }
    if (queue === undefined) done();
    else queue.closeForReplication(done, carry);
  }

  limitsBytes(queueId: number): boolean {
    const definition = this.context.find(queueId)?.definition;
    if (definition === undefined || definition.type === 'stream') return false;
    return effectiveSettings(definition, this.context.policyOf(definition)).maxBytes !== null;
  }

  onLeading(queueId: number, leader: LeaderLog): CommitListener {
    const { context } = this;
    const client = context.find(queueId);
    if (client === null) return NOBODY;
    const { queues } = context;
    const definition = { ...client.definition, epoch: leader.epoch };
    const policy = context.policyOf(definition);
    if (definition.type === 'stream') {
      const stream = new StreamLeader(definition, policy, queues, leader);
      this.begin(client, new Leadership(stream, leader, null, queues.deadlines, client.refusals, []), null);
      return stream;
    }
    const first = this.firstBounds.get(client);
    if (first?.epoch === leader.epoch) {
      const lanes = new Map(first.lanes.map(([lane, below]) => [lane, Math.min(below, leader.nextPosition)]));
      leader.bound(new Bound(false, true, lanes), 'plain'); // the former log cannot recognise repeated publishes
    }
    const oldNotes = takeOldNotes(leader, queues.cluster.hasFeature('stored_rests'));
    const log = new ReplicatedQueueLog(leader, queues.turn, this.addresses);
    const store: QueueContext['store'] = {
      open: (_queueId, _epoch, listener) => log.open(listener),
      isInMemory: queues.store.isInMemory,
      get unwrittenBytes() {
        return Math.max(log.publishes.uncommittedBytes, queues.store.unwrittenBytes);
      },
    };
    const queue = createQueue(definition, policy, {
      ...queues,
      store,
      positions: log.publishes,
      deliveryBound: log.deliveryBound,
      replicatedLog: log,
      oldNotes,
    });
    queue.beginOpening();
    const members = new Map<string, NodeState>(queues.cluster.nodeIds().map((id) => [id, 'ended']));
    for (const id of context.silentNodes()) members.set(id, 'silent');
    for (const id of context.liveNodes()) members.set(id, 'up');
    this.begin(client, new Leadership(queue, leader, log, queues.deadlines, client.refusals, members), queue);
    return log;
  }

  /** @param local null for a stream */
  private begin(client: QueueClient, leadership: Leadership, local: LocalQueue | null): void {
    invariant(!this.queues.has(client.id), 'a node leads a queue in one epoch at a time (rule one-leader)');
    this.queues.set(client.id, leadership);
    leadership.queue.start();
    client.led = leadership.queue;
    if (local !== null) this.context.onLeading(local);
    const nowMs = this.context.queues.clock.monotonicMs();
    if (leadership.epoch > 1 && (client.definition.isAutoDelete || leadership.queue.settings.expiresMs !== null)) {
      local?.lifetime.keepUntil(nowMs + UNREACHABLE_MS_MAX); // or until all nodes have reported or ended (rule silent-node)
    }
    leadership.begin(nowMs);
    this.answer(client.id);
  }

  onDeposed(queueId: number): void {
    const leadership = this.queues.get(queueId);
    if (leadership === undefined) return;
    this.queues.delete(queueId);
    const client = this.context.find(queueId);
    if (client?.led === leadership.queue) client.led = null;
    leadership.end();
    this.context.forgetClients(queueId);
    this.answer(queueId);
  }

  onFollowing(queueId: number, followed: FollowedLog | null): void {
    this.context.onFollowing(queueId, followed);
  }

  /**
   * Handles a `lead` request. The answer is `leading` when the queue can be used in that epoch, and `moved` if this
   * node will not lead it.
   */
  ask(asker: LeadAsker, request: number, queueId: number, epoch: number): void {
    const ask = { asker, request, epoch };
    if (this.tell(queueId, ask)) return;
    const waiting = this.asks.get(queueId);
    if (waiting === undefined) this.asks.set(queueId, [ask]);
    // Only the newest request of each node is kept.
    else this.asks.set(queueId, [...waiting.filter((other) => other.asker !== asker), ask]);
  }

  /** Answers the waiting requests that can be decided after a change of the queue. */
  answer(queueId: number): void {
    const waiting = this.asks.get(queueId);
    if (waiting === undefined) return;
    const left = waiting.filter((ask) => !this.tell(queueId, ask));
    if (left.length === 0) this.asks.delete(queueId);
    else this.asks.set(queueId, left);
  }

  /** Answers a request. Returns false if it cannot be decided yet, for example because this node's metadata lags. */
  private tell(queueId: number, { asker, request, epoch }: Ask): boolean {
    const leadership = this.queues.get(queueId);
    if (leadership?.epoch === epoch) {
      leadership.clientNodes.add(asker);
      asker.reply(queueId, request, { type: 'leading' });
      return true;
    }
    const definition = this.context.find(queueId)?.definition;
    if (definition === undefined || definition.epoch < epoch) return false;
    if (definition.epoch === epoch && definition.leader === this.context.nodeId) return false;
    asker.reply(queueId, request, { type: 'moved' });
    return true;
  }

  /** Drops the requests of a node whose link is down. It repeats them on the next link. */
  forgetAsker(asker: LeadAsker): void {
    for (const [queueId, waiting] of this.asks) {
      const left = waiting.filter((ask) => ask.asker !== asker);
      if (left.length === 0) this.asks.delete(queueId);
      else if (left.length < waiting.length) this.asks.set(queueId, left);
    }
  }

  onNodeDown(nodeId: string, isOnlySilent: boolean): void {
    for (const leadership of this.queues.values()) leadership.onNodeDown(nodeId, isOnlySilent ? 'silent' : 'ended');
  }
}
