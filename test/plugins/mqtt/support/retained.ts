/** Publishes and reads retained messages in tests. */
import assert from 'node:assert/strict';
import { RawMqttClient } from './client.ts';

export const RETAIN = { qos: 1, retain: true } as const;

/** Publishes pairs of topic and payload, and waits for their acknowledgements. */
export async function retain(client: RawMqttClient, messages: Readonly<Record<string, string>>): Promise<void> {
  for (const [topic, payload] of Object.entries(messages)) {
    const reason = await client.publish(topic, payload, RETAIN);
    assert.ok(reason < 0x80, `${topic} was refused with reason ${reason}`);
  }
}

/** Publishes to `count` topics that sort by their number, and returns the topics. */
export async function retainMany(
  client: RawMqttClient,
  prefix: string,
  count: number,
  payload: string,
): Promise<string[]> {
  const topics = Array.from({ length: count }, (_, i) => `${prefix}/${String(i).padStart(6, '0')}`);
  for (const [i, topic] of topics.entries()) {
    await client.publish(topic, payload, { retain: true, qos: i === count - 1 ? 1 : 0 });
  }
  return topics;
}

/** Returns the first `count` messages of a new subscription. Retained messages arrive in the order of their topics. */
export async function firstRetained(port: number, filter: string, count: number): Promise<Record<string, string>> {
  const client = await RawMqttClient.connect(port);
  await client.subscribe(filter);
  const found: Record<string, string> = {};
  for (let i = 0; i < count; i++) {
    const packet = await client.receive();
    assert.ok(packet.retain);
    found[packet.topic] = String(packet.payload);
  }
  client.destroy();
  return found;
}
