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
import { messageOf } from '../mapping/to-message.ts';
import { stamped } from '../publishing/stamped.ts';
import { ATTEMPTS_MAX, propose, type SessionsContext, waitAtMost } from './context.ts';

/** Longest wait for the confirm of a will. An unavailable subscriber must not keep the client from reconnecting. */
const CONFIRM_WAIT_MS = 5000;
/** Wills that are removed at the same time. A fleet of devices often shares one user. */
const DROPS_MAX = 256;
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

/** Returns false if the permission was withdrawn since CONNECT. An expired token or an outage does not withdraw it. */
export async function isWillAllowed(
  { broker, mapping, exchange }: SessionsContext,
  { rights }: Identity,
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

/** Removes the wills of a user, also those that wait for their delay. Every node does so, because any may be down. */
export async function dropWills(context: SessionsContext, user: string): Promise<void> {
  const { view } = context.metadata;
  const drop = async ({ vhost, clientId }: MqttSessionRecord): Promise<void> => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const session = view.get('mqttSessions', rowKey(vhost, clientId));
      if (!session?.will || !isStoredNameOf(view, user, session.will.user)) return;
      await propose(context, { type: 'put-mqtt-session', session: { ...session, will: null } });
    }
  };
  const records = [...view.rows('mqttSessions')];
  try {
    while (records.length > 0) await Promise.all(records.splice(-DROPS_MAX).map(drop));
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    context.log.warning(`not all wills of user '${user}' could be removed: ${error.message}`);
  }
}

/**
 * Publishes the will of a session, and waits a short time for the confirm. A refusal is logged.
 * @returns null, or the later end of a will that still waits for a queue
 */
export async function publishWill(
  context: SessionsContext,
  { vhost, clientId }: MqttSessionRecord,
  will: StoredWill,
): Promise<{ readonly ended: Promise<void> } | null> {
  const connectionName = `will of MQTT client ${JSON.stringify(clientId)}`;
  const identity = { user: will.user, tags: [], rights: VHOST_ONLY, vhost, connectionId: '', connectionName };
  const down = Promise.withResolvers<void>();
  let hasEnded = false;
  const ended = publish(context, identity, will, down.resolve)
    .catch((error: unknown) => {
      if (!(error instanceof Refusal || error instanceof MqttError)) throw error;
      context.log.warning(`the ${connectionName} in vhost '${vhost}' was refused: ${error.message}`);
    })
    .finally(() => {
      hasEnded = true;
    });
  await waitAtMost(CONFIRM_WAIT_MS, Promise.race([ended, down.promise]));
  return hasEnded ? null : { ended };
}

/** @param onDown called if the node of one of its queues has ended */
async function publish(
  context: SessionsContext,
  identity: Identity,
  will: StoredWill,
  onDown: () => void,
): Promise<void> {
  const { broker, mapping, retained } = context;
  const key = mapping.routingKeyOf(will.topic);
  if (key === null) throw new Refusal('command-invalid', 'its topic is longer than 255 bytes');
  const { promise: confirmed, resolve } = Promise.withResolvers<boolean>();
  const onPublishDone = (_token: number, isAccepted: boolean): void => resolve(isAccepted);
  const sink = { onPublishDone, onPublisherFlow: () => {} };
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
    const result = publisher.publish(route, message, 1, false, will.isRetain);
    if (result !== PublishResult.pending) onPublishDone(1, result !== PublishResult.rejected);
    else if (publisher.queuesFor(route, message).some((queue) => queue.hasLeaderEnded)) void stored.then(onDown);
    const [isStored, isConfirmed] = await Promise.all([stored, confirmed]);
    if (!isStored) throw new Refusal('unavailable', 'it could not be retained');
    if (!isConfirmed)
      throw new Refusal('unavailable', 'a queue is full or was deleted, or too many messages wait for it');
  } finally {
    publisher.close();
  }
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
