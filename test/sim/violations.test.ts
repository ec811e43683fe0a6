/** What happens in production to a queue that has violated a `queueInvariant`. The tests report one in its name. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { QueueClient } from '../../node/broker/proxy/queue-client.ts';
import { LocalQueue } from '../../node/broker/queue/local-queue.ts';
import { VIOLATION_INTERVAL_MS } from '../../node/broker/sessions/queue-violations.ts';
import { Backlog, MIRRORED, QUORUM, SINGLE } from './support/sim-backlog.ts';

function violate(life: Backlog): void {
  const { queue } = life.reader(life.leader);
  const led = queue instanceof QueueClient ? queue.led : queue;
  assert.ok(led instanceof LocalQueue);
  led.onViolation('the books balance');
}

/** Returns the number of violations in the metric, and their lines in the log. */
function reports({ world, leader }: Backlog): [count: number, lines: string[]] {
  const lines = world.texts.filter((text) => text.includes('invariant')).map((text) => text.replace(/^.*?: /, ''));
  return [world.brokerOf(leader)!.broker!.meters.violationCount, lines];
}

const LINE =
  "queue 'jobs' in vhost '/': invariant violated: the books balance. This is a bug in Warren; please report it.";

for (const [kind, plan, deliveryMode] of [
  ['a quorum queue', QUORUM, 2],
  ['a mirrored queue', MIRRORED, 2],
  ['a single replica with transient messages', SINGLE, 1],
] as const) {
  test(`${kind} is reopened, and its consumer gets each message once`, async () => {
    const life = await Backlog.begin(plan, 0);
    const { world, leader } = life;
    const { epoch } = world.definitionOf('jobs')!;
    const reader = life.reader(life.others[0]!).consume(2);
    life.publish(4, leader, 0, deliveryMode);
    await life.until(() => reader.deliveries.length === 2);
    violate(life);
    life.publish(1, leader, 0, deliveryMode);
    await life.until(() => world.definitionOf('jobs')!.epoch === epoch + 1);
    for (let i = 0; i < 4; i++) {
      reader.settleAll();
      await world.live(500);
    }
    assert.equal(reader.deliveries.map(({ body }) => body).join(''), '01234');
    assert.deepEqual([life.leader === leader, reports(life)], [true, [1, [`${LINE} The queue is reopened`]]]);
  });
}

test('a violation that repeats is counted each time, and reopens the queue once in a minute', async () => {
  const life = await Backlog.begin(SINGLE, 0, 2);
  const { epoch } = life.world.definitionOf('jobs')!;
  for (const pauseMs of [1000, VIOLATION_INTERVAL_MS, 1000]) {
    violate(life);
    await life.world.live(pauseMs);
  }
  const [count, lines] = reports(life);
  assert.deepEqual([count, lines.length, life.world.definitionOf('jobs')!.epoch], [3, 2, epoch + 2]);
});

test('a queue without a roster goes on with its messages, and is logged once', async () => {
  const life = await Backlog.beginAlone(SINGLE, 3);
  violate(life);
  await life.world.live(VIOLATION_INTERVAL_MS + 1000);
  violate(life);
  await life.read(life.leader, 3);
  assert.deepEqual(reports(life), [2, [`${LINE} The queue goes on until the node restarts`]]);
});
