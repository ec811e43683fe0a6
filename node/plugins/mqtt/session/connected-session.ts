/**
 * The session of one connection, from CONNECT until the connection has ended (MQTT 5, sections 3.1.2.4 and 4.1). It
 * holds the lock of its client id during that time. A session has a record in the metadata only if it has an expiry
 * interval, a will message or a shared subscription.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type MqttSessionRecord, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { subscriberOf } from '../../../../cluster/metadata/subscription-queue.ts';
import { whenDecided } from '../../../access/access.ts';
import { isLoginOf } from '../../../access/user-names.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { checkPermission } from '../../../broker/publishing/permissions.ts';
import { bindingRefusal } from '../../../broker/sessions/queue-rights.ts';
import type { SessionClient, SessionEnding, SessionRequest, SubscriptionRequest } from '../interfaces/sessions.ts';
import { ATTEMPTS_MAX, type SessionsContext } from './context.ts';
import type { Locks } from './locks.ts';
import { type OfflineSessions, RETRY_MS } from './offline-sessions.ts';
import { checkLeftMessages, deleteQueues, idOf, ignoreRefusal, queuesOf } from './queues.ts';
import {
  askedExpiry,
  connectedRecord,
  dueAtMs,
  endRecord,
  endsAtMs,
  isAlone,
  recordOf,
  storedExpiry,
  takenOver,
} from './records.ts';
import type { Revocations } from './revocations.ts';
import { Subscriber } from './subscriber.ts';
import { checkReadable, checkSubscription, type Subscription, storedSubscriptions } from './subscription.ts';
import { SubscriptionTable } from './subscription-table.ts';
import type { Claim, Takeover } from './takeover.ts';
import { willLeftBy } from './will.ts';

const SUBSCRIPTIONS_PER_TURN = 256;

/** The objects that all sessions of a node share. */
export interface SessionServices extends SessionsContext {
  readonly locks: Locks;
  readonly takeover: Takeover;
  readonly offline: OfflineSessions;
  readonly revocations: Revocations;
}

/** Calls for different filters may overlap. `close` may be called while they are pending. */
export class ConnectedSession {
  /** True if an earlier session was resumed with all its subscriptions. */
  isPresent = false;
  private readonly services: SessionServices;
  private readonly request: SessionRequest;
  private readonly client: SessionClient;
  private readonly claim: Claim;
  private readonly unlock: () => void;
  private subscriber: Subscriber | null = null;
  /** A refused CONNECT neither leaves a new session nor changes the expiry interval of an existing one. */
  private expirySecondsIfRefused = 0;
  /** False while `putResumed` repeats its write. */
  private isWritten = true;
  private retryTimer: NodeJS.Timeout | undefined;
  private retrying: Promise<unknown> | null = null;

  private constructor(
    services: SessionServices,
    request: SessionRequest,
    client: SessionClient,
    claim: Claim,
    unlock: () => void,
  ) {
    this.services = services;
    this.request = request;
    this.client = client;
    this.claim = claim;
    this.unlock = unlock;
  }

