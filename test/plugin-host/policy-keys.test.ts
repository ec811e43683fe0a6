/** The policy keys of plugins, and the secrets in policies, exchange arguments and parameters. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import amqp from 'amqplib';
import type { Plugin } from '../../node/plugin-api/index.ts';
import { hideSecretMembers } from '../../proto/base/text/secret-keys.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { startWithPlugins } from './support.ts';

const MARK = 'pl4nted';
const POLICY = '/api/policies/%2F/p';
const definition = { 'shop-port': 1, 'shop-password': MARK, 'max-length': 1, overflow: 'reject-publish' };
const shop: Plugin = {
  name: 'shop',
  api: 1,
  start: (host) => host.policyKeys({ 'shop-port': { type: 'integer', min: 1 }, 'shop-password': { type: 'string' } }),
};

async function start(t: TestContext, ...others: readonly Plugin[]) {
  const logged: unknown[] = [];
  const note = (...line: unknown[]): void => void logged.push(line);
  const { node, control, states } = await startWithPlugins(t, {
    plugins: [shop, ...others, 'rabbitmq_management', 'rabbitmq_event_exchange'],
    config: { 'management.tcp.port': 0 },
    log: { debug: note, info: note, warn: note, error: note },
  });
  const api = new ApiClient(node.ports.management!, 'guest', 'guest');
  /** Asks as the web UI does. */
  const http = (method: string, path: string, body?: unknown) =>
    api.request(method, path, body, { 'x-warren-ui': '1' }).then(({ text }) => text);
  const ctl = (line: string) => control(line).then(({ out, err }) => out + err);
  /** Returns the answers of all interfaces that take a policy. */
  const setEverywhere = async (definition: object) => [
    await ctl(`set_policy --dry-run p ^shop ${JSON.stringify(definition)}`),
    await http('POST', '/api/definitions', { policies: [{ vhost: '/', name: 'p', pattern: '^shop', definition }] }),
    await http('PUT', POLICY, { pattern: '^shop', definition }),
    await ctl(`set_policy p ^shop ${JSON.stringify(definition)}`),
  ];
  return { node, logged, states, http, ctl, setEverywhere };
}

test('every interface checks the keys of a plugin, and refuses them while it is disabled', async (t) => {
  const { ctl, http, setEverywhere, states } = await start(t, { ...shop, name: 'twin' });
  assert.equal((await states())['twin'], "start threw: policy key 'shop-port' exists already");
  for (const text of await setEverywhere({ 'shop-port': 0 }))
    assert.match(text, /shop-port: expected a whole number from 1/);
  for (const text of await setEverywhere(definition)) assert.doesNotMatch(text, /error/i);
  assert.match(await ctl('set_operator_policy p . {"shop-port":1}'), /not recognised/);
  assert.doesNotMatch(await ctl('explain policy p'), /invalid/);
  await ctl('plugins disable shop');
  for (const text of await setEverywhere({ 'shop-port': 2 })) assert.match(text, /not recognised/);
  assert.equal(await http('POST', '/api/definitions', await http('GET', '/api/definitions')), '');
  assert.match(await ctl('status'), /policy 'p'/);
  await ctl('plugins enable shop');
  assert.doesNotMatch(await ctl('status'), /policy 'p'/);
});

test('writing *** back keeps a secret, but does not pass it to another server or policy', async (t) => {
  const { http } = await start(t);
  await http('PUT', POLICY, { pattern: '.', definition });
  const read = JSON.parse(await http('GET', POLICY));
  const edit = (change: object) => http('PUT', POLICY, { ...read, definition: { ...read.definition, ...change } });
  await edit({ 'max-length': 2 });
  assert.match(await edit({ 'shop-port': 2 }), /because shop-port changes/);
  assert.match(await edit({ 'shop-ssl': false }), /because shop-ssl changes/);
  assert.match(await edit({ 'shop-scheme': 'http' }), /because shop-scheme changes/);
  assert.match(await http('PUT', `${POLICY}2`, read), /expected the real value/);
  await http('PUT', '/api/global-parameters/g', { value: [{ token: MARK, size: 1 }] });
  await http('PUT', '/api/global-parameters/g', { value: [{ token: '***', size: 2 }] });
  const exported = JSON.parse(await http('GET', '/api/definitions'));
  assert.deepEqual(exported.policies[0].definition, { ...definition, 'max-length': 2 });
  assert.deepEqual(exported.global_parameters.at(-1).value, [{ token: MARK, size: 2 }]);
});

