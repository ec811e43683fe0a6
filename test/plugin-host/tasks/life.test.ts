/** The runs of a task on one node: failures, restarts, limits and requests. test/sim/tasks.test.ts has several nodes. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ExchangeTask, TaskPlan } from '../../../node/plugin-api/index.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { eventually, waitFor } from '../../support/wait-for.ts';
import { held, startHolding } from './support.ts';

test('a fault in any callback ends only that run, and is listed', async (t) => {
  const { declare, taskOf, send, statusOf } = await startHolding(t);
  const fault = () => assert.fail('line 1\nline 2');
  const faults: Record<string, (task: ExchangeTask) => unknown> = {
    timer: (task) => task.after(0, fault),
    rejection: (task) => task.after(0, async () => fault()),
    delivery: (task) => task.queue('in').consume({ prefetch: 1, bytesMax: 1 }, fault),
  };
  const check = async ([name, cause]: [string, (task: ExchangeTask) => unknown]) => {
    const task = await declare(name);
    await send(name, 'a');
    task.count('seen', 2);
    cause(task);
    await waitFor(() => task.signal.aborted);
    await held(await taskOf(name), 1);
    const { state, lastError, counters } = await statusOf(name);
    assert.deepEqual([state, lastError, counters], ['running', 'line 1 line 2', { failures: 1, seen: 2 }]);
  };
  await Promise.all(Object.entries(faults).map(check));
});

test('a run that is over has no effect', async (t) => {
  const { declare, taskOf, send, countOf } = await startHolding(t);
  const task = await declare('x');
  await send('x', 'a');
  const [message] = await held(task, 1);
  const effects: unknown[] = [];
  task.after(0, () => void effects.push('timer'));
  task.fail('over');
  message!.settle();
  const calls = [task.publish(message!), task.queue('in').add(message!), task.queue('in').purge(), task.whenOwner()];
  for (const call of calls) void call.finally(() => effects.push(call));
  assert.deepEqual([await (await taskOf('x')).queue('in').count(), await countOf('x'), effects], [1, 0, []]);
});

test('a task that cannot start is listed with the reason, and starts when it can', async (t) => {
  const { host, channel, send, statusOf } = await startHolding(t);
  const bodies: string[] = [];
  const run: TaskPlan['run'] = (task) => task.consume('q', { prefetch: 1 }, ({ body }) => void bodies.push(`${body}`));
  const plan = { kind: 'reader', vhost: '/', name: 'q', run };
  host.task(plan);
  assert.throws(() => host.task(plan), /exists already/);
  assert.throws(() => host.task({ ...plan, kind: 'x-hold' }), /expected a lower-case word/);
  await eventually('failed', async () => (await statusOf('q')).state);
  assert.equal((await statusOf('q')).lastError, "no queue 'q' in vhost '/'");
  await channel.assertQueue('q');
  await send('', 'a', {}, 'q');
  await eventually(['a'], () => bodies);
  await channel.deleteQueue('q');
  await eventually('failed', async () => (await statusOf('q')).state);
});

test('new messages wait during an alarm, up to a limit', async (t) => {
  const { declare, alarms, countOf, statusOf } = await startHolding(t);
  const task = await declare('x');
  alarms.set('disk', true);
  const outcome = task.publish({ routingKey: '', body: 'a' });
  assert.equal(await countOf('x'), 0);
  alarms.set('disk', false);
  assert.equal(await outcome, 'confirmed');
  alarms.set('disk', true);
  for (let i = 0; i <= 100_000; i++) void task.publish({ routingKey: '', body: '' });
  assert.match(String((await statusOf('x')).lastError), /^more than 100000 messages/);
});

test('a request gets the answer or the refusal of its task, and a faulty gauge is left out', async (t) => {
  const { declare, host, statusOf } = await startHolding(t);
  const task = await declare('x');
  task.onRequest((request) => (request === 'ping' ? 'pong' : assert.fail('expected ping')));
  task.gauge('good', async () => 3);
  task.gauge('faulty', () => assert.fail());
  assert.throws(() => task.count('a"b'), /lower-case words/);
  await assert.rejects(host.askTask(task, 1), { message: 'expected ping' });
  assert.equal(await host.askTask(task, 'ping'), 'pong');
  await assert.rejects(host.askTask({ kind: 'x-hold', vhost: '/', name: 'y' }, 1), /no task x-hold 'y' in vhost '\/'/);
  assert.deepEqual((await statusOf('x')).gauges, { good: 3 });
});

test('the example of the manual passes on messages in order, at its pace', async (t) => {
  const [, code] = /```js\n(.*?)```/s.exec(
    readFileSync(join(repositoryRoot, 'docs/plugins/writing-a-task.md'), 'utf8'),
  )!;
  const { host, channel, send, countOf, get } = await startHolding(t);
  (await import(`data:text/javascript,${encodeURIComponent(code!)}`)).default.start(host);
  await channel.assertExchange('x', 'x-paced');
  await channel.assertQueue('q');
  await channel.bindQueue('q', 'x', '');
  const sinceMs = performance.now();
  await Promise.all([send('x', 'a'), send('x', 'b')]);
  await eventually(2, () => countOf('q'));
  assert.ok(performance.now() - sinceMs >= 99);
  assert.deepEqual([`${(await get('q')).content}`, `${(await get('q')).content}`], ['a', 'b']);
});
