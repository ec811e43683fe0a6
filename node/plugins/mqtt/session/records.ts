/**
 * Reads and changes the records of sessions in the metadata. A change returns false if another node has changed the
 * record since it was read, and throws a `Refusal` if the metadata is unavailable.
 */
import { type MqttSessionRecord, rowKey, type StoredWill } from '../../../../cluster/metadata/definitions.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { SessionRequest } from '../interfaces/sessions.ts';
import { propose, type SessionsContext } from './context.ts';
import { storedWillOf } from './will.ts';

/**
 * The expiry interval that 0.17 and RabbitMQ give a persistent session of MQTT 3, whose client asks for no expiry. A
 * record with exactly this value therefore has none. A day that a client does ask for is stored as one second more.
 */
const FORMER_DEFAULT_SECONDS = 86_400;

type ExpiryLimit = Pick<SessionsContext, 'expirySecondsMax'>;

/** Returns true on a single node. Only the holder of a client id's lock can then change its record. */
export function isAlone({ metadata }: SessionsContext): boolean {
  return metadata.view.size('nodes') === 1;
}

export function recordOf({ metadata }: SessionsContext, request: SessionRequest): MqttSessionRecord | null {
  return metadata.view.get('mqttSessions', rowKey(request.broker.identity.vhost, request.clientId));
}

/** Returns the record for a connected client. @param resumed the record that it replaces */
export function connectedRecord(
  { nodeId, incarnation }: SessionsContext,
  { broker, clientId, expirySeconds, will }: SessionRequest,
  resumed: MqttSessionRecord | null,
): MqttSessionRecord {
  const { vhost, user, connectionId } = broker.identity;
  return {
    vhost,
    clientId,
    version: resumed?.version ?? 0,
    owner: { nodeId, incarnation, connectionId },
    disconnectedAtMs: null,
    expirySeconds: storedExpiry(expirySeconds),
    will: will === null ? null : storedWillOf(will, user),
    sharedQueues: resumed?.sharedQueues ?? [],
  };
}

export function storedExpiry(seconds: number): number | null {
  if (seconds === FORMER_DEFAULT_SECONDS) return seconds + 1;
  return Number.isFinite(seconds) ? Math.ceil(seconds) : null;
}

/** Returns the expiry interval that the client has asked for, or Infinity. */
export function askedExpiry({ expirySeconds }: MqttSessionRecord): number {
  return expirySeconds === null || expirySeconds === FORMER_DEFAULT_SECONDS ? Infinity : expirySeconds;
}

/** Returns the time for which the session outlasts its connection, or Infinity. A new limit applies to stored sessions too. */
export function lifetimeMs({ expirySecondsMax }: ExpiryLimit, record: MqttSessionRecord): number {
  return Math.min(askedExpiry(record), expirySecondsMax ?? Infinity) * 1000;
}

/** Returns the message time at which the session ends, or Infinity. */
export function endsAtMs(limit: ExpiryLimit, record: MqttSessionRecord): number {
  return (record.disconnectedAtMs ?? Infinity) + lifetimeMs(limit, record);
}

/** Returns the message time at which the will is due or the session ends, whichever is first. */
export function dueAtMs(limit: ExpiryLimit, record: MqttSessionRecord): number {
  const { disconnectedAtMs, will } = record;
  const delaySeconds = will?.isSent === true ? 0 : (will?.delaySeconds ?? Infinity);
  return Math.min((disconnectedAtMs ?? Infinity) + delaySeconds * 1000, endsAtMs(limit, record));
}

export async function putRecord(context: SessionsContext, session: MqttSessionRecord): Promise<boolean> {
  const reply = await propose(context, { type: 'put-mqtt-session', session });
  if (reply.type === 'not-found') throw new Refusal('not-found', `no ${reply.what}`);
  return reply.type === 'ok';
}

/** @param keptWill a will that outlasts the session, in a record without queues */
export async function endRecord(
  context: Pick<SessionsContext, 'metadata'>,
  record: MqttSessionRecord,
  keptWill: StoredWill | null = null,
): Promise<boolean> {
  const { vhost, clientId, version } = record;
  const end = { type: 'end-mqtt-session', vhost, clientId, version } as const;
  if (keptWill === null) return (await propose(context, end)).type === 'ok';
  const session = { ...record, will: keptWill, version: 0, sharedQueues: [] };
  const reply = await propose(context, { type: 'batch', commands: [end, { type: 'put-mqtt-session', session }] });
  return reply.type === 'ok';
}

export function takenOver(): Refusal {
  return new Refusal('resource-locked', 'another connection with the same client id has taken over the session');
}
