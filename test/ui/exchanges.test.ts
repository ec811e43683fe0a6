/** The pages of exchanges, with bindings and publishing, and "Where would this message go?". */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { peekAll } from '../plugins/management/messages/support.ts';
import { eventually } from '../support/wait-for.ts';
import { startUi } from './support/ui.ts';

const { page, api, open, nodes } = await startUi({ after });
const dialog = page.getByRole('dialog');
const diagram = page.getByRole('figure', { name: 'Route of the message' });

const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const follow = (name: string) => page.getByRole('link', { name, exact: true }).click();
const fill = (label: string, text: string) => page.getByLabel(label, { exact: true }).fill(text);
const see = (text: string) => page.getByText(text).first().waitFor();
const drawn = () => diagram.getByRole('link').allTextContents();
const declare = (kind: string, name: string, body: object = {}) => api.ok('PUT', `/api/${kind}s/%2F/${name}`, body);
const bind = (exchange: string, queue: string, binding: object = {}) =>
  api.ok('POST', `/api/bindings/%2F/e/${exchange}/q/${queue}`, binding);

async function submit(button: string): Promise<void> {
  await click(button);
  await dialog.waitFor({ state: 'detached' });
}

async function fillPair(group: string, key: string, value: string, type = 'String'): Promise<void> {
  const fields = page.getByRole('group', { name: group });
  await fields.getByLabel('Key 1').fill(key);
  await fields.getByLabel('Value 1').fill(value);
  await fields.getByLabel('Type 1').selectOption(type);
}

test('an exchange is added, listed and deleted', async () => {
  const name = 'a/b?<i>%';
  const call = `/api/exchanges/%2F/${encodeURIComponent(name)}`;
  await open('#/exchanges');
  await click('Add exchange…');
  await fill('Name', 'amq.reserved');
  await click('Add exchange');
  await dialog.getByRole('alert').waitFor();
  await fill('Name', name);
  await dialog.getByLabel('Type', { exact: true }).selectOption('topic');
  await dialog.getByLabel('Internal').check();
  await fillPair('Arguments', 'alternate-exchange', 'amq.fanout');
  await submit('Add exchange');
  assert.deepEqual(await api.ok('GET', `${call}?columns=type,durable,auto_delete,internal,arguments`), {
    type: 'topic',
    durable: true,
    auto_delete: false,
    internal: true,
    arguments: { 'alternate-exchange': 'amq.fanout' },
  });
  await declare('exchange', 'present');
  await click('Add exchange…');
  await fill('Name', 'present');
  await submit('Add exchange');
  await see('This exchange exists already');
  await follow(name);
  await click('Delete…');
  await see('0 bindings will be deleted');
  await submit('Delete exchange');
  assert.equal((await api.request('GET', call)).status, 404);
  await page.goBack();
  await see('This exchange does not exist');
});

test('the default exchange cannot be bound or deleted', async () => {
  await open('#/exchanges');
  await follow('(AMQP default)');
  await see('Every queue is bound to the default exchange');
  assert.equal(await page.getByRole('button', { name: /Delete|Add binding/ }).count(), 0);
});

test('bindings are added and removed at both ends, with any routing key', async () => {
  await declare('exchange', 'hub');
  await declare('queue', 'bound');
  for (const [address, region, label, other, ends, key, values] of [
    ['exchanges/%2F/hub', 'Bindings from', 'To queue', 'bound', 'hub/q/bound', 'a/%+ ~#', { n: 1 }],
    ['exchanges/%2F/hub', 'Bindings from', 'To exchange', 'amq.topic', 'hub/e/amq.topic', '', {}],
    ['exchanges/%2F/hub', 'Bindings to', 'From exchange', 'amq.topic', 'amq.topic/e/hub', '..', {}],
    ['queues/%2F/bound', 'Bindings', 'From exchange', 'hub', 'hub/q/bound', '키', {}],
  ] as const) {
    const listed = () => api.ok('GET', `/api/bindings/%2F/e/${ends}?columns=routing_key,arguments`);
    await open(`#/${address}`);
    await page.getByRole('region', { name: region }).getByRole('button', { name: 'Add binding…' }).click();
    if (label === 'To exchange') await dialog.getByLabel('Destination type').selectOption('Exchange');
    await fill(label, other);
    await fill('Routing key', key);
    if ('n' in values) await fillPair('Arguments', 'n', '1', 'Number');
    await submit('Bind');
    assert.deepEqual(await listed(), [{ routing_key: key, arguments: values }]);
    await click('Unbind…');
    await submit('Unbind');
    assert.deepEqual(await listed(), []);
  }
});