  /** See `NodeSessions.open`. */
  static async open(
    services: SessionServices,
    request: SessionRequest,
    client: SessionClient,
  ): Promise<ConnectedSession> {
    const { takeover, locks } = services;
    const { vhost, connectionId } = request.broker.identity;
    const caughtUp = services.metadata.catchUp();
    await caughtUp;
    // After a pause, the node reads CONNECT packets of clients that have moved on. They must not take over a session.
    if (caughtUp !== null && client.hasLeft) throw new Refusal('unavailable', 'the client has closed the connection');
    // A client that will be refused must not disconnect the current one.
    await whenDecided(() => checkQueues(services, request));
    try {
      await checkLeftMessages(services, request);
      await checkOtherBindings(services, request);
      if (!request.isCleanStart && mayBeResumed(services, request)) await loadSubscriptions(services, request);
      else await checkEnding(services, request);
    } catch (error) {
      if (!(error instanceof Refusal && error.kind === 'access-refused' && isAbandoned(services, request))) throw error;
      request = { ...request, isCleanStart: true };
      await whenDecided(() => checkQueues(services, request));
    }
    const claim = takeover.claim(rowKey(vhost, request.clientId), connectionId, client);
    if (!request.isIdAssigned) await takeover.announce(claim);
    if (takeover.holderOf(claim.key) !== claim) throw takenOver();
    const session = new ConnectedSession(services, request, client, claim, await locks.acquire(claim.key));
    try {
      for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) if (await session.start()) return session;
      throw takenOver();
    } catch (error) {
      await session.end({ isWillDue: false, expirySeconds: session.expirySecondsIfRefused });
      throw error;
    }
  }

  /** True if any subscription has the option No Local. Read for every publish. */
  get hasNoLocal(): boolean {
    return this.subscriber?.table.hasNoLocal ?? false;
  }

  subscriptions(): Iterable<Subscription> {
    return this.subscriber?.table.values() ?? [];
  }

  /** Adds or replaces a subscription. Resolves with true if it is new. @throws Refusal */
  async subscribe(request: SubscriptionRequest): Promise<boolean> {
    await this.checkHolder();
    this.subscriber ??= new Subscriber(this.services, this.request, this.client);
    return this.subscriber.subscribe(request);
  }

  /** Resolves with false if there was no such subscription. @throws Refusal */
  async unsubscribe(filter: string): Promise<boolean> {
    await this.checkHolder();
    return this.subscriber?.unsubscribe(filter) ?? false;
  }

  /** Called once, after the connection has released its consumers. Never rejects. */
  async close(ending: SessionEnding): Promise<void> {
    await this.end(ending);
    await this.request.broker.close();
  }

  /** Refuses a connection that another one has replaced, also while this node was paused or isolated. */
  private async checkHolder(): Promise<void> {
    await this.services.metadata.catchUp();
    if (this.services.takeover.holderOf(this.claim.key) !== this.claim) throw takenOver();
  }

  /** Resumes or replaces the previous session. Returns false if another node has changed its record meanwhile. */
  private async start(): Promise<boolean> {
    const { services, request, claim } = this;
    await this.checkHolder();
    while (services.offline.isWillElsewhere(claim.key)) await this.awaitWill();
    let previous = services.offline.read(claim.key);
    const queues = queuesOf(services, request);
    const nowMs = previous === null ? 0 : services.offline.timeOf(previous);
    // Durable queues without a record come from imported definitions.
    const exists = previous === null ? queues.some((queue) => queue.isDurable) : endsAtMs(services, previous) > nowMs;
    this.isPresent = exists && !request.isCleanStart;
    // The previous connection may have subscribed since the first check.
    if (exists && !this.isPresent && !isAbandoned(services, request)) await checkEnding(services, request);
    if (previous !== null && (!this.isPresent || dueAtMs(services, previous) <= nowMs)) {
      previous = await services.offline.publishWill(claim.key, previous);
      if (previous === null) return false;
    }
    await services.offline.withdrawWill(claim.key);
    if (this.isPresent) {
      this.expirySecondsIfRefused = previous === null ? Infinity : askedExpiry(previous);
      const table = await loadSubscriptions(services, request);
      if (!(await this.putResumed(connectedRecord(services, request, previous)))) return false;
      this.subscriber = new Subscriber(services, request, this.client, table);
      await this.subscriber.resume();
      const record = recordOf(services, request);
      if (record === null || !this.isOwner) throw takenOver();
      if (record.hasLostSubscriptions !== true) return true;
      // Report no session, so that the client subscribes again. It still gets the messages in its queues.
      this.isPresent = false;
      if (!this.isWritten || (await services.offline.put(claim.key, { ...record, hasLostSubscriptions: false })))
        return true;
      throw takenOver();
    }
    if (previous === null) await deleteQueues(services, queues);
    else if (!(await endRecord(services, previous))) return false;
    if (request.expirySeconds === 0 && request.will === null) return true;
    request.broker.checkRoom('new session');
    return services.offline.put(claim.key, connectedRecord(services, request, null));
  }

  /** Waits a moment for the node that is publishing the previous will. The time limit of the login ends the repetitions. */
  private async awaitWill(): Promise<void> {
    const { offline, takeover } = this.services;
    await offline.awaitChange(this.claim.key);
    if (this.client.hasLeft) throw new Refusal('unavailable', 'the client has closed the connection');
    // The claim makes that node withdraw a will that waits for a queue.
    if (offline.isWillElsewhere(this.claim.key)) await takeover.announce(this.claim);
    await this.checkHolder();
  }

  private get isOwner(): boolean {
    return !this.isWritten || recordOf(this.services, this.request)?.owner.connectionId === this.claim.connectionId;
  }

  /**
   * Writes the record of a resumed session. If the disk of a single node is full, the session continues and the write is
   * repeated, because the client has to consume its messages to free space.
   */
  private async putResumed(record: MqttSessionRecord): Promise<boolean> {
    const { services, request, claim } = this;
    try {
      const isStored = await services.offline.put(claim.key, record);
      this.isWritten = true;
      return isStored;
    } catch (error) {
      ignoreRefusal(error);
      if (!isAlone(services) || record.version === 0) throw error;
      this.isWritten = false;
      services.offline.keep(claim.key, record);
      this.retryTimer = setTimeout(() => {
        const stored = recordOf(services, request);
        if (stored !== null)
          this.retrying = this.putResumed(connectedRecord(services, request, stored)).catch(ignoreRefusal);
      }, RETRY_MS).unref();
      return true;
    }
  }

  private async end(ending: SessionEnding): Promise<void> {
    const { takeover, offline } = this.services;
    takeover.release(this.claim);
    if (this.retrying !== null) await this.retrying;
    clearTimeout(this.retryTimer);
    // If the metadata is unavailable, `offline` saves the record later, and transient queues delete themselves.
    await this.save(ending).catch(ignoreRefusal);
    this.unlock();
    offline.schedule(this.claim.key);
  }

  private async save({ isWillDue, expirySeconds }: SessionEnding): Promise<void> {
    const { services } = this;
    const { key } = this.claim;
    const queues = (await this.subscriber?.close()) ?? [];
    const record = services.offline.read(key);
    if (record === null || !this.isOwner) {
      return deleteQueues(
        services,
        queues.filter((queue) => !queue.isDurable),
      );
    }
    const { identity } = this.request.broker;
    const will = isWillDue ? await willLeftBy(services, services.revocations, identity, record) : null;
    await services.offline.save(key, { ...record, will, expirySeconds: storedExpiry(expirySeconds) });
  }
}