test('neither lists nor the web UI show passwords and tokens, whether their plugin runs or not', async (t) => {
  const { node, http, ctl, setEverywhere, logged } = await start(t);
  /** The mask proves that the text has the place of the secret. */
  const check = (text: string): void => assert.ok(text.includes('***') && !text.includes(MARK), text);
  const connection = await amqp.connect(`amqp://127.0.0.1:${node.ports.amqp}`);
  const channel = await connection.on('error', () => {}).createChannel();
  const keys = ['exchange.created', 'policy.set', 'parameter.set'];
  const events = [];
  for (const key of keys) {
    await channel.assertQueue(key);
    await channel.bindQueue(key, 'amq.rabbitmq.event', key);
    events.push(new Promise((resolve) => channel.consume(key, resolve, { noAck: true })));
  }
  await channel.assertQueue('shop');
  channel.sendToQueue('shop', Buffer.from('fills the queue'));
  await channel.assertExchange('shop', 'topic', { arguments: { 'x-password': MARK, more: { token: MARK } } });
  check((await setEverywhere(definition)).join());
  check((await ctl(`set_global_parameter g {"api_key":"${MARK}"}`)) + (await ctl('list_global_parameters')));
  for (const event of events) check(JSON.stringify(await event));
  await connection.close();

  const changed = { ...definition, 'shop-password': `${MARK}2` };
  const preview = await http(
    'GET',
    `/api/preview/policies/%2F/p?pattern=shop&definition=${encodeURIComponent(JSON.stringify(changed))}`,
  );
  check(preview);
  assert.match(preview, /Changes 1 exchange/);
  const parameters = [{ vhost: '/', component: 'other', name: 'o', value: { password: MARK } }];
  const policies = [{ vhost: '/', name: 'p', pattern: '^shop', definition: changed }];
  check(await http('POST', '/api/definitions?dry_run=true', { policies, parameters }));
  await http('POST', '/api/definitions', { parameters });
  for (const action of ['enable', 'disable']) {
    await ctl(`plugins ${action} shop`);
    for (const path of [
      'policies',
      'policies/%2F/p',
      'exchanges',
      'exchanges/%2F/shop',
      'queues',
      'queues/%2F/shop',
      'queues/%2F/shop?columns=effective_settings',
      'parameters',
      'global-parameters/g',
      'explain/queue/%2F/shop',
    ])
      check(await http('GET', `/api/${path}`));
    for (const line of [
      'list_policies',
      'list_policies_that_match shop',
      'list_exchanges arguments',
      'list_queues effective_policy_definition',
      'list_parameters',
      'explain policy p',
      `set_policy {"shop-password":"${MARK}"}`,
      `set_policy p . {'shop-password':'${MARK}`,
    ])
      check(await ctl(line));
  }
  for (const text of await setEverywhere(changed))
    assert.ok(text.includes('shop-password') && !text.includes(MARK), text);
  check(await ctl('report'));
  check(JSON.stringify(logged));
  for (const text of [await ctl('export_definitions -'), await http('GET', '/api/definitions')])
    assert.equal(text.split(MARK).length - 1, 5);
});

test('secrets are hidden in JSON text with escapes, other quotes or none', () => {
  for (const [text, shown] of [
    ['{"a-token" : "x\\",y", "bypass":1}', '{"a-token" : "***", "bypass":1}'],
    ["{'Password':'x}y'}", `{'Password':"***"}`],
    ['{a-password:x y,b:1}', '{a-password:"***",b:1}'],
  ] as const)
    assert.equal(hideSecretMembers(text), shown);
});
