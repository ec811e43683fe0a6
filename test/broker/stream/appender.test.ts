/** The batches of a node's clients on their way to the leader of a stream. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PublishOutcome } from '../../../node/broker/queue/queue.ts';
import { Appender, type AppenderOwner } from '../../../node/broker/stream/appender.ts';
import { TurnQueue } from '../../../proto/base/turn-queue.ts';

test('no batch follows a failed one before its publisher knows, because later ids would hide the gap', () => {
  const turns: (() => void)[] = [];
  const answers = [PublishOutcome.unavailable, PublishOutcome.accepted, PublishOutcome.accepted];
  const owner = { filterBytes: 16, isDiskBusy: false, upstream: { publish: () => answers.shift() } };
  const appender = new Appender(owner as unknown as AppenderOwner, new TurnQueue((run) => turns.push(run)));
  const outcomes: PublishOutcome[] = [];
  const sink = {
    onPublished: (_: unknown, __: number, outcome: PublishOutcome) => outcomes.push(outcome),
    onFlow() {},
  };
  const append = () =>
    appender.append({ name: 'p', bytes: Buffer.alloc(12), places: [0, 8, 12], filterValues: null }, sink, 0);
  append();
  appender.sendAll();
  append();
  while (turns.length > 0) turns.shift()!();
  append();
  while (turns.length > 0) turns.shift()!();
  assert.deepEqual(outcomes, [PublishOutcome.unavailable, PublishOutcome.unavailable, PublishOutcome.accepted]);
});
