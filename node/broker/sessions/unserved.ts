/**
 * Closes the connections that this node cannot serve. Client libraries recover from a closed connection, but most of them
 * ignore a cancelled consumer, a closed channel or a missing confirm. A connection is closed when:
 *
 * - the cluster has deleted a queue that it owns or consumes, because this node was away or the majority had ended;
 * - a queue that it consumes ends with another node, while this node is stopping too;
 * - a declaration fails that would succeed later or on another node (broker-session.ts);
 * - one of its publishes, requests or consumers has waited a minute for a queue that another node could serve, while this
 *   node had no majority. A queue that ends with this node counts as such a wait if the node is cut off, because the
 *   majority deletes it after that minute.
 *
 * Some libraries, such as Celery's, try their next address only if they cannot connect. So for each such connection, a
 * node that is cut off also refuses two logins of the same application.
 *
 * Waiting costs the data plane nothing: the waiters are polled, and only without a majority.
 *
 * Source: replication rule silent-node.
 */

import type { Minority } from '../../../cluster/membership/minority.ts';
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { NO_LEADER } from '../../../cluster/metadata/election.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { SILENCE_MS_MAX } from '../../../cluster/replication/silence.ts';
import { LazySet } from '../../../proto/base/collections/lazy-map.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { type Clock, dueMs } from '../../../proto/base/time/clock.ts';
import { Refusal } from '../base/refusal.ts';
import type { ClientConnection } from '../front-end/front-end.ts';
import type { ClientWatch, Reader, Waiter } from '../front-end/session.ts';
import type { Queue } from '../queue/queue.ts';

/** Connections that one check closes. The next checks close the others, so that the event loop is not blocked. */
const CLOSES_PER_CHECK_MAX = 1000;
/** Celery tries its first address twice. */
const REFUSALS_PER_CLOSE = 2;
/** Longer than the usual pause before a client reconnects. */
const REFUSAL_MS = 10_000;
/** Links also break for a moment on an overloaded machine, which must not send its clients away. */
const CUT_OFF_MS_MIN = 3000;
/** The time after the return of the majority in which nodes and their consumers report again. */
const RECOVERY_MS = 15_000;

export interface UnservedParts {
  readonly clock: Clock;
  readonly nodeId: string;
  readonly view: MetadataView;
  /** Returns null while this node has a majority. */
  minority(): Minority | null;
  /** Returns whether this node has proposed the deletion of the queue. */
  isDeleting(queueId: number): boolean;
  readonly windDown: { readonly isClosing: boolean };
}

interface Wait {
  readonly mark: number;
  readonly sinceMs: number;
}

export class WatchedClient implements ClientWatch {
  readonly waiters = new LazySet<Waiter>();
  readonly readers = new LazySet<Reader>();
  /** Null for a session without a connection, and after its end. */
  connection: ClientConnection | null = null;
  isDismissed = false;
  private readonly clients: UnservedClients;

  constructor(clients: UnservedClients) {
    this.clients = clients;
  }

  dismiss(text: string): void {
    if (this.connection === null || this.isDismissed) return;
    this.isDismissed = true;
    this.clients.onDismissed(this.connection.identity);
    this.connection.close(text);
  }

  /** Ends a reader that has lost a permission. Its deliveries return uncounted, because no job has failed. */
  withdraw(reader: Reader, refusal: Refusal): void {
    const { isDismissed } = this;
    this.readers.delete(reader);
    this.isDismissed = true;
    reader.onRightWithdrawn(refusal);
    // The connection may stay open for its other channels.
    this.isDismissed = isDismissed;
  }

  get whyNoMajority(): string | null {
    const minority = this.clients.parts.minority();
    return minority === null || minority.mayBeRelinking ? null : minority.reason;
  }

  onQueueDeleted(queue: QueueDefinition): void {
    if (!this.clients.isLost(queue)) return;
    this.dismiss(`the cluster has deleted ${resourceText('queue', queue.name, queue.vhost)}`);
  }
}