test('a binding shows its user, and that a topic permission suspends it', async () => {
  await declare('exchange', 'prices', { type: 'topic' });
  await declare('queue', 'prices');
  await bind('prices', 'prices', { routing_key: 'gold' });
  await api.ok('PUT', '/api/topic-permissions/%2F/guest', { exchange: 'prices', write: '', read: '^news' });
  await open('#/queues/%2F/prices');
  await page.getByRole('row', { name: /prices gold suspended guest/ }).waitFor();
  await see('gold (suspended)');
});

test('a long list of bindings is shown in steps and can be filtered', async () => {
  await declare('exchange', 'wide');
  await declare('queue', 'wide');
  await Promise.all(Array.from({ length: 30 }, (_, index) => bind('wide', 'wide', { routing_key: `key${index}` })));
  const rows = () => page.getByRole('button', { name: 'Unbind…' }).count();
  await open('#/exchanges/%2F/wide');
  await eventually(25, rows);
  await click('Show more');
  await eventually(30, rows);
  await fill('Filter bindings', 'KEY29');
  await eventually(1, rows);
});

test('a message is published with typed headers and properties in each encoding, unless its input is invalid', async () => {
  await declare('queue', 'inbox');
  await open('#/queues/%2F/inbox');
  for (const [encoding, payload, error] of [
    ['Text', 'ü', 'Unknown property "prio"'],
    ['Base64', 'w7w', 'expected Base64'],
    ['Hex', 'c3 BC', 'expected pairs of hex digits, got "?"'],
  ] as const) {
    await click('Publish…');
    await dialog.getByLabel('Encoding').selectOption(encoding);
    await fill('Payload', '?');
    if (encoding === 'Text') await fillPair('Properties', 'prio', '3');
    await click('Publish message');
    await see(error);
    await fill('Payload', payload);
    await fillPair('Headers', 'urgent', 'true', 'Boolean');
    await fillPair('Properties', 'priority', '3', 'Number');
    await submit('Publish message');
  }
  const expected = ['ü', { delivery_mode: 2, priority: 3, headers: { urgent: true } }];
  const messages = await peekAll(api, 'inbox');
  assert.deepEqual(
    messages.map(({ payload, properties }) => [payload, properties]),
    [expected, expected, expected],
  );
});

test('a message that is not routed leads to the binding that nearly matches', async () => {
  await declare('exchange', 'shop', { type: 'topic' });
  await declare('queue', 'orders');
  await bind('shop', 'orders', { routing_key: 'order.#' });
  await open('#/exchanges/%2F/shop');
  await click('Publish…');
  await fill('Routing key', 'orders.new');
  await click('Publish message');
  await follow('Show why');
  await see('A binding nearly matches');
  await diagram.getByText('no match').waitFor();
  await fill('Routing key', 'order.new');
  await click('Show route');
  await eventually(['shop', 'orders'], drawn);
  await page.goBack();
  await eventually('orders.new', () => page.getByLabel('Routing key').inputValue());
});

test('the route follows headers, the alternate exchange and dead-letter rules, and can be shared', async () => {
  await declare('exchange', 'front', { arguments: { 'alternate-exchange': 'amq.headers' } });
  await declare('queue', 'first', { arguments: { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'last' } });
  await declare('queue', 'last', { arguments: { 'x-dead-letter-exchange': 'missing' } });
  await bind('amq.headers', 'first', { arguments: { n: 1 } });
  await open('#/exchanges/%2F/front');
  await follow('Where would this message go?');
  await fillPair('Headers', 'n', '1', 'Number');
  await click('Show route');
  await see('The message goes to 1 queue');
  await page.reload();
  await eventually(['front', 'amq.headers', 'first', '(AMQP default)', 'last'], drawn);
  await diagram.getByText('does not exist').waitFor();
  assert.equal(await page.getByLabel('Type 1').inputValue(), 'number');
});

