/** A new leader must learn that a reader is the active member of a group before it gets a report of that reader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueueReplySink } from '../../../node/broker/queue/queue.ts';
import { LeaderCalls } from '../../../node/broker/stream/leader-calls.ts';
import type { StreamQuestion } from '../../../node/broker/stream/questions.ts';

test('a report follows the questions that wait for a new leader', () => {
  const asked: { readonly topic: string; readonly sink: QueueReplySink }[] = [];
  const ask = (_holder: number, { topic }: StreamQuestion, sink: QueueReplySink) => asked.push({ topic, sink });
  const upstream = { definition: { name: 's', vhost: '/' }, ask };
  const context = { clock: { monotonicMs: () => 0 }, deadlines: { set() {} } };
  const calls = new LeaderCalls({ upstream, sendAll() {} } as never, context as never);
  void calls.ask('turn', { group: 'g', partition: -1, sinceMs: 0, isActive: true }, 1);
  asked.pop()!.sink.onQueueReply(upstream as never, 0, { type: 'moved' });
  calls.tell(1, { offset: 5, delivered: 5, settled: 0, unsettled: 0 });
  assert.deepEqual(
    asked.map(({ topic }) => topic),
    ['turn', 'report'],
  );
});
