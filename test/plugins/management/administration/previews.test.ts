/** Previews over HTTP and in warrenctl. Where possible, a test makes the change afterwards and compares the result. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import type { Preview } from '../../../../node/admin/previews/preview.ts';
import { createFakeOperations } from '../../../cli/support/fake-operations.ts';
import { run } from '../../../cli/support/run-line.ts';
import { eventually } from '../../../support/wait-for.ts';
import { addUser, fill, numbers, startWithChannel } from '../messages/support.ts';
import { type ApiClient, startApiNode } from '../support/api.ts';

function previewPath(path: string, body: object): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(body))
    query.set(name, typeof value === 'string' ? value : JSON.stringify(value));
  return `/api/preview/${path}?${query}`;
}

const preview = (api: ApiClient, path: string, body: object): Promise<Preview> =>
  api.ok('GET', previewPath(path, body));
const codes = ({ effects }: Pick<Preview, 'effects'>): string[] => effects.map(({ code }) => code);
const changesOf = ({ objects }: Preview): string[] =>
  objects.map(({ name, changes }) =>
    [name, ...changes.map((one) => `${one.setting} ${one.from}>${one.to}`)].join(', '),
  );

test('a policy drops as many messages as its preview says', async (t) => {
  const { api, channel } = await startWithChannel(t);
  const cases = [
    ['policies', {}, { 'max-length': 3 }, 7, ['drops']],
    ['policies', { 'x-queue-type': 'quorum' }, { 'max-length': 0 }, 10, ['drops']],
    ['operator-policies', { 'x-max-length': 20 }, { 'max-length': 4 }, 6, ['drops']],
    ['policies', {}, { 'max-length': 10 }, 0, []],
    ['policies', {}, { 'max-length': 8, 'max-length-bytes': 5 }, 5, ['drops-estimated']],
    ['policies', {}, { 'max-length': 10, overflow: 'reject-publish' }, 0, ['refuses']],
    [
      'policies',
      { 'x-overflow': 'reject-publish' },
      { 'max-length': 1, overflow: 'drop-head' },
      0,
      ['refuses', 'argument'],
    ],
    ['policies', {}, { 'message-ttl': 0 }, 10, ['drops', 'ttl']],
    ['policies', {}, { 'message-ttl': 3_600_000 }, 0, ['ttl']],
    ['policies', {}, { expires: 3_600_000 }, 0, ['expires']],
  ] as const;
  for (const [index, [kind, declared, definition, dropped, expected]] of cases.entries()) {
    const name = `q${index}`;
    await channel.assertQueue(name, { arguments: declared });
    await fill(channel, name, numbers(10));
    const body = { pattern: `^${name}$`, definition };
    const result = await preview(api, `${kind}/%2F/${name}`, body);
    assert.deepEqual([result.dropped_messages, result.objects.map(codes)], [dropped, [expected]], name);
    assert.equal((await channel.checkQueue(name)).messageCount, 10);
    assert.equal((await api.request('PUT', `/api/${kind}/%2F/${name}`, body)).status, 201);
    await eventually(10 - dropped, async () => (await channel.checkQueue(name)).messageCount);
  }
});

test('a length limit drops scheduled jobs and keeps retries, as the preview says', async (t) => {
  const { api, channel } = await startWithChannel(t);
  const retry = { 'delayed-retry-type': 'all', 'delayed-retry-min': 3_600_000 };
  const later = () => ({ headers: { 'x-opt-delivery-time': Date.now() + 3_600_000 } });
  // Each queue has 2 retries, 3 ready messages and 5 scheduled ones.
  const cases = [
    [{ ...retry, 'max-length': 4 }, 6, 'Drops 6 of 8 ready or scheduled messages.'],
    [{ ...retry, 'max-length': 0 }, 8, 'Drops 8 of 8 ready or scheduled messages.'],
    [{ ...retry, 'max-length-bytes': 4 }, 6, 'Drops about 6 of 8 ready or scheduled messages.'],
    [{ ...retry, 'max-length': 4, 'message-ttl': 0 }, 6, 'Drops 6 of 8 ready or scheduled messages.'],
    [{ 'max-length': 99 }, 0, 'Makes 2 delayed messages ready at once.'],
  ] as const;
  for (const [index, [definition, dropped, sentence]] of cases.entries()) {
    const name = `q${index}`;
    const [path, pattern] = [`policies/%2F/${name}`, `^${name}$`];
    const counts = async () => {
      const { messages, messages_delayed: delayed } = await api.ok('GET', `/api/queues/%2F/${name}`);
      return { messages, delayed };
    };
    await api.ok('PUT', `/api/${path}`, { pattern, definition: retry });
    await channel.assertQueue(name);
    await fill(channel, name, numbers(5));
    await fill(channel, name, numbers(5), later);
    for (const _ of numbers(2)) await channel.get(name);
    channel.nackAll();
    await eventually({ messages: 10, delayed: 7 }, counts);
    const result = await preview(api, path, { pattern, definition });
    assert.deepEqual([result.dropped_messages, result.objects[0]?.effects[0]?.sentence], [dropped, sentence]);
    await api.ok('PUT', `/api/${path}`, { pattern, definition });
    await eventually(10 - dropped, async () => (await counts()).messages);
  }
});

test('each sentence about messages comes true when the policy is applied', async (t) => {
  const { api, channel } = await startWithChannel(t);
  const lengthOf = async (name: string) =>
    (await api.request('GET', `/api/queues/%2F/${name}?columns=messages_ready`)).json.messages_ready ?? 'deleted';
  await channel.assertQueue('dead');
  const toDead = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' };
  const drops = (n: number) => `${n} messages will be dropped from 1 queue.`;
  const expire = (n: number) => `${n} waiting messages in 1 queue will expire unless consumed in time.`;
  // Each queue has 10 ready messages and an unacknowledged one. The last columns are the ready messages afterwards, and
  // the dead letters of all cases so far.
  const cases = [
    [{ 'message-ttl': 20 }, [expire(10)], ['Messages expire after 20 ms, including 10 waiting messages.'], 0, 0],
    [
      { 'message-ttl': 20, 'max-length': 4 },
      [drops(6), expire(4)],
      ['Drops 6 of 10 ready messages.', 'Messages expire after 20 ms, including 4 waiting messages.'],
      0,
      0,
    ],
    [
      { 'message-ttl': 0, 'max-length': 4, overflow: 'reject-publish' },
      [drops(10)],
      ['Drops 10 of 10 ready messages.', 'Messages expire after 0 ms.'],
      0,
      0,
    ],
    [
      { expires: 20 },
      ['1 queue without consumers will expire with 11 messages, possibly immediately.'],
      ['Deleted with 11 messages once unused for 20 ms.'],
      'deleted',
      0,
    ],
    [{ 'max-length': 3, 'dead-letter-exchange': 'missing' }, [drops(7)], ['Drops 7 of 10 ready messages.'], 3, 0],
    [{ 'max-length': 3, ...toDead }, [drops(7)], ["Dead-letters 7 of 10 ready messages to exchange ''."], 3, 7],
    [
      { 'max-length': 3, overflow: 'reject-publish' },
      ['1 queue will be full and refuse new messages.'],
      ['Is full with 10 ready messages, and refuses new ones.'],
      10,
      7,
    ],
  ] as const;
  const sentences = ({ effects }: Pick<Preview, 'effects'>) => effects.map(({ sentence }) => sentence);
  for (const [index, [definition, totals, own, left, dead]] of cases.entries()) {
    const name = `q${index}`;
    await channel.assertQueue(name);
    await fill(channel, name, numbers(11));
    await channel.get(name);
    const body = { pattern: `^${name}$`, definition };
    const result = await preview(api, `policies/%2F/${name}`, body);
    assert.deepEqual([sentences(result), result.objects.flatMap(sentences)], [totals, own]);
    const removed = result.dropped_messages + result.expiring_messages;
    assert.equal(removed, left === 'deleted' ? 11 : 10 - left);
    assert.equal(result.effects[0]?.severity === 'problem', removed > 0); // the web UI then asks for confirmation
    await api.ok('PUT', `/api/policies/%2F/${name}`, body);
    await eventually([left, dead], () => Promise.all([name, 'dead'].map(lengthOf)));
  }
  await assert.rejects(fill(channel, `q${cases.length - 1}`, ['refused']), /nack/);
});

test('messages keep their deadline when a TTL is removed, as the preview says', async (t) => {
  const { api, channel } = await startWithChannel(t);
  await channel.assertQueue('q');
  await api.ok('PUT', '/api/policies/%2F/p', { pattern: '^q$', definition: { 'message-ttl': 3_600_000 } });
  await fill(channel, 'q', numbers(1));
  assert.deepEqual((await preview(api, 'policies/%2F/p', { delete: true })).objects.map(codes), [['ttl-kept']]);
  await api.ok('PUT', '/api/policies/%2F/p', { pattern: '^q$', definition: { 'message-ttl': 200 } });
  await fill(channel, 'q', numbers(1));
  await channel.get('q', { noAck: true });
  await api.ok('DELETE', '/api/policies/%2F/p');
  await eventually(0, async () => (await channel.checkQueue('q')).messageCount);
});

test('a limit leaves exactly the room that its preview names', async (t) => {
  for (const [path, kind] of [
    ['vhost-limits/%2F/max-queues', 'queue'],
    ['vhost-limits/%2F/max-connections', 'connection'],
    ['user-limits/guest/max-connections', 'connection'],
    ['user-limits/guest/max-channels', 'channel'],
  ] as const) {
    const { api, amqpUrl } = await startApiNode(t);
    const open = async () => (await connect(amqpUrl)).on('error', () => {});
    const connection = await open();
    const channel = (await connection.createChannel()).on('error', () => {});
    await channel.assertQueue('');
    const add = { queue: () => channel.assertQueue(''), connection: open, channel: () => connection.createChannel() }[
      kind
    ];
    assert.match((await preview(api, path, { value: 2 })).effects[0]!.sentence, /There is room for 1 more/);
    await api.ok('PUT', `/api/${path}`, { value: 2 });
    await add();
    assert.match((await preview(api, path, { value: 1 })).effects[0]!.sentence, /will be refused; existing ones stay/);
    await api.ok('PUT', `/api/${path}`, { value: 1 });
    await channel.prefetch(1);
    await assert.rejects(add(), path);
  }
});

test('after a loss of permissions, consumers end and the rest is refused, as the preview says', async (t) => {
  const { api, channel, amqpUrl } = await startWithChannel(t);
  await channel.assertQueue('q');
  await addUser(api, 'ann', '.*', '');
  const url = amqpUrl.replace('//', '//ann:secret@');
  const own = (await (await connect(url)).on('error', () => {}).createChannel()).on('error', () => {});
  await own.consume('q', () => {});
  const result = await preview(api, 'permissions/%2F/ann', { delete: true });
  assert.deepEqual([codes(result), codes(result.objects[0]!)], [['consumers-end', 'loses-access'], ['loses-read']]);
  await api.ok('DELETE', '/api/permissions/%2F/ann');
  await eventually(0, async () => (await channel.checkQueue('q')).consumerCount);
  await assert.rejects(connect(url));
  const rights = { configure: '', write: '', read: '' };
  assert.deepEqual(codes(await preview(api, 'permissions/%2F/ann', rights)), ['gains-access']);
  await api.ok('PUT', '/api/permissions/%2F/ann', rights);
  await (await connect(url)).close();
});

test('a pattern that takes too many steps has no effect, as the preview says', async (t) => {
  const { api, channel } = await startWithChannel(t);
  const [name, pattern] = [`${'a'.repeat(60)}!`, '^(a+)+\\1$|!'];
  await channel.assertQueue(name);
  for (const [path, body] of [
    ['policies/%2F/p', { pattern, definition: { 'max-length': 1 } }],
    ['permissions/%2F/guest', { configure: '.*', write: '.*', read: pattern }],
  ] as const) {
    assert.ok(codes(await preview(api, path, body)).includes('too-complex'), path);
    await api.ok('PUT', `/api/${path}`, body);
  }
  assert.ok(!(await api.ok('GET', `/api/queues/%2F/${name}`)).policy);
  assert.equal((await api.request('DELETE', `/api/queues/%2F/${name}/contents`)).status, 401);
});

test('a preview shows which policy wins, and which takes over after a deletion', async (t) => {
  const { api, channel } = await startWithChannel(t);
  for (const name of ['x.a', 'x.b', 'other']) await channel.assertQueue(name);
  await channel.assertExchange('x.e', 'fanout');
  await fill(channel, 'x.b', numbers(5));
  await api.ok('PUT', '/api/policies/%2F/high', { pattern: '^x.b', priority: 5, definition: { 'ha-mode': 'all' } });
  const body = { pattern: '^x', priority: 1, definition: { 'max-length': 2, 'alternate-exchange': 'ae' } };
  const set = await preview(api, 'policies/%2F/low', body);
  assert.deepEqual(changesOf(set), [
    'x.a, policy null>low, max-length null>2',
    'x.e, policy null>low, alternate-exchange null>ae',
    'x.b',
  ]);
  assert.deepEqual([set.summary, codes(set)], ['Changes 1 queue and 1 exchange.', ['overruled']]);
  await api.ok('PUT', '/api/policies/%2F/low', body);
  const deleted = await preview(api, 'policies/%2F/high', { delete: true });
  assert.deepEqual(changesOf(deleted), ['x.b, policy high>low, ha-mode all>null, max-length null>2']);
  assert.deepEqual([deleted.dropped_messages, codes(deleted)], [3, ['drops']]); // a single node has no mirrors to lose
});

test('the dry run of an import counts the messages that its policies drop together', async (t) => {
  const { api, admin, channel } = await startWithChannel(t);
  for (const name of ['a', 'b', 'other']) {
    await channel.assertQueue(name);
    await fill(channel, name, numbers(10));
  }
  const file = JSON.stringify({
    policies: [
      { vhost: '/', name: 'low', pattern: '^[ab]$', definition: { 'max-length': 1 } },
      { vhost: '/', name: 'high', pattern: '^b$', priority: 1, definition: { 'max-length': 8 } },
    ],
  });
  const { policies } = await api.ok('POST', '/api/definitions?dry_run=true', file);
  assert.deepEqual(changesOf(policies), [
    'a, policy null>low, max-length null>1',
    'b, policy null>high, max-length null>8',
  ]);
  const operations = { ...createFakeOperations(), ...admin };
  const { out } = await run(['import_definitions', '-', '--dry-run'], { operations, stdin: file });
  assert.match(out, /11 messages will be dropped from 2 queues/);
  await api.ok('POST', '/api/definitions', file);
  for (const [name, left] of Object.entries({ a: 1, b: 8, other: 10 }))
    await eventually(left, async () => (await channel.checkQueue(name)).messageCount);
});

test('a preview lists the 100 most affected objects, and counts all', async (t) => {
  const { api, channel } = await startWithChannel(t);
  await api.ok('POST', '/api/definitions/%2F', { queues: numbers(600).map((name) => ({ name, durable: true })) });
  await fill(channel, '599', numbers(2));
  const result = await preview(api, 'policies/%2F/p', {
    pattern: '',
    'apply-to': 'queues',
    definition: { 'max-length': 1 },
  });
  assert.deepEqual([result.object_count, result.objects.length, result.objects[0]?.name], [600, 100, '599']);
});

test('a preview refuses invalid values with the error of the change', async (t) => {
  const { api } = await startWithChannel(t);
  const policy = { pattern: '', definition: { 'max-length': 1 } };
  for (const [path, body] of [
    ['policies/%2F/p', { ...policy, pattern: '(' }],
    ['policies/%2F/p', { ...policy, priority: 'high' }],
    ['policies/%2F/p', { pattern: '' }],
    ['operator-policies/%2F/p', { ...policy, definition: { 'dead-letter-exchange': 'x' } }],
    ['vhost-limits/%2F/max-channels', { value: 1 }],
    ['user-limits/guest/max-channels', { value: 'many' }],
    ['permissions/%2F/guest', { configure: '[', write: '', read: '' }],
  ] as const) {
    const { status, json } = await api.request('GET', previewPath(path, body));
    assert.deepEqual([status, json], [400, (await api.request('PUT', `/api/${path}`, body)).json]);
  }
});

test('the preview of a limit says whether the current use reaches it', async (t) => {
  const { api, channel, amqpUrl } = await startWithChannel(t);
  await channel.assertQueue('q');
  for (const path of [
    'vhost-limits/%2F/max-queues',
    'vhost-limits/%2F/max-connections',
    'user-limits/guest/max-connections',
    'user-limits/guest/max-channels',
  ]) {
    assert.deepEqual(codes(await preview(api, path, { value: 1 })), ['limit-reached'], path);
    assert.match((await preview(api, path, { value: 3 })).effects[0]!.sentence, /: 1 \w+\. There is room for 2 more/);
    assert.equal((await preview(api, path, { delete: true })).summary, 'Changes nothing.');
  }
  await api.ok('PUT', '/api/vhost-limits/%2F/max-connections', { value: 1 });
  await assert.rejects(connect(amqpUrl));
});

test('the preview of permissions lists what the user gains and loses', async (t) => {
  const { api, channel } = await startWithChannel(t);
  for (const name of ['in', 'out']) await channel.assertQueue(name);
  await api.ok('PUT', '/api/permissions/%2F/guest', { configure: '', write: '', read: '^in$' });
  const result = await preview(api, 'permissions/%2F/guest', { configure: '', write: '^amq.default$', read: '^out$' });
  assert.deepEqual(changesOf(result), ['in, read yes>no', 'out, read no>yes', ', write no>yes']);
  assert.equal(result.summary, 'The user gains rights on 1 queue and 1 exchange, and loses rights on 1 queue.');
  assert.deepEqual(codes(await preview(api, 'permissions/%2F/guest', { delete: true })), ['loses-access']);
});

test('warrenctl --dry-run prints the preview and changes nothing', async (t) => {
  const { api, admin, channel } = await startWithChannel(t);
  await channel.assertQueue('orders');
  await fill(channel, 'orders', numbers(10));
  const operations = { ...createFakeOperations(), ...admin };
  for (const [set, clear, expected] of [
    ['set_policy p ^orders {"max-length":3}', 'clear_policy p', /max-length \(none\) -> 3\. Drops 7 of 10 ready/],
    ['set_operator_policy p ^orders {"max-length":2}', 'clear_operator_policy p', /max-length 3 -> 2/],
    ['set_vhost_limits {"max-queues":1}', 'clear_vhost_limits', /New queues will be refused/],
    ['set_user_limits guest {"max-channels":5}', 'clear_user_limits guest all', /room for 4 more/],
    ['set_permissions guest .* .* ^amq', 'clear_permissions guest', /"orders": read yes -> no/],
  ] as const) {
    for (const [line, text] of [
      [set, expected],
      [clear, /-> (\(none\)|no)/],
    ] as const) {
      const before = await api.ok('GET', '/api/definitions');
      assert.match((await run([...line.split(' '), '--dry-run'], { operations })).out, text);
      assert.deepEqual(await api.ok('GET', '/api/definitions'), before);
      assert.equal((await run(set.split(' '), { operations })).code, 0);
    }
  }
});

test('waiting dead letters outlast their policy and end with a purge, as the previews say', async (t) => {
  const { api, admin, channel } = await startWithChannel(t);
  const operations = { ...createFakeOperations(), ...admin };
  const ctl = async (line: string): Promise<string> => (await run(line.split(' '), { operations })).out;
  await channel.assertQueue('q', { messageTtl: 0 });
  const definition = { 'dead-letter-exchange': 'missing', 'dead-letter-strategy': 'at-least-once' };
  await api.ok('PUT', '/api/policies/%2F/p', { pattern: '^q$', definition });
  await fill(channel, 'q', numbers(50));
  await eventually(50, async () => (await channel.checkQueue('q')).messageCount);
  assert.match(await ctl('set_policy p ^q$ {"dead-letter-exchange":"x"} --dry-run'), /keeps the 50 that already wait/);
  assert.match(await ctl('clear_policy p --dry-run'), /Keeps 50 waiting dead letters/);
  await ctl('clear_policy p');
  assert.match(await ctl('purge_queue q --dry-run'), /50 messages will be lost.*50 waiting dead letters/s);
  await ctl('delete_queue q --if-empty');
  await ctl('purge_queue q --max-messages 49');
  assert.equal((await channel.purgeQueue('q')).messageCount, 50);
});
