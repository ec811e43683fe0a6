/** A backup of many queues whose leader is another node: what it saves, and how many questions that takes. */
import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import { connect } from 'amqplib';
import { PeerQuestions, type Report } from '../../../node/admin/peers/peer-questions.ts';
import { LocalQueue } from '../../../node/broker/queue/local-queue.ts';
import type { StartedNode } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { startEmbeddedCluster } from '../../support/broker/embedded-cluster.ts';
import { fill, numbers, savedTexts } from './support.ts';

const SMALL = numbers(40).map((number) => `small-${number}`);
const TEXTS = [...SMALL.flatMap((name) => [`${name} a`, `${name} b`]), 'large', 'high', 'low'];

const operables: Operable[] = [];
let nodes: StartedNode[];

before(async () => {
  nodes = await startEmbeddedCluster(2, { testing: { onOperable: (operable) => operables.push(operable) } });
  const connection = await connect({ port: nodes[0]!.ports.amqp, hostname: '127.0.0.1' });
  const channel = await connection.createConfirmChannel();
  for (const name of [...SMALL, 'large']) await channel.assertQueue(name);
  await channel.assertQueue('lanes', { maxPriority: 1 });
  channel.sendToQueue('lanes', Buffer.from('high'), { persistent: true, priority: 1 });
  await Promise.all([
    ...SMALL.map((name) => fill(channel, name, [`${name} a`, `${name} b`])),
    fill(channel, 'large', ['large'], 300_000),
    fill(channel, 'lanes', ['low']),
  ]);
  await connection.close();
});
after(() => Promise.all(nodes.map((node) => node.stop())));

/** Returns the saved messages, and the number of questions for slices. A backup that may lack messages throws. */
async function backUp(t: TestContext, isAnswered: (question: Report) => boolean = () => true) {
  const { ask } = PeerQuestions.prototype;
  const { mock } = t.mock.method(
    PeerQuestions.prototype,
    'ask',
    function (this: PeerQuestions, id: string, question: Report) {
      return isAnswered(question) ? ask.call(this, id, question) : Promise.resolve(null);
    },
  );
  const { admin } = operables.find(
    ({ parts }) => parts.metadata.view.get('nodes', parts.nodeId)?.name === 'n1@localhost',
  )!;
  const parts = await Array.fromAsync((await admin.backups()).backup(null, admin.objects.survey()));
  const questions = mock.calls.map(({ arguments: [, question] }) => question!);
  return {
    texts: savedTexts(Buffer.concat(parts.filter((part) => typeof part !== 'string'))),
    questionCount: questions.filter((question) => 'small' in question || 'queueId' in question).length,
  };
}

test('one question fetches all small queues of a node; a large queue and a second lane need their own', async (t) => {
  assert.deepEqual(await backUp(t), { texts: TEXTS, questionCount: 3 });
});

test('a node that does not know that question is asked for each queue', async (t) => {
  const result = await backUp(t, (question) => !('small' in question));
  assert.deepEqual(result, { texts: TEXTS, questionCount: 1 + SMALL.length + 3 });
});

test('a queue that answers late is asked again, and the backup is complete in one round', async (t) => {
  const { barrier } = LocalQueue.prototype;
  const late: (() => void)[] = [];
  let isHolding = true;
  t.mock.method(LocalQueue.prototype, 'barrier', function (this: LocalQueue, ...args: Parameters<typeof barrier>) {
    if (isHolding && this.definition.name === SMALL[7]) late.push(() => barrier.apply(this, args));
    else barrier.apply(this, args);
  });
  const result = await backUp(t, (question) => {
    isHolding &&= !('queueId' in question);
    if (!isHolding) for (const run of late.splice(0)) run();
    return true;
  });
  assert.deepEqual(result, { texts: TEXTS, questionCount: 4 });
});
