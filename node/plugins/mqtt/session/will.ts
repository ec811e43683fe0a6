/**
 * Stores and publishes wills (MQTT 5, section 3.1.2.5). Any node may have to publish a will, without the login of its
 * client. Permissions are therefore checked while the client is connected, and not when the will is published.
 */
import { type MqttSessionRecord, rowKey, type StoredWill } from '../../../../cluster/metadata/definitions.ts';
import { MqttError } from '../../../../proto/mqtt/errors.ts';
import type { Qos, Will } from '../../../../proto/mqtt/packets.ts';
import { decodeWillProperties, encodeMqttProperties } from '../../../../proto/mqtt/properties.ts';
import { noRights, type Rights, whenDecided } from '../../../access/access.ts';
import { isStoredNameOf } from '../../../access/user-names.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { type Identity, PublishResult } from '../../../broker/front-end/session.ts';
import type { Queue } from '../../../broker/queue/queue.ts';
import { replyTo } from '../../../network/consuming/ask-queue.ts';
import { messageOf } from '../mapping/to-message.ts';
import { stamped } from '../publishing/stamped.ts';
import { ATTEMPTS_MAX, propose, type SessionsContext, waitAtMost } from './context.ts';
import type { Revocations } from './revocations.ts';

/** After this time, a will may be withdrawn. An unavailable subscriber must not keep the client from reconnecting. */
const CONFIRM_WAIT_MS = 5000;
/** Longest wait for a leader that keeps its link, but does not answer. A silent node has ended after the same time. */
const WITHDRAWAL_WAIT_MS = 60_000;
/** Wills that lose their delay at the same time. A fleet of devices often shares one user. */
const HASTENED_MAX = 256;
const VHOST_ONLY: Rights = { ...noRights, mayEnterVhost: () => true };

export function storedWillOf({ topic, qos, isRetain, properties, payload }: Will, user: string): StoredWill {
  const { willDelaySeconds = 0, ...published } = properties;
  return {
    user,
    topic,
    qos,
    isRetain,
    delaySeconds: willDelaySeconds,
    properties: encodeMqttProperties(published).toString('base64'),
    payload: payload.toString('base64'),
  };
}

/** Returns the will of a connection that has ended without DISCONNECT, or null if it has lost its permission. */
export async function willLeftBy(
  context: SessionsContext,
  revocations: Revocations,
  identity: Identity,
  record: MqttSessionRecord,
): Promise<StoredWill | null> {
  const { will } = record;
  if (will === null) return null;
  const rights = revocations.lastRightsOf(identity);
  if (rights !== null && !(await isWillAllowed(context, rights, record))) return null;
  return revocations.has(identity) ? { ...will, delaySeconds: 0 } : will;
}

/** Returns false if the permission was withdrawn since CONNECT. An expired token or an outage does not withdraw it. */
async function isWillAllowed(
  { broker, mapping, exchange }: SessionsContext,
  rights: Rights,
  { vhost, clientId, will }: MqttSessionRecord,
): Promise<boolean> {
  const key = will === null ? null : mapping.routingKeyOf(will.topic);
  if (key === null) return false;
  if (rights.expiresAtMs <= broker.clock.wallMs()) return true;
  return whenDecided(
    () =>
      (rights.isAllowed(vhost, 'write', 'exchange', exchange) &&
        rights.isTopicAllowed(vhost, exchange, 'write', key, clientId, will?.topic)) ||
      rights.isUnanswered === true,
  );
}

/** Removes the delay from the wills of a user. Every node does so, because any may be down. */
export async function hastenWills(context: SessionsContext, user: string): Promise<void> {
  const { view } = context.metadata;
  const hasten = async ({ vhost, clientId }: MqttSessionRecord): Promise<void> => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const session = view.get('mqttSessions', rowKey(vhost, clientId));
      if (!session?.will || !isDelayed(session) || !isStoredNameOf(view, user, session.will.user)) return;
      const will = { ...session.will, delaySeconds: 0 };
      await propose(context, { type: 'put-mqtt-session', session: { ...session, will } });
    }
  };
  const records = [...view.rows('mqttSessions')].filter(isDelayed);
  try {
    while (records.length > 0) await Promise.all(records.splice(-HASTENED_MAX).map(hasten));
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    context.log.warning(`some wills of user '${user}' keep their delay: ${error.message}`);
  }
}

function isDelayed({ will }: MqttSessionRecord): boolean {
  return will !== null && will.delaySeconds > 0 && will.isSent !== true;
}

/** A will that some queue has not confirmed yet. */
export interface WaitingWill {
  /** Resolves when the will can no longer arrive in any queue. */
  readonly ended: Promise<void>;
  /** Gives up the copies that wait on this node. `ended` then waits only for those that are on their way. */
  withdraw(): void;
}

