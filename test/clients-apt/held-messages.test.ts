/** A real Celery worker restarts or crashes while it holds tasks that it has not run. */
import assert from 'node:assert/strict';
import { after, type TestContext, test } from 'node:test';
import { clientOf, control, LocalCluster, PATIENT_CLUSTER } from '../clustered/support/local-cluster.ts';
import { eventually } from '../support/wait-for.ts';
import { python } from './program.ts';

const [RESTARTS, LIMIT] = [12, 2];
const [leader, other] = await new LocalCluster({ after }).start(...PATIENT_CLUSTER);

/** Sends jobs through one node, and returns a function that starts a worker on another one. */
async function setUp(t: TestContext, queue: string, keys: object, jobs: readonly string[]) {
  const dead = `${queue}.dead`;
  const policy = { ...keys, 'delivery-limit': LIMIT, 'dead-letter-exchange': '', 'dead-letter-routing-key': dead };
  await control(leader!, 'set_policy', queue, `^${queue}$`, JSON.stringify(policy));
  const { channel } = await clientOf(t, leader!);
  await channel.assertQueue(dead);
  await python(t, 'celery_held.py', [String(leader!.ports.amqp), queue, ...jobs]).finish();
  return {
    start: () => python(t, 'celery_held.py', [String(other!.ports.amqp), queue, 'work']),
    counts: () => Promise.all([queue, dead].map(async (name) => (await channel.checkQueue(name)).messageCount)),
  };
}

test('tasks with a countdown survive warm shutdowns, and are not delayed by them', async (t) => {
  const keys = { 'delayed-retry-type': 'all', 'delayed-retry-min': 3_600_000 };
  const { start, counts } = await setUp(t, 'countdown', keys, Array(20).fill('tomorrow'));
  for (let i = 0; i < RESTARTS; i++) {
    const worker = start();
    assert.deepEqual(await worker.nextLines(20), Array(20).fill('held'));
    worker.signal('SIGTERM');
    await worker.finish();
    await eventually([20, 0], counts);
  }
});

test('a task that kills its worker is the only one that reaches the limit', async (t) => {
  const healthy = Array.from({ length: 19 }, (_, i) => `customer-${i}`);
  const jobs = ['tomorrow', 'poison', ...healthy];
  const { start, counts } = await setUp(t, 'crash', { 'message-group-by': 'header:customer' }, jobs);
  const done = new Set<string>();
  for (let crashes = 0; done.size < healthy.length; crashes++) {
    assert.ok(crashes <= LIMIT + 5, `${crashes} crashes`);
    const worker = start();
    for (let line = ''; line !== 'poison' && done.size < healthy.length;) {
      [line = ''] = await worker.nextLines(1);
      if (healthy.includes(line)) done.add(line);
    }
  }
  await eventually([0, 1], counts);
  await eventually(true, async () => /^crash\t1$/m.test(await control(leader!, 'list_queues', 'name', 'messages')));
});
