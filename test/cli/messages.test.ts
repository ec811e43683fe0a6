/** The commands for messages, against the operations of a real node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drainTexts, fill, numbers, startWithChannel } from '../plugins/management/messages/support.ts';
import { createFakeOperations } from './support/fake-operations.ts';
import { run } from './support/run-line.ts';

test('warrenctl peeks across pages, copies and deletes, and reports mistakes and failures', async (context) => {
  const { admin, channel } = await startWithChannel(context);
  for (const name of ['q', 'to']) await channel.assertQueue(name);
  await channel.assertQueue('full', { maxLength: 0, arguments: { 'x-overflow': 'reject-publish' } });
  await fill(channel, 'q', numbers(1200));
  const operations = { ...createFakeOperations(), messages: admin.messages, changes: admin.changes };
  const control = (line: string) => run(line.split(' '), { operations });
  const peeked = JSON.parse((await control('peek_messages q --offset 5 --count 1100 --formatter json')).out);
  assert.deepEqual(
    peeked.map(({ payload }: { payload: string }) => payload),
    numbers(1105).slice(5),
  );
  for (const [line, isOk, text] of [
    [`copy_messages q --to-queue to --ids ${peeked[0].id},${peeked[2].id}`, true, /finished\t2\t0\t2\t0/],
    ['delete_messages q --body 999 --dry-run', true, /finished\t1\t0\t0\t0/],
    ['delete_messages q --body 999', true, /finished\t1\t0\t0\t1/],
    ['delete_messages q --count 5000 --dry-run', true, /finished\t1199\t0\t0\t0\n.* --until \d+\.\d+\.1200\.1199\n/],
    ['delete_messages q --count 1 --until 0-0-0', false, /count again/],
    ['copy_messages q --to-queue to --count 1 --request-id r', true, /finished\t1\t0\t1\t0/],
    ['copy_messages q --to-queue to --count 1 --request-id r', true, /finished\t1\t0\t1\t0/],
    ['purge_queue q --max-messages 0', false, /at most 0 messages, found 1199/],
    ['purge_queue q --max-messages ', false, /argument validation.*expected a whole number/],
    ['delete_messages q --count 1 --until ', false, /expected the value of a dry run/],
    ['delete_queue q --max-messages 1198', false, /at most 1198 messages, found 1199/],
    ['delete_messages q', false, /purge the queue/],
    ['move_messages q --to-origin', true, /finished\t1199\t1199\t0\t0/],
    ['move_messages q --to-queue full', false, /queue 'full' is full/],
    ['move_messages q --to-queue to --to-origin', false, /expected one target/],
    ['move_messages q --to-queue to --count 0', false, /--count 0: expected an integer/],
    ['peek_messages none', false, /no queue 'none'/],
  ] as const) {
    const { code, out, err } = await control(line);
    assert.match(out + err, text);
    assert.equal(code === 0, isOk, line);
  }
  assert.deepEqual(await drainTexts(channel, 'to'), ['5', '7', '0']);
});
