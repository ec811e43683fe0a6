/** Tests which operations are delayed before they go to disks and followers, and which are not (decision 0025). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DELAYED_MAX, whenToSend } from '../../../cluster/replication/when-to-send.ts';

/** The last batch ended here, with a message. */
const SENT = 9;

const QUIET = {
  messages: 0,
  settles: 0,
  isBatchDue: false,
  isWatermarkDue: false,
  hasSettlesToSend: false,
  isFollowerBehind: false,
  isServed: true,
};

type When = ReturnType<typeof whenToSend>;
const NEXT = 'with-next-write';

const TABLE: readonly [what: string, state: Partial<typeof QUIET>, classic: When, quorum: When, stream: When][] = [
  ['no change', {}, 'nothing', 'nothing', 'now'],
  ['a message', { messages: 1 }, 'soon', 'now', 'now'],
  ['a message and settles', { messages: 1, settles: 1, hasSettlesToSend: true }, 'soon', 'now', 'now'],
  ['a message whose publisher waits', { messages: 1, isBatchDue: true }, 'now', 'now', 'now'],
  ['almost a full batch of messages', { messages: DELAYED_MAX - 1 }, 'soon', 'now', 'now'],
  ['a full batch of messages', { messages: DELAYED_MAX }, 'now', 'now', 'now'],
  ['a settle in the log', { settles: 1 }, NEXT, NEXT, 'soon'],
  ['a settle in the queue', { hasSettlesToSend: true }, NEXT, NEXT, 'now'],
  ['a settle whose client waits', { settles: 1, isBatchDue: true }, 'now', 'now', 'now'],
  ['a full batch of settles', { settles: DELAYED_MAX }, 'now', 'now', 'now'],
  ['a new watermark', { isWatermarkDue: true }, NEXT, NEXT, 'now'],
  ['a follower that lacks the last batch', { isFollowerBehind: true }, 'now', 'now', 'now'],
  ['a settle and such a follower', { settles: 1, isFollowerBehind: true }, 'soon', 'soon', 'soon'],
  ['a settle during a hand-over', { settles: 1, isServed: false }, 'soon', 'soon', 'soon'],
  ['a new watermark during a hand-over', { isWatermarkDue: true, isServed: false }, 'now', 'now', 'now'],
];

for (const [what, changes, ...expected] of TABLE) {
  test(`with ${what}, the leaders of a classic queue, a quorum queue and a stream send: ${expected.join(', ')}`, () => {
    const state = { ...QUIET, ...changes };
    const log = {
      ...state,
      lastPublish: SENT + state.messages,
      nextPosition: SENT + state.messages + state.settles + 1,
      hasSentToAll: (position: number) => position <= (state.isFollowerBehind ? SENT - 1 : SENT),
    };
    const types = ['classic', 'quorum', 'stream'] as const;
    const answers = types.map((type) => whenToSend(log, SENT, type, state.isServed ? state : null));
    assert.deepEqual(answers, expected);
  });
}
