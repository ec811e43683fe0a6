/**
 * The commands for replicas have the same output and exit codes as rabbitmqctl and rabbitmq-queues 3.10.8.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminRefusal } from '../../node/base/admin-refusal.ts';
import { createFakeOperations } from './support/fake-operations.ts';
import { run } from './support/run-line.ts';

test('sync_queue ends when the replicas are in sync', async () => {
  const operations = createFakeOperations();
  const { out, code } = await run(['sync_queue', '-p', 'v', 'q'], { operations });
  assert.deepEqual([out, code], ["Synchronising queue 'q' in vhost 'v' ...\n", 0]);
  assert.deepEqual(operations.calls, ['synchronise v q', 'isSynchronising v q', 'isSynchronising v q']);
});

test('cancel_sync_queue reports if there was nothing to cancel', async () => {
  const banner = (name: string): string => `Stopping synchronising queue '${name}' in vhost '/' ...\n`;
  assert.equal((await run(['cancel_sync_queue', 'syncing'])).out, banner('syncing'));
  const { out, code } = await run(['cancel_sync_queue', 'q']);
  assert.deepEqual([out, code], [`${banner('q')}not_syncing\n`, 0]);
});

test('messages that a leader lacks are recovered or discarded by the node that has them', async () => {
  for (const word of ['recover', 'discard']) {
    const operations = createFakeOperations();
    const { out, code } = await run(['-q', `${word}_messages`, '-p', 'v', 'q'], { operations });
    assert.deepEqual([out, code, operations.calls], ['30 messages\n', 0, [`${word} v q`]]);
  }
});

test('sync_queue prints a one-word reason if the queue cannot be synchronised', async () => {
  const refusals = [
    new AdminRefusal('no-queue', 'not_found'),
    new AdminRefusal('unavailable', 'not_mirrored'),
    new AdminRefusal('unavailable', 'quorum_queue_not_supported'),
  ];
  for (const refusal of refusals) {
    const operations = createFakeOperations();
    operations.nextRefusal = refusal;
    const { err, code } = await run(['sync_queue', 'q'], { operations });
    assert.deepEqual([err, code], [`Error:\n${refusal.message}\n`, 69]);
  }
});

test('rebalance prints the number of leaders of each node', async () => {
  const operations = createFakeOperations();
  const line = ['rebalance', 'all', '--vhost-pattern', '^v', '--queue-pattern', 'q'];
  const { out } = await run(line, { operations });
  assert.equal(
    out,
    [
      'Re-balancing leaders of all queues...',
      '┌─────────────┬─────────────────────────┬─────────────────────────────────────┐',
      '│ Node name   │ Number of quorum queues │ Number of replicated classic queues │',
      '├─────────────┼─────────────────────────┼─────────────────────────────────────┤',
      '│ rabbit@fake │ 1                       │ 2                                   │',
      '└─────────────┴─────────────────────────┴─────────────────────────────────────┘',
      '',
    ].join('\n'),
  );
  assert.deepEqual(operations.calls, ['rebalance all ^v q']);
  const { err, code } = await run(['rebalance', 'streams']);
  assert.deepEqual(
    [err, code],
    ['Error:\ntype streams is not supported. Try one of all, classic, quorum, stream.\n', 69],
  );
});
