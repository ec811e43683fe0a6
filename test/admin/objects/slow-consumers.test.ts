/** Which consumers mark their connection as stuck or slow. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Message } from 'amqplib';
import { SLOW_MS } from '../../../node/admin/objects/queue-condition.ts';
import { slowConsumersOf } from '../../../node/admin/objects/slow-consumers.ts';
import type { Topology } from '../../../node/broker/topology/topology.ts';
import { fill, startWithChannel } from '../../plugins/management/messages/support.ts';
import { eventually } from '../../support/wait-for.ts';

const FULL = { isActive: true, unsettled: 100, oldestUnsettledMs: SLOW_MS, stalledMs: SLOW_MS };

/** Returns the conditions of one connection that has a consumer on each of the queues. */
async function conditions(...queues: readonly (readonly [ready: number, consumer: object])[]): Promise<string[]> {
  const destinations = queues.map(([ready, own], id) => {
    const consumers = () => [{ ...FULL, description: { connectionName: 'c' }, ...own }];
    const queue = { isLed: true, definition: { name: `q${id}` }, status: () => ({ ready }), consumers };
    return [id, { queue, isGone: false }] as const;
  });
  const found = await slowConsumersOf({ queuesById: new Map(destinations) } as unknown as Topology);
  return found.map(({ condition, queue }) => `${condition} ${queue}`);
}

for (const [what, ready, consumer, expected] of [
  ['has had a full prefetch for a minute while messages wait', 1, {}, ['stuck q0']],
  ['does not read its socket', 1, { oldestUnsettledMs: null }, ['stuck q0']],
  ['holds an old message while none waits', 0, {}, ['slow q0']],
  ['holds an old message and can take more', 1, { stalledMs: null }, ['slow q0']],
  ['works through a large prefetch', 1, { stalledMs: 10 }, []],
  ['works through the rest of a large prefetch', 0, { stalledMs: null, unsettled: 1, progressMs: 1000 }, []],
  ['has acknowledged nothing for a minute', 0, { stalledMs: null, progressMs: SLOW_MS }, ['slow q0']],
  ['keeps taking messages, but has forgotten one', 1, { stalledMs: 10, oldestUnsettledMs: 100 * SLOW_MS }, ['slow q0']],
  ['holds only young messages', 1, { oldestUnsettledMs: SLOW_MS - 1, stalledMs: SLOW_MS - 1 }, []],
  ['waits behind the single active consumer', 1, { isActive: false, unsettled: 0, oldestUnsettledMs: null }, []],
] as const) {
  test(`the condition of a consumer that ${what}`, async () => {
    assert.deepEqual(await conditions([ready, consumer]), expected);
  });
}

test('a connection has the condition of its worst consumer', async () => {
  assert.deepEqual(await conditions([0, {}], [1, {}], [0, {}]), ['stuck q1']);
});

test('an acknowledgement is progress unless it overtakes an earlier delivery', async (context) => {
  const { channel, parts } = await startWithChannel(context);
  await channel.assertQueue('jobs');
  const jobs: Message[] = [];
  await channel.consume('jobs', (job) => job && jobs.push(job));
  const status = () => parts.broker.topology.vhosts.get('/')!.queues.get('jobs')!.queue.consumers()[0]!;
  const state = async () => [status().unsettled, status().progressMs !== null];
  await fill(channel, 'jobs', ['first', 'forgotten']);
  await eventually(true, async () => jobs.length === 2 && status().oldestUnsettledMs! > 5);
  assert.deepEqual(await state(), [2, false]);
  channel.ack(jobs[0]!);
  await eventually([1, true], state);
  await fill(channel, 'jobs', ['last']);
  await eventually(3, async () => jobs.length);
  channel.ack(jobs[2]!);
  await eventually([1, false], state);
});
