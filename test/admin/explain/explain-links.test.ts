/** The findings about shovels and federation links that are out of order, and about the queues that they consume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explainTask } from '../../../node/admin/explain/explain-task.ts';
import { addUser, fill, startWithChannel } from '../../plugins/management/messages/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { findingsOf, outline } from './support.ts';

const plugins = ['rabbitmq_shovel', 'rabbitmq_federation'];
/** A shovel with these keys fails, because its destination does not exist. */
const BROKEN = { 'src-uri': 'amqp://', 'dest-uri': 'amqp://', 'dest-queue': 'missing', 'dest-predeclared': true };

test('a link that is out of order is named with its reason, also by its source queue', async (context) => {
  const { api, channel, amqpUrl } = await startWithChannel(context, { plugins });
  const first = async (subject: string, as = api) => (await findingsOf(as, subject))[0]!;
  const says = (queue: string, text: RegExp) =>
    eventually(true, async () => text.test((await first(`queue/%2F/${encodeURIComponent(queue)}`)).sentence));
  const shovel = async (name: string, keys: object, vhost = '%2F'): Promise<void> => {
    await channel.assertQueue(name);
    await fill(channel, name, ['a', 'b']);
    await api.ok('PUT', `/api/parameters/shovel/${vhost}/${name}`, { value: { 'src-queue': name, ...keys } });
  };

  await context.test('a failed shovel comes after a queue that loses messages', async () => {
    await shovel('orders', BROKEN);
    await channel.assertQueue('small', { maxLength: 1 });
    await fill(channel, 'small', ['a', 'b']);
    await eventually(['full small', 'task-failed orders', 'no-consumers orders'], () => outline(api));
    const [, failed, source] = await findingsOf(api, 'cluster');
    assert.match(failed!.sentence, /^The shovel 'orders' has failed: .*no queue 'missing'/);
    for (const { sentence, evidence, advice } of [source!, await first('queue/%2F/orders')]) {
      assert.match(sentence, /It is the source of the shovel 'orders', which has failed\.$/);
      assert.deepEqual(evidence, [failed!.sentence]);
      assert.match(advice, /^Repair the shovel 'orders'/);
    }
    const [link] = await api.ok('GET', '/api/shovels');
    const [task] = await api.ok('GET', '/api/tasks');
    assert.deepEqual(
      [failed!.label, task.state, link.task_state, link.state],
      ['Failed', 'failed', 'failed', 'terminated'],
    );
  });

  await context.test('a source with a host may be in this cluster, unless the queue is the destination', async () => {
    await shovel('hosted', { ...BROKEN, 'src-uri': amqpUrl });
    await says('hosted', /A queue with this name at amqp:.* is the source of the shovel 'hosted', which has failed/);
    const refused = amqpUrl.replace(/\/\/(.*@)?/, '//nobody:wrong@');
    await shovel('inbound', { 'src-uri': refused, 'dest-uri': 'amqp://', 'dest-queue': 'inbound' });
    assert.match((await first('queue/%2F/inbound')).advice, /^Start the application/);
  });

  await context.test('a blocked shovel is named instead of the application', async () => {
    await channel.assertQueue('closed', { arguments: { 'x-max-length': 0, 'x-overflow': 'reject-publish' } });
    await shovel('held', { ...BROKEN, 'dest-queue': 'closed', 'src-prefetch-count': 1 });
    await says('held', /source of the shovel 'held', which is blocked/);
  });

  await context.test('the error of a shovel in another virtual host stays hidden', async () => {
    await api.ok('PUT', '/api/vhosts/other');
    await shovel('foreign', BROKEN, 'other');
    await says('foreign', /which has failed/);
    assert.doesNotMatch(JSON.stringify(await first('queue/%2F/foreign', await addUser(api, 'u', '.*', ''))), /missing/);
  });

  await context.test('the upstream queue of a federation link names the link', async () => {
    await channel.assertQueue('jobs');
    await fill(channel, 'jobs', ['a']);
    const uri = amqpUrl.replace(/\/\/(?:.*@)?([^/]*).*/, '//nobody:wrong@$1/%2F');
    await api.ok('PUT', '/api/queues/other/jobs', { durable: true });
    await api.ok('PUT', '/api/parameters/federation-upstream/other/up', { value: { uri } });
    await api.ok('PUT', '/api/policies/other/f', { pattern: '^jobs$', definition: { 'federation-upstream': 'up' } });
    await says('jobs', /source of the federation link 'queue jobs from up', which has failed/);
  });
});

test('a failed static shovel is shown to administrators only', async (context) => {
  const config = { 'plugins.rabbitmq_shovel.shovels': JSON.stringify({ fixed: { ...BROKEN, 'src-queue': 'q' } }) };
  const { api } = await startWithChannel(context, { plugins, config });
  await eventually(['task-failed fixed'], () => outline(api));
  assert.deepEqual(await outline(await addUser(api, 'watcher', '.*', '', 'monitoring')), []);
});

test('a long reason is cut in the sentence, and complete in the evidence', () => {
  const lastError = 'x'.repeat(201);
  const task = { kind: 'shovel', vhost: '/', name: 's', node: 'a', counters: {}, gauges: {}, isDropping: false };
  const [finding] = explainTask({ ...task, state: 'failed', lastError, lastErrorAtMs: 0 }, 0);
  assert.equal(finding?.sentence, `The shovel 's' has failed: ${'x'.repeat(200)}…`);
  assert.equal(finding?.evidence.at(-1), lastError);
});