/**
 * Publishes the will of a session, and waits a short time for the confirm. A refusal is logged.
 * @returns null if the will has reached its queues, or was refused
 */
export async function publishWill(
  context: SessionsContext,
  { vhost, clientId }: MqttSessionRecord,
  will: StoredWill,
): Promise<WaitingWill | null> {
  const connectionName = `will of MQTT client ${JSON.stringify(clientId)}`;
  const identity = { user: will.user, tags: [], rights: VHOST_ONLY, vhost, connectionId: '', connectionName };
  const down = Promise.withResolvers<void>();
  const withdrawn = Promise.withResolvers<void>();
  let hasEnded = false;
  const ended = publish(context, identity, will, down.resolve, withdrawn.promise)
    .catch((error: unknown) => {
      if (!(error instanceof Refusal || error instanceof MqttError)) throw error;
      context.log.warning(`the ${connectionName} in vhost '${vhost}' was refused: ${error.message}`);
    })
    .finally(() => {
      hasEnded = true;
    });
  await waitAtMost(CONFIRM_WAIT_MS, Promise.race([ended, down.promise]));
  return hasEnded ? null : { ended, withdraw: withdrawn.resolve };
}

/** @param onDown called when the will waits only for queues whose node is considered dead */
async function publish(
  context: SessionsContext,
  identity: Identity,
  will: StoredWill,
  onDown: () => void,
  withdrawn: Promise<void>,
): Promise<void> {
  const { broker, mapping, retained } = context;
  const key = mapping.routingKeyOf(will.topic);
  if (key === null) throw new Refusal('command-invalid', 'its topic is longer than 255 bytes');
  const { promise: confirmed, resolve } = Promise.withResolvers<boolean>();
  const onPublishDone = (_token: number, isAccepted: boolean): void => resolve(isAccepted);
  const sink = { onPublishDone, onPublisherFlow: () => {}, awaitsAllQueues: true };
  const session = broker.openDeclaringSession(identity, null);
  const publisher = session.createPublisher(sink, 0);
  publisher.setKind('forwarder');
  try {
    const route = publisher.routeAgain(context.exchange, key, mapping.routedTopicOf(will.topic));
    if (route instanceof Refusal) throw route;
    const exactTopic = mapping.exactTopicOf(will.topic);
    const create = () =>
      stamped(
        messageOf(route.address, willOf(will), exactTopic, null, context.time.nowMs(), broker.clock.wallMs()),
        session.stamp,
      );
    const stored = new Promise<boolean>((resolve) => {
      if (will.isRetain)
        retained.store(identity.vhost, create(), { onRetained: (_, isStored) => resolve(isStored) }, 1);
      else resolve(true);
    });
    const message = create();
    const queues = publisher.queuesFor(route, message);
    const result = publisher.publish(route, message, 1, false, will.isRetain);
    if (result !== PublishResult.pending) onPublishDone(1, result !== PublishResult.rejected);
    else {
      const running = queues.filter((queue) => !isDown(context, queue));
      if (running.length < queues.length) void Promise.all([stored, whenTaken(running)]).then(onDown);
    }
    const outcome = await Promise.race([Promise.all([stored, confirmed]), withdrawn]);
    if (outcome === undefined) {
      const given = publisher.whenGiven?.();
      if (given) await given;
      publisher.withdraw?.();
      return await waitAtMost(WITHDRAWAL_WAIT_MS, Promise.all([stored, whenArrived(queues)]));
    }
    const [isStored, isConfirmed] = outcome;
    if (!isStored) throw new Refusal('unavailable', 'it could not be retained');
    if (!isConfirmed)
      throw new Refusal('unavailable', 'a queue is full or was deleted, or too many messages wait for it');
  } finally {
    publisher.close();
  }
}

/** Resolves when the leaders have what this node has sent to them, or their links have broken. */
function whenArrived(queues: readonly Queue[]): Promise<unknown> {
  return whenTaken(queues.filter(({ leaderName, isUnreachable }) => typeof leaderName === 'string' && !isUnreachable));
}

function whenTaken(queues: readonly Queue[]): Promise<unknown> {
  return Promise.all(queues.map((queue) => replyTo((sink) => queue.barrier(sink, 0))));
}

/** A node that is only silent counts too. A whole fleet may be leaving it, and each device would wait for its will. */
function isDown({ metadata }: SessionsContext, { definition, hasLeaderEnded, isUnreachable }: Queue): boolean {
  if (hasLeaderEnded === true) return true;
  return isUnreachable === true && metadata.view.get('nodes', definition.leader)?.isUp === false;
}

function willOf({ topic, qos, isRetain, properties, payload }: StoredWill): Will {
  return {
    topic,
    qos: qos as Qos, // written by `storedWillOf`
    isRetain,
    properties: decodeWillProperties(Buffer.from(properties, 'base64')),
    payload: Buffer.from(payload, 'base64'),
  };
}
