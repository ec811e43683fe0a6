/** What operators see of tasks and stored messages: lists, metrics, explanations, traces and transfers. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { explainTask } from '../../node/admin/explain/explain-task.ts';
import type { Finding } from '../../node/admin/explain/finding.ts';
import { TASK_RECENT_MS, type TaskStatus } from '../../node/admin/task-operations.ts';
import { controlOf } from '../cli/support/real-node.ts';
import { startHolding } from '../plugin-host/tasks/support.ts';
import { userWithTag } from '../plugins/management/administration/steps.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const config = {
  'management.tcp.port': 0,
  'management.tcp.ip': '127.0.0.1',
  'prometheus.tcp.port': 0,
  'prometheus.tcp.ip': '127.0.0.1',
};
const codesOf = (findings: readonly Finding[]) => findings.map(({ severity, code }) => `${severity} ${code}`);

async function start(context: TestContext) {
  const dataDir = temporaryFolder('task-views');
  const holding = await startHolding(context, { dataDir, admin: true, config });
  const { ports } = holding.node;
  const api = new ApiClient(ports.management!);
  return {
    ...holding,
    api,
    control: controlOf(ports.admin, join(dataDir, '.erlang.cookie')),
    explain: async (path: string, client = api) => codesOf((await client.ok('GET', `/api/explain/${path}`)).findings),
    /** Returns the series of tasks that are not 0. */
    scrape: async (path: string) =>
      (await new ApiClient(ports.prometheus!).request('GET', path)).text.match(/^warren_\w*task.* [1-9]\d*$/gm),
  };
}

test('every view has the tasks, and users see only those of their virtual hosts', async (t) => {
  const { declare, host, statusOf, control, api, explain, scrape } = await start(t);
  const task = await declare('x');
  task.count('seen', 2);
  task.gauge('waiting', async () => 7);
  task.gauge('broken', () => assert.fail());
  await api.ok('PUT', '/api/vhosts/other');
  host.task({ kind: 'relay', vhost: 'other', name: 'out', run: () => assert.fail('no relay') });
  await eventually('failed', async () => (await statusOf('out')).state);

  const { node } = await statusOf('x');
  const figures = { counters: { failures: 0, seen: 2 }, gauges: { waiting: 7 } };
  const row = { vhost: '/', name: 'x', kind: 'x-hold', state: 'running', node, last_error: null, last_error_at: null };
  assert.deepEqual(JSON.parse((await control('list_tasks --formatter json')).out), [{ ...row, ...figures }]);
  assert.match((await control('list_tasks --global -s')).out, /^\/\tx\t.*\nother\tout\trelay\tfailed\t.*\tno relay\t/);
  assert.deepEqual(await api.ok('GET', '/api/tasks/other?columns=name'), [{ name: 'out' }]);
  assert.deepEqual(await explain('cluster'), ['problem task-failed']);

  const user = await userWithTag(api, 'monitoring');
  assert.deepEqual(await user.ok('GET', '/api/tasks'), [{ ...row, ...figures }]);
  assert.deepEqual(await explain('cluster', user), []);
  for (const path of ['tasks/other', 'operations/list_tasks/%2F?global=true']) {
    assert.equal((await user.request('GET', `/api/${path}`)).status, 401, path);
  }

  const labels = 'vhost="/",task="x",kind="x-hold"';
  assert.deepEqual(await scrape('/metrics'), ['warren_tasks{state="running"} 1', 'warren_tasks{state="failed"} 1']);
  assert.ok((await scrape('/metrics/per-object'))?.includes(`warren_task_value{${labels},gauge="waiting"} 7`));
  assert.deepEqual(await scrape('/metrics/detailed?family=task_metrics&vhost=%2F'), [
    `warren_detailed_task_state{${labels},state="running"} 1`,
    `warren_detailed_task_events_total{${labels},counter="seen"} 2`,
    `warren_detailed_task_value{${labels},gauge="waiting"} 7`,
  ]);
});

