/**
 * The operations that a leader batches while its followers store earlier ones. Batching saves frames and syncs, and
 * delays no client.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GATHERED_MAX } from '../../../cluster/replication/when-to-send.ts';
import { ScriptedWorld } from './model/scripted-world.ts';

/** Returns a world in which a leads. It has sent one message to b and c, which have not answered yet. */
function withOneUnderWay(): ScriptedWorld {
  const world = new ScriptedWorld(null);
  publish(world, 1);
  assert.deepEqual(sent(world), [0, 0]);
  return world;
}

function publish(world: ScriptedWorld, count: number): void {
  for (let i = 0; i < count; i++) {
    world.node('a').leader!.publish(true, 0, 0, Buffer.from([0, 0, 0, 0, 0]));
    world.node('a').flush();
  }
}

/** Returns the last positions in the logs of b and c after all frames have arrived. */
function sent(world: ScriptedWorld): number[] {
  return ['b', 'c'].map((nodeId) => {
    world.arrive('a', nodeId);
    return world.node(nodeId).replica!.last;
  });
}

test('operations that arrive while followers store a message are sent to each follower when it has answered', () => {
  const world = withOneUnderWay();
  publish(world, 3);
  assert.deepEqual(sent(world), [0, 0]);
  world.store('b');
  world.arrive('b', 'a');
  world.node('a').flush();
  assert.deepEqual(sent(world), [3, 0]);
  world.store('c');
  world.arrive('c', 'a');
  world.node('a').flush();
  assert.deepEqual(sent(world), [3, 3]);
});

test('a message does not wait for the answer to a batch of settles', () => {
  const world = new ScriptedWorld(null);
  world.node('a').leader!.settle(true, []);
  world.node('a').flush();
  publish(world, 1);
  assert.deepEqual(sent(world), [1, 1]);
});

test('a large amount of data is sent before the answer', () => {
  const world = withOneUnderWay();
  publish(world, GATHERED_MAX);
  assert.deepEqual(sent(world), [0, 0]);
  publish(world, 1);
  assert.deepEqual(sent(world), [GATHERED_MAX + 1, GATHERED_MAX + 1]);
});

test('a follower that does not answer gets the rest a moment later', () => {
  const world = withOneUnderWay();
  publish(world, 1);
  world.node('a').advance();
  world.node('a').flush();
  assert.deepEqual(sent(world), [1, 1]);
});
