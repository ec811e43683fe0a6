/** Replies of another node, which may run a later release. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refusalError } from '../../../node/amqp091/reply-codes.ts';
import { decodeReply } from '../../../node/broker/calls/questions.ts';
import { MethodId } from '../../../proto/amqp091/methods.generated.ts';

test('a refusal of an unknown kind closes only the channel, and keeps its reason', () => {
  const cases = [
    ['not-found', 404],
    ['of-a-later-release', 406],
    ['constructor', 406],
    [null, 406],
  ] as const;
  for (const [kind, replyCode] of cases) {
    const reply = decodeReply(JSON.stringify({ type: 'refused', kind, reason: 'the reason' }), null);
    assert.ok(reply.type === 'refused');
    const error = refusalError(reply.refusal, MethodId.queueDelete);
    assert.deepEqual([error.scope, error.replyCode], ['channel', replyCode], String(kind));
    assert.match(error.message, /the reason$/);
  }
});