test('an invalid question about a route gets an error', async () => {
  await open('#/route?exchange=none');
  await see('This exchange does not exist');
  await open('#/route?exchange=amq.topic&headers={');
  await see('not_json');
});

test('a delayed exchange is added, and its messages are counted, paged, found and cancelled', async () => {
  await open('#/exchanges');
  await click('Add exchange…');
  await fill('Name', 'later');
  await dialog.getByLabel('Type', { exact: true }).selectOption('x-delayed-message');
  await dialog.getByLabel('Routes like').selectOption('topic');
  await submit('Add exchange');
  assert.deepEqual((await api.ok('GET', '/api/exchanges/%2F/later')).arguments, { 'x-delayed-type': 'topic' });
  await declare('queue', 'due');
  await bind('later', 'due', { routing_key: '#' });
  const publish = async (i: number) => {
    const properties = { message_id: `order-${i}`, headers: { 'x-delay': 3_600_000 } };
    const message = { properties, routing_key: `key-${i % 2}`, payload: `<b>${i}</b>`, payload_encoding: 'string' };
    assert.equal((await api.ok('POST', '/api/exchanges/%2F/later/publish', message)).routed, true);
  };
  for (let i = 0; i < 22; i++) await publish(i);
  await follow('later');
  await see('22 messages waiting');
  await click('Next page');
  await see('order-21');
  await page.getByRole('row', { name: '<b>21</b>' }).getByRole('button', { name: 'Cancel message' }).click();
  await submit('Delete 1 message');
  await see('21 messages waiting');
  await click('Find…');
  await dialog.getByLabel('Routing key').fill('key-1');
  await submit('Find');
  await click('Cancel all matches…');
  await submit('Delete 10 messages');
  await see('10 messages cancelled');
  await click('Show all');
  await click('Cancel all messages…');
  await submit('Delete 11 messages');
  await see('11 messages cancelled');
  await click('Delete…');
  await see('0 messages that it stores and 1 binding will be deleted');
  await publish(0);
  await click('Delete exchange');
  await submit('Delete with 1 message');
});

test('a large integer stays a number, and a publish whose answer is lost is not repeated by any node', async () => {
  await declare('queue', 'once');
  await open('#/queues/%2F/once');
  await click('Publish…');
  await fillPair('Headers', 'id', '9007199254740993', 'Number');
  await page.getByLabel('Key 2').fill('text');
  await page.getByLabel('Value 2').fill('9007199254740993');
  const url = `http://127.0.0.1:${nodes[1].ports.management}/api/exchanges/%2F/amq.default/publish`;
  await page.route(
    '**/publish',
    (route) =>
      route
        .fetch({ url, headers: { 'content-type': 'application/json', authorization: `Basic ${btoa('guest:guest')}` } })
        .then(() => route.abort()),
    { times: 1 },
  );
  await click('Publish message');
  await see('The message may have been published');
  assert.equal((await peekAll(api, 'once')).length, 1);
  await submit('Publish message');
  assert.equal((await peekAll(api, 'once')).length, 1);
  await open('#/queues/%2F/once/messages');
  await click('Empty');
  await see('id: 9007199254740993');
  await see('text: "9007199254740993"');
});

test('the route shows a full queue, and a delayed exchange that returns the message', async () => {
  await declare('queue', 'tight', { arguments: { 'x-max-length': 1, 'x-overflow': 'reject-publish' } });
  await declare('exchange', 'postponed', { type: 'x-delayed-message', arguments: { 'x-delayed-type': 'direct' } });
  const message = { routing_key: 'tight', properties: {}, payload: '', payload_encoding: 'string' };
  await api.ok('POST', '/api/exchanges/%2F/amq.default/publish', message);
  await open('#/route?exchange=amq.default&routing_key=tight');
  await diagram.getByText('full, refuses it').waitFor();
  await open('#/route?exchange=postponed&headers={"x-delay":1000}');
  await see('it is returned and not stored');
  await diagram.getByText('no match').waitFor();
});