/** Refuses a user who may not discard or resume the queues of the client id. @throws Refusal, Undecided */
function checkQueues(context: SessionsContext, request: SessionRequest): void {
  for (const { name, isDurable } of queuesOf(context, request)) {
    if (request.isCleanStart || !isDurable) request.broker.queueForDeleting(name);
    else request.broker.queueForReading(name);
  }
  // Leaving a shared subscription can delete its messages. Members need no permission to configure its queue.
  for (const name of recordOf(context, request)?.sharedQueues ?? []) {
    checkPermission(request.broker.identity, 'read', 'queue', name);
  }
}

/**
 * Refuses a user who would end subscriptions that it may not read. Its own are exempt, so that a client can start again
 * after it has lost a permission.
 * @throws Refusal access-refused
 */
async function checkEnding(context: SessionsContext, request: SessionRequest): Promise<void> {
  let count = 0;
  for (const subscription of storedSubscriptions(context, idOf(request))) {
    if (subscription.binding.user === request.broker.identity.user) continue;
    await whenDecided(() => checkReadable(request, subscription));
    if (++count % SUBSCRIPTIONS_PER_TURN === 0) await nextTurn();
  }
}

/** Refuses another user if the session has a binding that it could not make, such as one of an operator. @throws Refusal */
async function checkOtherBindings(context: SessionsContext, request: SessionRequest): Promise<void> {
  const { identity } = request.broker;
  if (usersOf(context, request).some((user) => isLoginOf(user, identity))) return;
  const others = queuesOf(context, request)
    .flatMap(({ vhost, name }) => [...context.metadata.view.bindingsTo(vhost, 'queue', name)])
    .filter((binding) => binding.source !== context.exchange || subscriberOf(binding) === null);
  for (const [index, binding] of others.entries()) {
    const refusal = await whenDecided(() => bindingRefusal(context.broker, identity, binding));
    if (refusal !== null) throw refusal;
    if ((index + 1) % SUBSCRIPTIONS_PER_TURN === 0) await nextTurn();
  }
}

/** Returns whether all users of a session are deleted. A device with new credentials then replaces it with an empty one. */
function isAbandoned(context: SessionsContext, request: SessionRequest): boolean {
  const users = usersOf(context, request);
  return users.length > 0 && users.every((user) => context.access.isDeleted(user));
}

function usersOf(context: SessionsContext, request: SessionRequest): string[] {
  const users = Array.from(storedSubscriptions(context, idOf(request)), ({ binding }) => binding.user);
  return users.length > 0 ? users : queuesOf(context, request).map(({ user }) => user);
}

function mayBeResumed(context: SessionsContext, request: SessionRequest): boolean {
  const record = recordOf(context, request);
  return record === null ? queuesOf(context, request).some((queue) => queue.isDurable) : record.expirySeconds !== 0;
}

/** @throws Refusal access-refused unless the user is allowed to create each of the stored subscriptions */
async function loadSubscriptions(context: SessionsContext, request: SessionRequest): Promise<SubscriptionTable> {
  const table = new SubscriptionTable();
  for (const subscription of storedSubscriptions(context, idOf(request))) {
    await whenDecided(() => checkSubscription(request, subscription));
    table.set(subscription, true);
    if (table.size % SUBSCRIPTIONS_PER_TURN === 0) await nextTurn();
  }
  return table;
}
