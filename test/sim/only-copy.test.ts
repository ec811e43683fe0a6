/** The consumers of a queue whose only copy is on a node that ends and returns (replication rule 59). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Commit, type CommitResult } from '../../node/amqp091/publishing/commit.ts';
import { TOLD } from './support/metadata-world.ts';
import { Backlog, type Reader, SINGLE } from './support/sim-backlog.ts';

async function fromBeforeTheCluster(count: number): Promise<Backlog> {
  const life = await Backlog.beginAlone(SINGLE, count);
  for (const node of life.nodes.slice(1)) life.world.start(node, life.nodes.slice(0, 1), TOLD);
  await life.start();
  await life.world.live(1000);
  assert.equal(life.world.definitionOf(SINGLE.name)!.replication, null);
  return life;
}

for (const [what, begin] of [
  ['a queue with one copy', (count: number) => Backlog.begin(SINGLE, count)],
  ['a queue from before the cluster', fromBeforeTheCluster],
] as const) {
  test(`a consumer of ${what} waits for its node, and keeps its messages`, async () => {
    const life = await begin(6);
    const { world, leader } = life;
    const reader = life.reader(life.others[0]!).consume(2);
    await life.until(() => reader.deliveries.length === 2);
    leader.kill();
    await world.live(5000);
    await life.start();
    await world.live(2000);
    assert.deepEqual([reader.cancelled, reader.bodies], [[], ['0', '1']]);
    for (const count of [4, 6]) {
      reader.settleAll();
      await life.until(() => reader.deliveries.length >= count);
    }
    assert.deepEqual(reader.bodies, ['0', '1', '2', '3', '4', '5']);
  });
}

test('a waiting consumer is cancelled when the queue is deleted', async () => {
  const life = await Backlog.begin(SINGLE, 1);
  const reader = await life.read(life.others[0]!, 1);
  life.leader.kill();
  await life.world.live(3000);
  reader.queue.remove({ ifEmpty: false, ifUnused: false }, { onQueueReply() {} }, 0);
  await life.until(() => reader.cancelled.length > 0);
  assert.deepEqual(reader.cancelled, ['queue-deleted']);
});

/** Kills the node of the queue, and then commits the acknowledgement of two of its four messages. */
async function commitWithoutNode(): Promise<{ life: Backlog; reader: Reader; results: CommitResult[] }> {
  const life = await Backlog.begin(SINGLE, 4);
  const node = life.others[0]!;
  const reader = life.reader(node).consume(2);
  await life.until(() => reader.deliveries.length === 2);
  life.leader.kill();
  await life.world.live(3000);
  const { session, timers } = life.connect(node);
  const commit = new Commit(session, timers);
  const results: CommitResult[] = [];
  void commit.result.then((result) => results.push(result));
  reader.settleAll();
  commit.waitForBarrier(reader.queue);
  commit.seal();
  return { life, reader, results };
}

test('a commit of acknowledgements waits for the node of their queue', async () => {
  const { life, reader, results } = await commitWithoutNode();
  await life.world.live(5000);
  assert.deepEqual(results, []);
  await life.start();
  await life.until(() => results.length > 0 && reader.deliveries.length === 4);
  assert.deepEqual([results, reader.bodies], [['committed'], ['0', '1', '2', '3']]);
});

test('a commit of acknowledgements fails after 70 s without the node', async () => {
  const { life, results } = await commitWithoutNode();
  await life.world.live(69_000);
  assert.deepEqual(results, []);
  await life.world.live(3000);
  assert.deepEqual(results, ['partial']);
});
