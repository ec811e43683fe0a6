/** The work that the consumers of streams do in one turn. A filter can take many steps for each byte. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { ChunkWalk } from '../../../node/broker/stream/chunk-messages.ts';
import { BatchBuilder } from '../../../proto/stream/batch.ts';
import { readChunk } from '../../../proto/stream/chunk.ts';
import { Client } from '../support/client.ts';
import { Scene } from './scene.ts';

/** Returns the numbers of messages that all consumers have examined or delivered in each turn. */
async function countsOf(messages: readonly string[], consumerCount: number, isFiltered: boolean): Promise<number[]> {
  const scene = new Scene();
  await scene.append(scene.on(), '', ...messages.map((text): [string] => [text]));
  const world = scene.two.a;
  const counts: number[] = [];
  let count = 0;
  const see = (): boolean => {
    count++;
    return false;
  };
  const client = Object.assign(new Client(world), { onDelivery: see });
  const stream = {
    start: { type: 'first' },
    filter: null,
    matches: isFiltered ? see : null,
    trackingName: null,
  } as const;
  for (let i = 0; i < consumerCount; i++) client.subscribe({ stream }, client.queue('s'));
  const endTurns = world.endTurns.bind(world);
  world.endTurns = () => {
    const turnCount = endTurns(1);
    if (count > 0) counts.push(count);
    count = 0;
    return turnCount;
  };
  await scene.settle();
  return counts;
}

test('all filters together examine about 64 KiB in one turn, and all messages in the end', async () => {
  const messages = new Array(40).fill('x'.repeat(20_000));
  assert.deepEqual(await countsOf(messages, 1, true), new Array(10).fill(4));
  assert.deepEqual(await countsOf(messages, 3, true), new Array(30).fill(4));
});

test('all consumers together get about 8,000 messages in one turn, and all messages in the end', async () => {
  assert.deepEqual(await countsOf(new Array(1000).fill('x'), 20, false), [8000, 8000, 4000]);
});

test('a sub-entry that unpacks to nothing counts with its packed size', () => {
  const packed = Buffer.concat(new Array(100).fill(gzipSync('')));
  const head = Buffer.of(0x90, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0);
  head.writeUInt32BE(packed.length, 7);
  const entry = Buffer.concat([head, packed]);
  const builder = new BatchBuilder('', 0, 0);
  builder.copy(entry, 0, 0, entry.length, null);
  const walk = new ChunkWalk(readChunk(builder.finish().subarray(1)), 0);
  assert.deepEqual([walk.step(), walk.unpackedBytes], [false, entry.length]);
});