export class UnservedClients {
  readonly parts: UnservedParts;
  /** Names the unreachable nodes if this node has been cut off for `CUT_OFF_MS_MIN`. Otherwise empty. */
  cutOff = '';
  /** The time by which the consumers of other nodes have reported again, after this node had no majority or no clients. */
  recoveredAtMs = 0;
  private minoritySinceMs = Number.POSITIVE_INFINITY;
  private cutOffSinceMs = Number.POSITIVE_INFINITY;
  /** By the identity of their sessions, until the protocol registers the connection. Some never do. */
  private readonly opened = new WeakMap<object, WatchedClient>();
  private readonly byConnectionId = new Map<string, WatchedClient>();
  /** What the last check has found. The wait of an exclusive queue has its id as the key. */
  private waits = new Map<Waiter | number, Wait>();
  /** The nodes that had ended while this node had no majority. Their queues are deleted soon after it is back. */
  private ended = { nodeIds: [] as readonly string[], untilMs: 0 };
  /** The logins to refuse, by `applicationOf`. They apply only while the node is cut off. */
  private readonly refusals = new Map<string, { count: number; readonly untilMs: number }>();

  constructor(parts: UnservedParts) {
    this.parts = parts;
  }

  /** @throws Refusal unavailable if the client should use another node */
  open(identity: ClientConnection['identity']): WatchedClient {
    const refusals = this.cutOff === '' ? undefined : this.refusals.get(applicationOf(identity));
    if (refusals !== undefined && refusals.count > 0) {
      refusals.count--;
      throw new Refusal('unavailable', this.cutOff);
    }
    const client = new WatchedClient(this);
    this.opened.set(identity, client);
    return client;
  }

  onDismissed(identity: ClientConnection['identity']): void {
    if (this.cutOff === '') return;
    const key = applicationOf(identity);
    const count = (this.refusals.get(key)?.count ?? 0) + REFUSALS_PER_CLOSE;
    this.refusals.set(key, { count, untilMs: this.parts.clock.monotonicMs() + REFUSAL_MS });
  }

  onConnection(connection: ClientConnection, isOpen: boolean): void {
    const { identity } = connection;
    const client = isOpen ? this.opened.get(identity) : this.byConnectionId.get(identity.connectionId);
    if (client === undefined) return;
    this.opened.delete(identity);
    client.connection = isOpen ? connection : null;
    if (isOpen) this.byConnectionId.set(identity.connectionId, client);
    else this.byConnectionId.delete(identity.connectionId);
  }

  /** Call it before an operator closes the connection. Its deliveries then return uncounted, because no job has failed. */
  spare(connectionId: string): void {
    const client = this.byConnectionId.get(connectionId);
    if (client !== undefined) client.isDismissed = true;
  }

  connected(): Iterable<WatchedClient> {
    return this.byConnectionId.values();
  }

  stuckQueueOf(connectionId: string): string | null {
    const waiters = [...(this.byConnectionId.get(connectionId)?.waiters.values() ?? [])];
    return waiters.map(({ stuckQueue }) => stuckQueue).find(Boolean) ?? null;
  }

  /** Tells the owner of an exclusive queue, which may have no consumer. */
  onQueueDeleted(queue: QueueDefinition): void {
    this.ownerOf(queue)?.onQueueDeleted(queue);
  }

  /** Returns whether a queue was just deleted because nodes were away. Any other deletion passes its leader. */
  isLost(queue: QueueDefinition): boolean {
    const { view, nodeId } = this.parts;
    if (this.parts.isDeleting(queue.id) || view.get('vhosts', queue.vhost) === null) return false;
    return this.endsWithNode(queue) || view.get('nodes', nodeId)?.isUp === false || this.hasEndedWithOthers(queue);
  }

