/** Delayed exchanges on a real node, through AMQP and the HTTP API. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { promisify } from 'node:util';
import { delayOf } from '../../../node/plugins/delayed/delay.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';
import { SERIALS } from '../../../proto/entry/envelope.ts';
import { bodies } from '../../clustered/support/local-cluster.ts';
import { repositoryRoot } from '../../support/repository-root.ts';
import { eventually } from '../../support/wait-for.ts';
import { amqpClient, PASSWORD, startWithUsers, valuesOf } from '../management/objects/support.ts';
import { startApiNode } from '../management/support/api.ts';
import { declareDelayed, HOUR_MS, receive, textsOf } from './support.ts';

const { node, api, amqpUrl } = await startWithUsers({ after });
const { model, channel } = await amqpClient(node.ports.amqp, 'v');
const LIST = '/api/operations/list_delayed_messages/v?exchange=';
const CANCEL = '/api/operations/cancel_delayed_messages/v';

test('the example of the manual runs as printed', async () => {
  const page = readFileSync(join(repositoryRoot, 'docs/plugins/delayed-messages.md'), 'utf8');
  const words = ['--input-type=module', '-e', /```js\n(.*?)```/s.exec(page)![1]!];
  const { stdout } = await promisify(execFile)(process.execPath, words, {
    cwd: repositoryRoot,
    env: { AMQP_URL: `${amqpUrl}/v` },
  });
  assert.equal(stdout, 'half a second later\n');
});

test('x-delay is a number or digits, and a negative one is no delay', () => {
  const cases = [
    [400, [400, 400.9, '400', 400n]],
    [1e12, [1e12]],
    [0, [undefined, null, 0, -5, '-5', -(2n ** 62n)]],
    [null, ['', 'abc', '400.5', true, [1], Number.NaN, 1e12 + 1, 2n ** 62n]],
  ] as const;
  for (const [delayMs, values] of cases) {
    for (const value of values) assert.equal(delayOf({ 'x-delay': value }), delayMs, String(value));
  }
});

test('an invalid inner type or delay is refused with 406', async () => {
  const cases = [
    [undefined, /406.*must be an existing exchange type/],
    ['nope', /406.*unknown exchange type 'nope'/],
    ['x-delayed-message', /406.*can't be used for/],
  ] as const;
  for (const [type, reason] of cases) {
    const own = (await model.createChannel()).on('error', () => {});
    await assert.rejects(
      own.assertExchange('bad', 'x-delayed-message', { arguments: { 'x-delayed-type': type } }),
      reason,
    );
  }
  const own = await model.createConfirmChannel();
  (await declareDelayed(own, 'invalid'))('a', 'soon');
  assert.match(String(await once(own, 'error')), /406.*'x-delay': expected a number/);
});

test('equal delays keep their order, and the header is negated', async () => {
  const send = await declareDelayed(channel, 'order');
  send('at once', 0);
  for (const body of bodies(300)) send(body, 50);
  const messages = await receive(channel, 'order', 301);
  assert.deepEqual(textsOf(messages), ['at once', ...bodies(300)]);
  assert.deepEqual(messages[1]!.properties.headers, { 'x-delay': -50 });
});

test('each message arrives once while the serials wrap', async (context) => {
  const found: Operable[] = [];
  const own = await startApiNode(context, { testing: { onOperable: (operable) => void found.push(operable) } });
  const client = await amqpClient(own.node.ports.amqp, '/');
  const send = await declareDelayed(client.channel, 'wrapping');
  const counter = Object.assign(found[0]!.parts.broker.exchangeQueues as object, {
    count: Math.floor(SERIALS / 25) - 5,
  });
  for (const body of bodies(10)) send(body, 50);
  assert.deepEqual(textsOf(await receive(client.channel, 'wrapping', 10)).sort(), bodies(10));
  assert.ok(counter.count < 10);
  await client.model.close();
});

test('a dead letter is delayed, and the alternate exchange gets it only when it is due', async () => {
  await declareDelayed(channel, 'spare');
  await channel.assertExchange('dead', 'x-delayed-message', {
    alternateExchange: 'spare',
    arguments: { 'x-delayed-type': 'direct' },
  });
  await channel.assertQueue('work', { deadLetterExchange: 'dead', messageTtl: 0 });
  const startMs = performance.now();
  channel.sendToQueue('work', Buffer.from('job'), { headers: { 'x-delay': 100 } });
  const [message] = await receive(channel, 'spare', 1);
  assert.ok(performance.now() - startMs >= 100);
  assert.equal(message!.properties.headers!['x-first-death-queue'], 'work');
});

test('a rejected message is listed as retrying, and its task shows a warning', async () => {
  const send = await declareDelayed(channel, 'full', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
  for (const body of bodies(2)) send(body, 1);
  await eventually(['retrying'], async () => valuesOf(await api.ok('GET', `${LIST}full`), 'state'));
  assert.match((await api.request('GET', '/api/tasks')).text, /has rejected a due message/);
});

test('a full queue dead-letters a message once, also while it is retried for another queue', async () => {
  const { queue: dead } = await channel.assertQueue('');
  const send = await declareDelayed(channel, 'twice', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
  const overflow = { 'x-overflow': 'reject-publish-dlx' };
  const options = { maxLength: 1, deadLetterExchange: '', deadLetterRoutingKey: dead, arguments: overflow };
  await channel.bindQueue((await channel.assertQueue('', options)).queue, 'twice', '*');
  for (const body of bodies(2)) send(body, 1);
  await eventually(['retrying'], async () => valuesOf(await api.ok('GET', `${LIST}twice`), 'state'));
  await receive(channel, 'twice', 2);
  await eventually([], () => api.ok('GET', `${LIST}twice`));
  assert.equal((await channel.checkQueue(dead)).messageCount, 1);
});

test('messages are counted, listed in pages and cancelled, also beyond those that the task holds', async () => {
  const send = await declareDelayed(channel, 'many');
  const customers: Record<number, object> = {
    50: { customer: 50 },
    150: { customer: 150 },
    250: { customer: Buffer.from('50') },
    350: { customer: 150 },
  };
  for (const [i, body] of bodies(2400).entries())
    send(body, i < 2300 ? 24 * HOUR_MS : HOUR_MS, `k${i % 2}`, { ...customers[i % 400] });
  await channel.waitForConfirms();
  const rows = [];
  for (let page = await api.ok('GET', `${LIST}many`); page.length > 0;) {
    rows.push(...page);
    page = await api.ok('GET', `${LIST}many&limit=700&cursor=${page.at(-1).cursor}`);
  }
  assert.deepEqual(valuesOf(rows, 'payload'), bodies(2400));
  const cases = [
    [{ id: rows[0].id }, 1],
    [{ id: rows[0].id }, 0],
    [{ message_id: 'message 2200', routing_key: 'k1' }, 0],
    [{ message_id: 'message 2200' }, 1],
    [{ header: 'customer=5' }, 0],
    [{ header: 'customer=50' }, 12],
    [{ header: 'customer' }, 12],
    [{ id: rows[2000].id, routing_key: 'k1' }, 0],
    [{ id: rows[2100].id }, 1],
    [{ routing_key: 'k1' }, 1200],
    [{ all: true }, 1173],
  ] as const;
  let count = 2400;
  for (const [filter, cancelled] of cases) {
    assert.deepEqual(await api.ok('POST', CANCEL, { exchange: 'many', ...filter }), { cancelled });
    count -= cancelled;
    assert.equal((await api.ok('GET', '/api/exchanges/v/many')).messages_delayed, count);
  }
});

test('listing needs the read permission, and cancelling needs configure and a clear choice', async () => {
  for (const name of ['own', 'readable', 'secret']) await declareDelayed(channel, name);
  await api.ok('PUT', '/api/permissions/v/plain', { configure: '^own', write: '.*', read: '^readable' });
  const cases = [
    [`${LIST}readable`, undefined, /^200/],
    [`${LIST}secret`, undefined, /^401.*access to exchange 'secret'/],
    [`${LIST}readable&cursor=15-0`, undefined, /^400.*cursor: expected/],
    [CANCEL, { exchange: 'own', all: true }, /^200/],
    [CANCEL, { exchange: 'readable', all: true }, /^401/],
    [CANCEL, { exchange: 'own' }, /^400.*expected either all/],
    [CANCEL, { exchange: 'own', all: true, id: 'a' }, /^400.*expected either all/],
    [CANCEL, { exchange: 'own', header: '' }, /^400/],
    [CANCEL, { exchange: 'own-missing', all: true }, /^400.*no .*own-missing/],
  ] as const;
  for (const [path, body, expected] of cases) {
    const { status, text } = await api.as('plain', PASSWORD).request(body ? 'POST' : 'GET', path, body);
    assert.match(`${status} ${text}`, expected);
  }
});

test('a mandatory message that loses its route while it waits is delivered when it has one again', async () => {
  await channel.assertExchange('patient', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } });
  const { queue } = await channel.assertQueue('');
  await channel.bindQueue(queue, 'patient', '');
  channel.publish('patient', '', Buffer.from('a'), { mandatory: true, headers: { 'x-delay': 1000 } });
  await channel.unbindQueue(queue, 'patient', '');
  await eventually(true, async () =>
    /no binding matches a due mandatory/.test(JSON.stringify(await api.ok('GET', '/api/tasks'))),
  );
  await channel.bindQueue(queue, 'patient', '');
  await eventually(1, async () => (await channel.checkQueue(queue)).messageCount);
});
