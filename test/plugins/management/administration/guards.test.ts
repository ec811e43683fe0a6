/** Changes that the API refuses or warns of, because they would not do what the operator means. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { startWithChannel } from '../messages/support.ts';
import { startApiNode } from '../support/api.ts';
import { ALL_PERMISSIONS, runSteps, userWithTag } from './steps.ts';

const SHOVEL = { 'src-uri': 'amqp://', 'src-queue': 'in', 'dest-uri': 'amqp:///%2F', 'dest-queue': 'dead' };
const plugins = ['rabbitmq_shovel'];

test('a save is refused if its object has changed or is gone', async (t) => {
  const { api } = await startApiNode(t, { plugins });
  await api.ok('PUT', '/api/users/al', { tags: '' });
  const policy = (length: number) => ({ pattern: 'x', definition: { 'max-length': length } });
  const topic = (read: string) => ({ write: '', read });
  for (const [path, first, second] of [
    ['users/bo', { tags: ['administrator'] }, { tags: [] }],
    ['vhosts/v', { tracing: true }, { tracing: false }],
    ['policies/%2F/p', policy(1), policy(2)],
    ['operator-policies/%2F/p', policy(1), policy(2)],
    ['permissions/%2F/al', ALL_PERMISSIONS, { ...ALL_PERMISSIONS, read: '' }],
    ['topic-permissions/%2F/al/amq.topic', topic('.*'), topic('')],
    ['user-limits/al/max-channels', { value: 9 }, { value: 1 }],
    ['vhost-limits/%2F/max-queues', { value: 99 }, { value: 10 }],
    ['parameters/shovel/%2F/s', { value: SHOVEL }, { value: { ...SHOVEL, 'src-queue': 'other' } }],
  ] as const) {
    await api.ok('PUT', `/api/${path}`, first);
    await runSteps(api, [
      [`PUT /${path}`, { ...second, expected: first }, 204],
      [`PUT /${path}`, { ...first, expected: first }, 412, /was changed meanwhile/],
      [`DELETE /${path}`, null, 204],
      [`PUT /${path}`, { ...first, expected: second }, 412, /meanwhile/],
    ]);
  }
});

test('a name or a tag that only looks right is refused, and the last administrator stays one', async (t) => {
  const { api } = await startApiNode(t);
  const demoted = (name: string) => ({ name, password: 'guest', tags: ['management'] });
  await runSteps(api, [
    ['PUT /users/al', { tags: 'Administrator' }, 400, /grants nothing: expected "administrator"/],
    ['PUT /users/al%20', { tags: '' }, 400, /white space/],
    ['PUT /users/guest', { password: 'guest', tags: 'management' }, 400, /last administrator/],
    ['DELETE /users/guest', null, 400, /last administrator/],
    ['POST /users/bulk-delete', { users: ['guest'] }, 400, /last administrator/],
    ['GET /preview/users/guest?delete=true', null, 400, /last administrator/],
    ['POST /definitions', { users: [demoted('guest')] }, 400, /last administrator/],
    ['PUT /users/al', { tags: 'administrator,Team-A' }, 201],
    ['POST /definitions?dry_run=true', { users: [demoted('guest'), demoted('al')] }, 400, /last administrator/],
    ['POST /definitions?dry_run=true', { users: [demoted('guest')] }, 200],
    ['PUT /users/guest', { password: 'guest', tags: 'management' }, 204],
  ]);
});

test('the dependents of a queue, an exchange and a user are named, and a policymaker sees its shovel', async (t) => {
  const { api, channel } = await startWithChannel(t, { plugins });
  await channel.assertExchange('dlx', 'topic');
  await channel.assertExchange('front', 'direct', { alternateExchange: 'dlx' });
  await channel.assertQueue('dead');
  await channel.bindQueue('dead', 'dlx', 'job.*');
  await channel.assertQueue('direct', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
  await channel.assertQueue('elsewhere', { deadLetterExchange: 'dlx', deadLetterRoutingKey: 'other' });
  await channel.assertQueue('any', { deadLetterExchange: 'dlx' });
  await channel.bindQueue('any', 'amq.topic', '#');
  const maker = await userWithTag(api, 'policymaker');
  await maker.ok('PUT', '/api/parameters/shovel/%2F/own', { value: SHOVEL });
  await api.ok('PUT', '/api/parameters/shovel/%2F/login', {
    value: { ...SHOVEL, 'dest-uri': 'amqp://policymaker:pw@', 'dest-queue': 'out' },
  });
  for (const [query, expected] of [
    ['list_dependents/%2F?kind=queue&name=dead', ['queue any', 'queue direct', 'shovel own']],
    ['list_dependents/%2F?kind=exchange&name=dlx', ['exchange front', 'queue any', 'queue elsewhere']],
    ['list_user_dependents?username=policymaker', ['shovel login', 'shovel own']],
    ['list_user_dependents?username=guest', []],
  ] as const) {
    const list: { kind: string; name: string }[] = await api.ok('GET', `/api/operations/${query}`);
    assert.deepEqual(list.map(({ kind, name }) => `${kind} ${name}`).sort(), expected, query);
  }
  const links: { name: string }[] = await maker.ok('GET', '/api/parameters/shovel/%2F/own/links');
  assert.deepEqual(
    links.map(({ name }) => name),
    ['own'],
  );
});

test('only an administrator learns the name of a dependent shovel in another vhost', async (t) => {
  const { api, channel } = await startWithChannel(t, { plugins });
  await channel.assertQueue('in');
  await api.ok('PUT', '/api/vhosts/secret', {});
  await api.ok('PUT', '/api/parameters/shovel/secret/export', { value: SHOVEL });
  const tenant = await userWithTag(api, 'management');
  for (const path of ['operations/list_dependents/%2F?kind=queue&name=in', 'preview/queues/%2F/in?delete=true']) {
    assert.match((await api.request('GET', `/api/${path}`)).text, /secret.*export|export.*secret/);
    const { text } = await tenant.request('GET', `/api/${path}`);
    assert.match(text, /shovel.*has it as its source/);
    assert.doesNotMatch(text, /secret|export/);
  }
});

test('a connection is explained by the name that its application gave it', async (t) => {
  const { api, amqpUrl } = await startApiNode(t);
  for (const [status, text] of [
    [200, /'billing' \(127/],
    [400, /2 connections are called 'billing'/],
  ] as const) {
    (await connect(amqpUrl, { clientProperties: { connection_name: 'billing' } })).on('error', () => {});
    const response = await api.request('GET', '/api/explain/connection/billing');
    assert.equal(response.status, status);
    assert.match(response.text, text);
  }
});
