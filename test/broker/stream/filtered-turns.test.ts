/** A filter can take many steps for each byte, so its consumer examines fewer bytes in one turn. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../support/client.ts';
import { Scene } from './scene.ts';

test('a filter examines about 64 KiB in one turn, and all messages in the end', async () => {
  const scene = new Scene();
  await scene.append(scene.on(), '', ...new Array(40).fill(['x'.repeat(20_000)]));
  const world = scene.two.a;
  const counts: number[] = [];
  let count = 0;
  const matches = (): boolean => {
    count++;
    return false;
  };
  const client = new Client(world);
  const stream = { start: { type: 'first' }, filter: null, matches, trackingName: null } as const;
  client.subscribe({ stream }, client.queue('s'));
  const endTurns = world.endTurns.bind(world);
  world.endTurns = () => {
    const turnCount = endTurns(1);
    if (count > 0) counts.push(count);
    count = 0;
    return turnCount;
  };
  await scene.settle();
  assert.deepEqual(counts, new Array(10).fill(4));
});