test('a task whose messages wait for an alarm is shown as blocked', async (t) => {
  const { declare, control, api, explain, scrape } = await start(t);
  const task = await declare('x');
  const states = () => api.ok('GET', '/api/tasks?columns=state');
  await control('set_vm_memory_high_watermark 0');
  const published = task.publish({ routingKey: '', body: 'a' });
  await eventually([{ state: 'blocked' }], states);
  assert.deepEqual(await scrape('/metrics'), ['warren_tasks{state="blocked"} 1']);
  assert.ok((await explain('exchange/%2F/x')).includes('problem task-blocked'));
  await control('set_vm_memory_high_watermark 0.9');
  assert.deepEqual([await published, await states()], ['confirmed', [{ state: 'running' }]]);
});

test('a stored message is explained with its task, and never as unroutable', async (t) => {
  const { declare, channel, send, explain, scrape } = await start(t);
  await declare('x', { base: 'direct' });
  await declare('copy', { base: 'direct', isCopy: true, bytesMax: 1 });
  await declare('unbound');
  await channel.deleteQueue('unbound');
  await channel.bindExchange('x', 'amq.fanout', '');
  await channel.assertQueue('dying', { deadLetterExchange: 'amq.fanout', deadLetterRoutingKey: 'k' });
  for (const body of ['a', 'b']) await send('copy', body, {}, 'k');
  const cases = {
    'route/%2F/amq.fanout?queue=x': ['note stored', 'note reaches-queue', 'note routed', 'note task'],
    'route/%2F/x?routing_key=k&queue=x': ['note stored', 'note may-reach-queue', 'note left-to-task', 'note task'],
    'route/%2F/unbound': ['warning only-stored', 'note stored', 'note task'],
    'route/%2F/x?routing_key=invalid': ['problem routing-fault'],
    'route/%2F/copy?routing_key=unbound': ['problem task-dropping', 'note stored', 'note only-stored', 'note task'],
    'queue/%2F/amq.warren.exchange.in.copy': ['problem task-dropping', 'note task', 'note routing'],
    cluster: ['problem task-dropping'],
  };
  for (const [path, codes] of Object.entries(cases)) assert.deepEqual(await explain(path), codes, path);
  assert.ok((await explain('queue/%2F/dying')).includes('note dead-lettering'));
  assert.ok((await scrape('/metrics'))?.includes('warren_dropping_tasks 1'));
});

test('a move does not give up a message for a mere copy, and a trace names the queue that stores it', async (t) => {
  const { declare, channel, send, control, countOf, get } = await start(t);
  const task = await declare('x');
  await declare('copy', { base: 'direct', isCopy: true });
  await send('', 'a', {}, 'x');
  await control('move_messages x --to-exchange copy');
  assert.equal(await countOf('x'), 1);
  await control('move_messages x --to-exchange x');
  assert.deepEqual([await countOf('x'), await task.queue('in').count()], [0, 1]);

  await control('trace_on');
  await channel.bindQueue('x', 'amq.rabbitmq.trace', 'publish.x');
  await send('x', 'b');
  assert.deepEqual((await get('x')).properties.headers?.routed_queues, ['amq.warren.exchange.in.x']);
});

test('an error is reported while the task is down, and for five minutes if it runs', () => {
  const task = { kind: 'k', vhost: '/', name: 'n', node: 'a', counters: {}, gauges: {}, isDropping: false };
  const cases: readonly (readonly [TaskStatus['state'], ageMs: number, code: string])[] = [
    ['running', TASK_RECENT_MS - 1, 'warning task-error'],
    ['running', TASK_RECENT_MS, 'note task'],
    ['failed', TASK_RECENT_MS, 'problem task-failed'],
    ['waiting', 0, 'warning task-waiting'],
    ['unassigned', 0, 'problem task-unassigned'],
  ];
  for (const [state, ageMs, code] of cases) {
    const findings = explainTask({ ...task, state, lastError: 'the cause', lastErrorAtMs: 1 }, 1 + ageMs);
    assert.deepEqual(codesOf(findings), [code]);
    assert.match(JSON.stringify(findings), /the cause/);
  }
});
