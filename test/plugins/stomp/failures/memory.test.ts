/** Subscriptions and transactions are limited by their number, so a client must not be able to make each one large. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { RawStompClient } from '../../../support/stomp/client.ts';
import { startStompNode } from '../../../support/stomp/node.ts';

const COUNT = 500;
const LONG = 'x'.repeat(60_000);

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

test('long headers', async (t) => {
  const { port } = await startStompNode(t);

  await t.test('do not stay in memory with the id of a subscription', async () => {
    const client = await RawStompClient.connect(port);
    const before = heapBytes();
    for (let i = 0; i < COUNT; i++) {
      await client.request('SUBSCRIBE', { id: `subscription-number-${i}`, destination: '/queue/q', padding: LONG });
    }
    const addedBytes = heapBytes() - before;
    assert.ok(addedBytes < (COUNT * LONG.length) / 3, `${COUNT} subscriptions take ${addedBytes} bytes`);
  });

  for (const [command, name, value] of [
    ['SEND', 'reply-to', `/temp-queue/${LONG}`],
    ['BEGIN', 'transaction', LONG],
  ] as const) {
    await t.test(`are refused as ${name} of ${command}`, async () => {
      const client = await RawStompClient.connect(port);
      client.send(command, { destination: '/queue/q', [name]: value });
      client.send('NOTHING');
      assert.match(await client.error(), new RegExp(`^Invalid header: header ${name} .* at most 255 bytes$`));
    });
  }
});
