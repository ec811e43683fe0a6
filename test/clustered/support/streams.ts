/** Consumers and the status of streams in a cluster of real nodes. */
import type { TestContext } from 'node:test';
import { clientOf, control, type LocalNode } from './local-cluster.ts';

export const STREAM = { 'x-queue-type': 'stream', 'x-stream-max-segment-size-bytes': 200_000 };

/** Starts a consumer. The list gets `offset body` for each delivery. */
export async function follow(context: TestContext, node: LocalNode, queue: string): Promise<string[]> {
  const { channel } = await clientOf(context, node);
  const seen: string[] = [];
  await channel.prefetch(200);
  await channel.consume(
    queue,
    (message) => {
      seen.push(`${message?.properties.headers?.['x-stream-offset']} ${message?.content.toString().trimEnd()}`);
      if (message !== null) channel.ack(message);
    },
    { arguments: { 'x-stream-offset': 'first' } },
  );
  return seen;
}

export const numbered = (texts: readonly string[]): string[] => texts.map((text, offset) => `${offset} ${text}`);

/** Returns the name of the leader's node, and the number of replicas that are online. */
export async function placeOf(node: LocalNode, queue: string): Promise<{ leader: string; isComplete: boolean }> {
  const rows = JSON.parse(await control(node, 'list_queues', '--formatter=json', 'name', 'leader', 'online', 'state'));
  const { leader, online, state } = rows.find(({ name }: { name: string }) => name === queue);
  return { leader, isComplete: online?.length === 3 && state === 'running' };
}
