/** Reads findings over HTTP, and applies their fixes as the web UI does. */
import assert from 'node:assert/strict';
import type { Channel, ConsumeMessage } from 'amqplib';
import type { Finding, Fix } from '../../../node/admin/explain/finding-types.ts';
import type { ApiClient } from '../../plugins/management/support/api.ts';

export async function findingsOf(api: ApiClient, subject: string): Promise<readonly Finding[]> {
  return (await api.ok('GET', `/api/explain/${subject}`)).findings;
}

export async function fixesOf(api: ApiClient, subject: string): Promise<readonly Fix[]> {
  return (await findingsOf(api, subject)).flatMap(({ fixes }) => fixes);
}

/** Returns the code and the name of the object of each finding. */
export async function outline(api: ApiClient, subject = 'cluster'): Promise<readonly string[]> {
  return (await findingsOf(api, subject)).map(({ code, object }) => `${code} ${object?.name ?? ''}`.trim());
}

/** Requeues the only message of a queue this many times. Resolves with the next delivery, which stays unsettled. */
export async function requeue(channel: Channel, queue: string, times: number): Promise<ConsumeMessage> {
  const held = await new Promise<ConsumeMessage>((resolve) => {
    const onMessage = (message: ConsumeMessage | null) => (times-- > 0 ? channel.nack(message!) : resolve(message!));
    void channel.consume(queue, onMessage, { consumerTag: 'worker' });
  });
  await channel.cancel('worker');
  return held;
}

export async function applyFix(api: ApiClient, subject: string, action: Fix['action']): Promise<void> {
  const fix = (await fixesOf(api, subject)).find((one) => one.action === action);
  assert.ok(fix, `${subject} does not offer ${action}`);
  for (const { method, path, body } of fix.requests) await api.ok(method, path, body || undefined);
}
