/**
 * Scripts that concentrate on one channel: several consumers, a worker with a backlog, and every method inside a
 * transaction. Their queues have no limits and no time to live, so that their outcomes do not depend on a clock.
 */
import type { Arbitrary } from 'fast-check';
import * as fc from 'fast-check';
import { FIRST, method, PUBLISHER, withOwnTags } from './flows.ts';
import { type Place, type Script, STARVED_AFTER, type Step } from './script.ts';
import { type Fields, messageStep, topologyStep } from './steps.ts';
import { rarely, weighted } from './values.ts';

const QUEUES = ['q1', 'q2', 'q3'];
const queue = fc.constantFrom('q1', ...QUEUES);

const onFirst = (name: string, fields: Arbitrary<Fields> = fc.constant({})): Arbitrary<Step> =>
  fields.map((given) => method(FIRST, name, given));

function publish(at: Place, routingKey: string, times: number): Step {
  const flags = { mandatory: true, immediate: false };
  return { kind: 'publish', at, exchange: '', routingKey, ...flags, properties: {}, bodyBytes: 3, times };
}

const publishAt = (at: Place): Arbitrary<Step> =>
  fc.tuple(queue, fc.constantFrom(1, 2, 5)).map(([name, times]) => publish(at, name, times));

const some = (step: Arbitrary<Step>, minLength: number, maxLength: number): Arbitrary<Step[]> =>
  fc.array(step, { minLength, maxLength, size: 'max' });

const sequence = (...parts: Arbitrary<Step | Step[]>[]): Arbitrary<Script> =>
  fc.tuple(...parts).map((steps) => withOwnTags(steps.flat()));

const declareQueues = fc.tuple(
  ...QUEUES.map((name) => onFirst('queue.declare', fc.record({ queue: fc.constant(name), durable: fc.boolean() }))),
);
const qos = onFirst('basic.qos', fc.record({ prefetchCount: fc.nat(3) }));
const consume = onFirst('basic.consume', fc.record({ queue, noAck: rarely(8) }));
const recover = fc
  .constantFrom('basic.recover', 'basic.recover-async')
  .map((name) => method(FIRST, name, { requeue: true }));

const settle: Arbitrary<Step> = fc.record({
  kind: fc.constant('settle' as const),
  at: fc.constant(FIRST),
  method: fc.constantFrom('basic.ack' as const, 'basic.nack' as const, 'basic.reject' as const),
  pick: fc.nat(5),
  multiple: rarely(4),
  requeue: fc.boolean(),
});

const consumerStep = weighted<Step>(
  [10, settle],
  [6, publishAt(PUBLISHER)],
  [2, consume],
  [2, onFirst('basic.get', fc.record({ queue, noAck: rarely(4) }))],
  [2, onFirst('basic.cancel', fc.record({ consumerTag: fc.constantFrom('c0', 'c1', 'c2', 'c3') }))],
  [2, recover],
  [1, qos],
);

export const consumers = sequence(declareQueues, qos, some(consume, 2, 4), some(consumerStep, 10, 25));

/**
 * A worker as Celery's: one consumer for each queue, usually under a global prefetch. The first queue has a backlog, of
 * which a second worker must get its share.
 */
export const worker = sequence(
  declareQueues,
  onFirst('basic.qos', fc.record({ prefetchCount: fc.constantFrom(1, 2, 4), global: rarely(5).map((is) => !is) })),
  fc
    .shuffledSubarray(QUEUES, { minLength: 3 })
    .map((names) => names.map((queue) => method(FIRST, 'basic.consume', { queue }))),
  fc.constant([publish(PUBLISHER, 'q1', STARVED_AFTER + 10), publish(PUBLISHER, 'q2', 2)]),
  some(publishAt(PUBLISHER), 0, 2),
  fc.constant<Step[]>([
    method(PUBLISHER, 'basic.qos', { prefetchCount: 2, global: true }),
    method(PUBLISHER, 'basic.consume', { queue: 'q1' }),
    { kind: 'work', at: FIRST },
  ]),
);

/** Any step, also an invalid one. If it closes the channel, the next one is transactional again. */
const anyStep = fc
  .oneof(messageStep, topologyStep)
  .map((step) => ['at' in step ? { ...step, at: FIRST } : step, method(FIRST, 'tx.select', {})]);

const transactionSteps = weighted<Step | Step[]>(
  [12, consumerStep],
  [3, publishAt(FIRST)],
  [3, onFirst('tx.commit')],
  [2, onFirst('tx.rollback')],
  [1, fc.tuple(onFirst('tx.rollback'), recover)],
  [4, anyStep],
);

export const transaction = sequence(
  declareQueues,
  qos,
  onFirst('tx.select'),
  some(consume, 1, 2),
  some(publishAt(PUBLISHER), 2, 3),
  fc.array(transactionSteps, { minLength: 8, maxLength: 20, size: 'max' }).map((steps) => steps.flat()),
);
