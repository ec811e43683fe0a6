/** A migration that finds an unfinished return of a stream. A second node stands for the old broker. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { chunkMessages } from '../../../node/broker/stream/chunk-messages.ts';
import type { Stream } from '../../../node/broker/stream/stream.ts';
import type { Ending } from '../../../node/plugins/migration/ending.ts';
import { OWN_PREFIX } from '../../../node/plugins/migration/plan.ts';
import { longTest } from '../../support/case-count.ts';
import { startStreamNode } from '../stream/support.ts';

const REFUSAL = /'events' has messages on Warren from offset 2 that did not return.* delete it on Warren/;

async function nodeWith(context: TestContext, name: string, bodies: readonly string[]) {
  const node = await startStreamNode(context, { cluster_name: name });
  const model = await connect(node.amqpUrl);
  const channel = await model.createConfirmChannel();
  await channel.assertQueue('events', { arguments: { 'x-queue-type': 'stream' } });
  for (const body of bodies) channel.sendToQueue('events', Buffer.from(body));
  await channel.waitForConfirms();
  await model.close();
  const stream = () => node.parts.broker.topology.vhosts.get('/')!.queues.get('events')!.queue as Stream;
  return { ...node, stream };
}

/** The return was ended after it had stored that `a` has arrived. It may also have sent `b`. */
async function afterUnfinishedReturn(context: TestContext, onOld: readonly string[]) {
  const [old, warren] = [await nodeWith(context, 'old', onOld), await nodeWith(context, 'new', ['a', 'b', 'c'])];
  for (const side of ['here', 'there']) warren.stream().storeOffset(`${OWN_PREFIX}.${side}`, 1n);
  const started = await warren.control(`migrate start http://guest:guest@127.0.0.1:${old.node.ports.management}`);
  assert.equal(started.code, 0, started.err);
  return {
    warren,
    async finishUntil(isReached: (ending: Ending) => boolean, force = false): Promise<Ending> {
      for (;;) {
        const ending: Ending = await warren.api.ok('POST', '/api/operations/migration_step', { step: 'finish', force });
        if (ending.state !== 'running' || isReached(ending)) return ending;
      }
    },
    async bodies(): Promise<readonly string[]> {
      const chunks = await warren.stream().browse({ type: 'offset', offset: 0 }, 1e6);
      return chunks.flatMap((chunk) => Array.from(chunkMessages(chunk, '', 0), ({ message }) => `${message.body()}`));
    },
  };
}

test('a stream stays as it is if the old broker has only what has returned', async (context) => {
  const { finishUntil, bodies } = await afterUnfinishedReturn(context, ['a', 'b']);
  const { state, errors } = await finishUntil(() => false);
  assert.deepEqual([state, errors, await bodies()], ['ended', [], ['a', 'b', 'c']]);
});

test('a stream that has grown on both brokers is refused, and is copied after its deletion', async (context) => {
  const { warren, finishUntil, bodies } = await afterUnfinishedReturn(context, ['a', 'b', 'new']);
  const { state, errors } = await finishUntil((ending) => String(ending.errors).includes('events'));
  assert.equal(state, 'running');
  assert.match(String(errors), REFUSAL);
  await warren.api.ok('DELETE', '/api/queues/%2F/events?copy=true');
  assert.equal((await finishUntil(() => false)).state, 'ended');
  assert.deepEqual(await bodies(), ['a', 'b', 'new']);
});

test('the copy of a stream waits while the stream has no room on a disk', async (context) => {
  const { warren, finishUntil, bodies } = await afterUnfinishedReturn(context, ['a', 'b', 'new']);
  await warren.api.ok('DELETE', '/api/queues/%2F/events?copy=true');
  const meanwhile: Promise<readonly string[]>[] = [];
  context.mock.method(warren.parts.broker.peerAlarms, 'reasonFor', (_queue: unknown, kind: string) =>
    kind === 'mover' && meanwhile.length < 2 && meanwhile.push(bodies()) > 0 ? 'low on disk' : null,
  );
  assert.equal((await finishUntil(() => false)).state, 'ended');
  assert.deepEqual(
    [await Promise.all(meanwhile), await bodies()],
    [
      [[], []],
      ['a', 'b', 'new'],
    ],
  );
});

longTest('--force names a stream that it leaves behind', async (context) => {
  const { finishUntil } = await afterUnfinishedReturn(context, ['a', 'b', 'new']);
  assert.match(String((await finishUntil(() => false, true)).errors), REFUSAL);
});
