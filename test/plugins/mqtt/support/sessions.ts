/** Helpers for the tests of sessions, subscriptions and wills. */
import type { ApiClient } from '../../management/support/api.ts';
import { type ConnectFields, RawMqttClient } from './client.ts';

type Will = NonNullable<ConnectFields['will']>;

export function connect5(port: number, fields: ConnectFields = {}): Promise<RawMqttClient> {
  return RawMqttClient.connect(port, { protocolVersion: 5, ...fields });
}

/** Returns the fields of a CONNECT that resumes or starts a persistent session. */
export function persistent(clientId: string, sessionExpiryInterval = 3600): ConnectFields {
  return { clientId, clean: false, properties: { sessionExpiryInterval } };
}

export function willOf(topic: string, text: string, willDelayInterval = 0): Will {
  return { topic, payload: Buffer.from(text), qos: 1, properties: { willDelayInterval } };
}

/** Connects a client that subscribes with QoS 1. */
export async function subscriberOf(port: number, filter: string, fields: ConnectFields = {}): Promise<RawMqttClient> {
  const client = await connect5(port, fields);
  const granted = await client.subscribe(filter, 1);
  if (granted !== 1) throw new Error(`SUBSCRIBE to ${filter} was answered with ${granted}`);
  return client;
}

/** Publishes with QoS 1 on a new connection. */
export async function publishAll(port: number, topic: string, ...texts: readonly string[]): Promise<void> {
  const client = await connect5(port);
  for (const text of texts) await client.publish(topic, text, { qos: 1 });
  await client.disconnect();
}

export async function receiveTexts(client: RawMqttClient, count: number): Promise<string[]> {
  const texts: string[] = [];
  while (texts.length < count) texts.push(String((await client.receive()).payload));
  return texts;
}

/** Lists the queues whose names begin with `mqtt-subscription-` and `prefix`. */
export async function queueNames(api: ApiClient, prefix: string): Promise<string[]> {
  const queues: { name: string }[] = await api.ok('GET', '/api/queues?columns=name');
  return queues
    .map(({ name }) => name)
    .filter((name) => name.startsWith(`mqtt-subscription-${prefix}`))
    .sort();
}

/** Creates or changes a user, and returns its login. @param topics the routing keys that it may read and write */
export async function userWith(api: ApiClient, username: string, topics: string, names = '.*'): Promise<ConnectFields> {
  await api.ok('PUT', `/api/users/${username}`, { password: 'pw', tags: '' });
  await api.ok('PUT', `/api/permissions/%2F/${username}`, { configure: names, write: names, read: names });
  await api.ok('PUT', `/api/topic-permissions/%2F/${username}`, { exchange: 'amq.topic', write: topics, read: topics });
  return { username, password: Buffer.from('pw') };
}
