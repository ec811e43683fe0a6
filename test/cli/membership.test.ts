/**
 * The commands for a stopped node have the same output and exit codes as rabbitmqctl 3.10.8.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdminRefusal, APP_MUST_BE_STOPPED, APP_MUST_RUN } from '../../node/base/admin-refusal.ts';
import { createFakeOperations } from './support/fake-operations.ts';
import { run } from './support/run-line.ts';

const LINES: readonly (readonly [line: string, out: string, call: string])[] = [
  ['join_cluster rabbit@a', 'Clustering node rabbit@fake with rabbit@a\n', 'joinCluster rabbit@a disc'],
  ['join_cluster --disc rabbit@a', 'Clustering node rabbit@fake with rabbit@a\n', 'joinCluster rabbit@a disc'],
  [
    'join_cluster rabbit@a:25673 --ram',
    'Clustering node rabbit@fake with rabbit@a:25673\n',
    'joinCluster rabbit@a:25673 ram',
  ],
  [
    'join_cluster rabbit@known',
    'Clustering node rabbit@fake with rabbit@known\nThe node is already a member of this cluster\n',
    'joinCluster rabbit@known disc',
  ],
  ['change_cluster_node_type ram', 'Turning rabbit@fake into a ram node\n', 'changeType ram'],
  [
    'change_cluster_node_type disc',
    'Turning rabbit@fake into a disc node\nNode type is already disc\n',
    'changeType disc',
  ],
  ['reset', 'Resetting node rabbit@fake ...\n', 'reset'],
  ['force_reset', 'Forcefully resetting node rabbit@fake ...\n', 'forceReset'],
  ['-q force_boot', '', 'forceBoot'],
  ['start_app', 'Starting node rabbit@fake ...\n', 'startApp'],
  ['stop_app', 'Stopping rabbit application on node rabbit@fake ...\n', 'stopApp'],
  ['forget_cluster_node --offline rabbit@b', 'Removing node rabbit@b from the cluster\n', 'forgetOffline rabbit@b'],
];

test('each command is sent once to a stopped node', async () => {
  for (const [line, out, call] of LINES) {
    const operations = createFakeOperations('stopped');
    const result = await run(line.split(' '), { operations });
    assert.deepEqual([result.out, result.err, result.code, operations.calls], [out, '', 0, [call]], line);
  }
});

test('a command that needs a stopped broker is refused while it runs or starts', async () => {
  for (const state of ['running', 'starting'] as const) {
    for (const line of [
      'join_cluster rabbit@a',
      'change_cluster_node_type ram',
      'reset',
      'force_reset',
      'force_boot',
    ]) {
      const operations = createFakeOperations(state);
      const { out, err, code } = await run(line.split(' '), { operations });
      assert.deepEqual([out, code, operations.calls], ['', 64, []], line);
      assert.ok(err.startsWith(`Error: ${APP_MUST_BE_STOPPED}\nArguments given:\n\t${line}\n`), err);
    }
  }
});

test('a command that needs a running broker is refused while it is stopped or starting', async () => {
  for (const line of ['list_queues', 'status', 'cluster_status', 'add_user a b', 'await_online_nodes 1']) {
    const { out, err, code } = await run(line.split(' '), { operations: createFakeOperations('stopped') });
    assert.deepEqual([out, code], ['', 64], line);
    assert.ok(err.startsWith(`Error: ${APP_MUST_RUN}\n`), err);
  }
  const starting = await run(['list_queues'], { operations: createFakeOperations('starting') });
  assert.match(starting.err, /It is starting, and waits for other nodes/);
  assert.equal((await run(['ping'], { operations: createFakeOperations('stopped') })).code, 0);
});

test("wrong arguments are detected without contacting the node, and the node's refusals keep their texts", async () => {
  const cases: readonly (readonly [line: string, code: number, err: RegExp])[] = [
    ['join_cluster', 64, /not enough arguments/],
    ['join_cluster --disc --ram rabbit@a', 65, /The node type must be either disc or ram/],
    ['join_cluster rabbit@fake', 70, /^Error:\nError: cannot cluster node with itself: rabbit@fake\n$/],
    ['change_cluster_node_type foo', 65, /Bad argument: The node type must be either disc or ram\./],
    ['reset now', 64, /too many arguments/],
  ];
  for (const [line, code, err] of cases) {
    const result = await run(line.split(' '), { operations: createFakeOperations('stopped') });
    assert.equal(result.code, code, line);
    assert.match(result.err, err);
  }
  const operations = createFakeOperations('stopped');
  operations.nextRefusal = new AdminRefusal(
    'unavailable',
    "{:not_clustered, 'Non-clustered nodes can only be disc nodes.'}",
  );
  const { err, code } = await run(['change_cluster_node_type', 'ram'], { operations });
  assert.deepEqual([err, code], ["Error:\n{:not_clustered, 'Non-clustered nodes can only be disc nodes.'}\n", 69]);
});