  private hasEndedWithOthers({ isDurable, leader }: QueueDefinition): boolean {
    if (isDurable) return false;
    // The metadata deletes the queues of a node before it shows its end. This connection is about to be closed anyway.
    if (this.parts.windDown.isClosing) return true;
    if (this.parts.clock.monotonicMs() >= this.ended.untilMs) return false;
    return leader === NO_LEADER || this.ended.nodeIds.includes(leader);
  }

  /** Keeps unused durable queues for a while. Call it regularly while their consumers cannot reach them. */
  awaitConsumers(): void {
    this.recoveredAtMs = this.parts.clock.monotonicMs() + RECOVERY_MS;
  }

  /** Closes the connections that have waited too long. Call it about every second. */
  check(minority: Minority | null): void {
    const { clock } = this.parts;
    const nowMs = clock.monotonicMs();
    for (const [key, { untilMs }] of this.refusals) if (untilMs <= nowMs) this.refusals.delete(key);
    this.cutOffSinceMs = minority?.isCutOff === true ? Math.min(this.cutOffSinceMs, nowMs) : Number.POSITIVE_INFINITY;
    this.cutOff = minority !== null && nowMs - this.cutOffSinceMs >= CUT_OFF_MS_MIN ? minority.reason : '';
    this.minoritySinceMs = minority === null ? Number.POSITIVE_INFINITY : Math.min(this.minoritySinceMs, nowMs);
    if (nowMs - this.minoritySinceMs >= CUT_OFF_MS_MIN) this.recoveredAtMs = nowMs + RECOVERY_MS;
    if (minority === null) {
      this.waits.clear();
      return;
    }
    this.ended = { nodeIds: minority.endedIds, untilMs: nowMs + RECOVERY_MS };
    const earlier = this.waits;
    this.waits = new Map();
    const due = new Set<WatchedClient>();
    const note = (client: WatchedClient | undefined, key: Waiter | number, mark: number | null): void => {
      if (client === undefined || client.isDismissed || mark === null) return;
      const known = earlier.get(key);
      const wait = known?.mark === mark ? known : { mark, sinceMs: nowMs };
      this.waits.set(key, wait);
      if (nowMs >= dueMs(clock, wait.sinceMs, SILENCE_MS_MAX) && due.size < CLOSES_PER_CHECK_MAX) due.add(client);
    };
    const isServedElsewhere = (queue: Queue): boolean => this.isServedElsewhere(queue, minority);
    for (const client of this.byConnectionId.values()) {
      for (const waiter of client.waiters.values()) note(client, waiter, waiter.waitingFor(isServedElsewhere));
    }
    if (minority.isCutOff) for (const queue of this.parts.view.rows('queues')) note(this.ownerOf(queue), queue.id, 0);
    for (const client of due) {
      for (const waiter of client.waiters.values()) waiter.onSentAway?.();
      client.dismiss(minority.reason);
    }
  }

  /** Returns whether this node cannot serve a queue, but another one may. */
  private isServedElsewhere({ definition, waitsForNodes, isUnreachable }: Queue, minority: Minority): boolean {
    if (minority.isCutOff) return waitsForNodes === true || this.endsWithNode(definition);
    // No node has a majority, so the queue keeps its leader.
    return isUnreachable === true && !minority.endedIds.includes(definition.leader);
  }

  private ownerOf({ owner }: QueueDefinition): WatchedClient | undefined {
    return this.byConnectionId.get(owner?.connectionId ?? '');
  }

  private endsWithNode({ owner, replication }: QueueDefinition): boolean {
    return replication === null && owner?.nodeId === this.parts.nodeId;
  }
}

/** Returns what the connections of one application have in common. Several applications often share a user. */
function applicationOf(identity: ClientConnection['identity']): string {
  const { user, vhost, protocol, clientId, program, connectionName } = identity;
  const host = /^(.*):\d+ -> /.exec(connectionName)?.[1];
  return JSON.stringify([user, vhost, protocol, clientId, program, host]);
}
