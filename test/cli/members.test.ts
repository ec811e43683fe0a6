/**
 * The commands for members of quorum queues have the same output and exit codes as rabbitmq-queues 3.10.8.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminRefusal } from '../../node/base/admin-refusal.ts';
import { createFakeOperations } from './support/fake-operations.ts';
import { run } from './support/run-line.ts';

test('each command prints its banner and calls the node', async () => {
  const table = 'vhost\tname\tsize\tresult\n';
  const cases: readonly (readonly [line: string, call: string, out: string])[] = [
    ['add_member -p v q rabbit@b', 'addMember v q rabbit@b', 'Adding a replica for queue q on node rabbit@b...\n'],
    ['delete_member q rabbit@b', 'deleteMember / q rabbit@b', 'Removing a replica of queue q on node rabbit@b...\n'],
    [
      'grow rabbit@b even --vhost-pattern ^v --queue-pattern q',
      'grow rabbit@b even ^v q',
      `Growing even quorum queues on rabbit@b...\n${table}/\tq3\t3\tok\n`,
    ],
    ['grow rabbit@b all --errors-only', 'grow rabbit@b all  ', 'Growing all quorum queues on rabbit@b...\n\n'],
    [
      'shrink rabbit@b --errors-only',
      'shrink rabbit@b',
      `Shrinking quorum queues on rabbit@b...\n${table}/\tq1\t1\terror: the last node cannot be removed\n`,
    ],
  ];
  for (const [line, call, expected] of cases) {
    const operations = createFakeOperations();
    const { out, code } = await run(line.split(' '), { operations });
    assert.deepEqual([out, code, operations.calls], [expected, 0, [call]], line);
  }
});

test('quorum_status lists the members, including those that are down', async () => {
  const { out } = await run(['quorum_status', 'q', '--formatter', 'json']);
  const names = ['Node Name', 'Raft State', 'Log Index', 'Commit Index', 'Snapshot Index', 'Term', 'Machine Version'];
  const row = (...cells: readonly (string | number)[]) => Object.fromEntries(names.map((name, i) => [name, cells[i]]));
  assert.deepEqual(JSON.parse(out), [
    row('rabbit@a', 'leader', 4, 3, 'undefined', 2, 'undefined'),
    row('rabbit@b', 'nodedown', '', '', '', '', ''),
  ]);
  const shown = await run(['quorum_status', 'q']);
  assert.match(shown.out, /^Status of quorum queue q on node rabbit@fake \.\.\.\n┌─+┬.*\n│ Node Name │ Raft State │/);
});

test('errors have the exit codes of rabbitmq-queues', async () => {
  const operations = createFakeOperations();
  operations.nextRefusal = new AdminRefusal('unavailable', 'last_node');
  const refused = await run(['delete_member', 'q', 'rabbit@a'], { operations });
  assert.deepEqual([refused.err, refused.code], ['Error:\nlast_node\n', 69]);
  const mistaken = await run(['grow', 'rabbit@b', 'some']);
  assert.match(mistaken.err, /^Error \(argument validation\): "strategy 'some' is not recognised\."\nArguments given:/);
  assert.equal(mistaken.code, 64);
  assert.equal((await run(['add_member', 'q'])).code, 64);
});
