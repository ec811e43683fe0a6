/** The batches of a node's clients on their way to the leader of a stream. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PublishOutcome } from '../../../node/broker/queue/queue.ts';
import { Appender, type AppenderOwner } from '../../../node/broker/stream/appender.ts';
import { TurnQueue } from '../../../proto/base/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';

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

for (const [what, isLed, epoch, isReused] of [
  ['the leader on this node has stored it', true, 1, true],
  ['it was sent over a link', false, 1, false],
  ['another leader has answered it', true, 2, false],
] as const) {
  test(`the memory of a full batch is ${isReused ? '' : 'not '}used again if ${what}`, () => {
    const memories: ArrayBufferLike[] = [];
    const publish = (message: Message): PublishOutcome => {
      memories.push(message.bodyParts().at(-1)!.buffer);
      return PublishOutcome.pending;
    };
    const definition = { epoch: 1 };
    const owner = { filterBytes: 16, definition, upstream: { isLed, definition, publish } } as unknown as AppenderOwner;
    const appender = new Appender(owner, new TurnQueue(() => {}));
    const bytes = Buffer.alloc(300_000);
    const append = (): void =>
      appender.append(
        { name: '', bytes, places: [0, 8, bytes.length], filterValues: null },
        { onPublished() {}, onFlow() {} },
        0,
      );
    append();
    append();
    definition.epoch = epoch;
    appender.onPublished(owner, 1, PublishOutcome.accepted);
    append();
    append();
    assert.deepEqual(
      memories.map((memory) => memories.indexOf(memory)),
      [0, 1, isReused ? 0 : 2, 3],
    );
  });
}
