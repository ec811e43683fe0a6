/** Fuzzes the tokens with which HTTP consumers acknowledge messages. */
import assert from 'node:assert/strict';
import { nodeOfConsumer, parseToken, tokenText } from '../../../node/plugins/http-consume/tokens.ts';
import { REFUSED, type Target, words } from '../core/target.ts';

const CONSUMER_ID = `${'0f'.repeat(16)}.${'Ab-_9'.repeat(4)}xy`;

export const consumeTokens: Target = {
  name: 'consume-tokens',
  claim: 'an accepted token has exactly one spelling and contains the id of a consumer',
  casesInTests: 10_000,
  corpus: words(`${CONSUMER_ID}.0.1`, `${CONSUMER_ID}.999999999999999.4711`),
  dictionary: words('.', '0', '9', '-', '\n', 'e3'),
  bytesMax: 200,
  generate: null,
  growth: { factor: 1, constant: 0 },
  check: (input) => {
    const text = input.toString();
    const token = parseToken(text);
    if (token === null) return REFUSED;
    assert.equal(tokenText(token.consumerId, token.position, token.number), text);
    assert.equal(nodeOfConsumer(token.consumerId), token.nodeId);
    return text.length;
  },
};
