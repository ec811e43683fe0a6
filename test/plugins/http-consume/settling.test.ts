/** Acknowledgements for another node that gives no usable answer, as a node of another release does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Report } from '../../../node/admin/peers/peer-questions.ts';
import { Settling } from '../../../node/plugins/http-consume/settling.ts';
import { newConsumerId, tokenText } from '../../../node/plugins/http-consume/tokens.ts';
import { FakeTimers } from '../../amqp091/support/fakes.ts';

const OWNER = { user: 'ann', vhost: '/', queue: 'q' };
const tokens = [tokenText(newConsumerId('peer'), 0, 1)];

function settlingWith(peer: { readonly isUp: boolean } | null, answer: Report | null): Settling {
  const view = { get: () => peer } as unknown as MetadataView; // only `isUp` is read
  const questions = { ask: async () => answer, serveAbout: () => {} };
  return new Settling({ nodeId: 'self', view, questions, timers: new FakeTimers() }, new Map());
}

test('without an answer, tokens are unconfirmed while their node is considered alive, and gone otherwise', async () => {
  const cases = [
    [{ isUp: true }, null, { gone: [], unconfirmed: tokens }],
    [{ isUp: true }, { other: 'format' }, { gone: [], unconfirmed: tokens }],
    [{ isUp: false }, null, { gone: tokens, unconfirmed: [] }],
    [null, null, { gone: tokens, unconfirmed: [] }],
  ] as const;
  for (const [peer, answer, expected] of cases) {
    assert.deepEqual(await settlingWith(peer, answer).settle(OWNER, tokens, 'accept'), expected);
  }
});

test('a question of a later release or a malformed one is answered with null', async () => {
  const settling = settlingWith(null, null);
  const valid = { ...OWNER, action: 'settle', tokens, outcome: 'accept' };
  assert.deepEqual(await settling.answer(valid), { gone: tokens, unconfirmed: [] });
  for (const change of [{ action: 'extend' }, { outcome: 'toString' }, { tokens: [1] }, { user: null }]) {
    assert.equal(await settling.answer({ ...valid, ...change }), null);
  }
});
