/**
 * Messages that the broker moves during a backup. The test stalls the backup in a long queue, so that one queue of a route
 * has been read and the other has not. It expects each message once in the file.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { clientOf, control } from '../../clustered/support/local-cluster.ts';
import { eventually } from '../../support/wait-for.ts';
import { backup, circle, countOf, fill, numbers, QUORUM, savedTexts, startNode } from './support.ts';

/** Makes a queue with 50 jobs too large to be read ahead of its turn. */
const JOB_BYTES = 6000;

const to = (queue: string, more = {}) => ({
  arguments: { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue, ...more },
});

test('messages that move during a backup', async (context) => {
  const node = await startNode(context);
  const newVhost = async (vhost: string) => {
    await control(node, 'add_vhost', vhost);
    await control(node, 'set_permissions', '-p', vhost, 'guest', '.*', '.*', '.*');
    return (await clientOf(context, node, vhost)).channel;
  };
  const addLong = async (channel: ConfirmChannel) => {
    await channel.assertQueue('long');
    await fill(channel, 'long', numbers(200), 100_000);
  };
  const isJob = (text: string) => text.startsWith('job');
  const jobs = (count: number) => numbers(count).map((number) => `job ${number}`);

  await context.test('jobs in a retry cycle are saved, while another queue outgrows the backup', async () => {
    const channel = await newVhost('cycle');
    await channel.assertQueue('work', to('wait'));
    await addLong(channel);
    await channel.assertQueue('wait', to('work', { 'x-message-ttl': 20 }));
    await fill(channel, 'work', jobs(300), JOB_BYTES);
    const cycle = await circle(channel, 'work');
    const file = await backup(
      node,
      () => Promise.all([fill(channel, 'long', numbers(100), 100_000), cycle.turn(900)]),
      '-p',
      'cycle',
    );
    await cycle.stop();
    const texts = savedTexts(file);
    // A dead letter that waits for its confirm when the backup begins is in both queues.
    assert.deepEqual(new Set(texts.filter(isJob)), new Set(jobs(300)));
    assert.equal(texts.filter((text) => !isJob(text)).length, 200, 'later messages are left out');
  });

  type Move = (channel: ConfirmChannel, vhost: string) => Promise<unknown>;
  const rejectAll: Move = async (channel) => {
    for (let left = 50; left > 0; left--) channel.reject((await channel.get('from')) || assert.fail(), false);
  };
  const move: Move = (_, vhost) => control(node, 'move_messages', '-p', vhost, 'from', '--to-queue', 'to');
  const shovel: Move = (_, vhost) => {
    const uri = `amqp:///${vhost}`;
    const value = { 'src-uri': uri, 'src-queue': 'from', 'dest-uri': uri, 'dest-queue': 'to' };
    return control(node, 'set_parameter', '-p', vhost, 'shovel', 'mover', JSON.stringify(value));
  };
  const safely = { ...QUORUM.arguments, 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' };
  for (const [vhost, options, act] of [
    ['rejected', to('to'), rejectAll],
    ['at-least-once', to('to', safely), rejectAll],
    ['overflowing', to('to'), (_, name) => control(node, 'set_policy', '-p', name, 'p', '^from$', '{"max-length":0}')],
    ['moved', { maxPriority: 3 }, move],
    ['moved-and-deleted', {}, (channel, name) => move(channel, name).then(() => channel.deleteQueue('from'))],
    ['shovelled', {}, shovel],
  ] as const satisfies readonly (readonly [string, object, Move])[]) {
    await context.test(`${vhost} messages are saved once, in their order`, async () => {
      const channel = await newVhost(vhost);
      await channel.assertQueue('to');
      await addLong(channel);
      await channel.assertQueue('from', options);
      await fill(channel, 'from', jobs(50), JOB_BYTES);
      const meanwhile = async () => {
        await act(channel, vhost);
        await eventually(50, () => countOf(channel, 'to'));
      };
      assert.deepEqual(savedTexts(await backup(node, meanwhile, '-p', vhost)).filter(isJob), jobs(50));
    });
  }

  await context.test(
    'a rejected job without a route is left out, because a restore would deliver it again',
    async () => {
      const channel = await newVhost('nowhere');
      await channel.assertQueue('from', to('missing'));
      await fill(channel, 'from', jobs(52));
      await rejectAll(channel, 'nowhere');
      await addLong(channel);
      const file = await backup(node, async () => {}, '-p', 'nowhere');
      assert.deepEqual(savedTexts(file).filter(isJob), jobs(52).slice(50));
    },
  );

  await context.test('messages that return to the tail without end are saved once', async () => {
    const channel = await newVhost('tail');
    await addLong(channel);
    await channel.assertQueue('work', QUORUM);
    await fill(channel, 'work', jobs(50));
    const cycle = await circle(channel, 'work', true);
    const file = await backup(node, () => cycle.turn(200), '-p', 'tail');
    await cycle.stop();
    assert.deepEqual(savedTexts(file).filter(isJob).sort(), jobs(50).sort());
  });

  await context.test('messages that a delayed exchange releases are saved once', async () => {
    const channel = await newVhost('delayed');
    await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
    await channel.assertQueue('to');
    await channel.bindQueue('to', 'later', '');
    await addLong(channel);
    for (const job of jobs(50)) channel.publish('later', '', Buffer.from(job), { headers: { 'x-delay': 1500 } });
    await channel.waitForConfirms();
    const file = await backup(node, () => eventually(50, () => countOf(channel, 'to')), '-p', 'delayed');
    assert.deepEqual(savedTexts(file).filter(isJob).sort(), jobs(50).sort());
  });
});
