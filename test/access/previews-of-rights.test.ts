/** Every way to change a right has the same preview, and the change does what the preview says. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import amqp from 'amqplib';
import type { Preview } from '../../node/admin/previews/preview.ts';
import { createFakeOperations } from '../cli/support/fake-operations.ts';
import { run } from '../cli/support/run-line.ts';
import { fill, numbers, startWithChannel } from '../plugins/management/messages/support.ts';
import { userWith } from '../plugins/mqtt/support/sessions.ts';
import { eventually } from '../support/wait-for.ts';

const NARROW = { configure: '.*', write: '^$', read: '^$' };
const codesOf = ({ effects }: Preview): string[] => effects.map(({ code }) => code);
const narrowed = (...users: string[]) => ({ permissions: users.map((user) => ({ user, vhost: '/', ...NARROW })) });

/** Each user has one consumer on the auto-delete queue `jobs`, which has 40 messages. */
async function start(t: TestContext, ...users: string[]) {
  const { api, admin, channel, amqpUrl } = await startWithChannel(t);
  await channel.assertQueue('jobs', { autoDelete: true });
  await fill(channel, 'jobs', numbers(40));
  const channels = [];
  for (const user of users) {
    await userWith(api, user, '.*');
    const connection = await amqp.connect(amqpUrl.replace('//', `//${user}:pw@`));
    const own = await connection.on('error', () => {}).createChannel();
    await own.on('error', () => {}).prefetch(1);
    await own.consume('jobs', () => {}, { consumerTag: user });
    channels.push(own);
  }
  const operations = { ...createFakeOperations(), ...admin };
  const ctl = async (line: string, file = {}) => {
    const { code, out, err } = await run(line.split(' '), { operations, stdin: JSON.stringify(file) });
    assert.equal(code, 0, err);
    return out + err;
  };
  const previewImport = async (file: object): Promise<Preview> =>
    (await api.ok('POST', '/api/definitions?dry_run=true', file)).permissions;
  await eventually(40, async () => (await api.ok('GET', '/api/queues/%2F/jobs')).messages);
  return { api, channels, ctl, previewImport };
}

test('an import and every command say the same about a narrowed permission, and change nothing', async (t) => {
  const { api, ctl, previewImport } = await start(t, 'ann');
  const before = await api.ok('GET', '/api/definitions');
  const single: Preview = await api.ok('GET', `/api/preview/permissions/%2F/ann?${new URLSearchParams(NARROW)}`);
  assert.deepEqual(codesOf(single), ['queues-deleted', 'consumers-end', 'refuses-publishes']);
  const imported = await previewImport(narrowed('ann'));
  assert.deepEqual([imported.dropped_messages, imported.object_count], [40, single.object_count]);
  for (const text of [
    imported.effects.map(({ sentence }) => sentence).join(),
    await ctl('import_definitions - --dry-run', narrowed('ann')),
    await ctl('set_permissions ann .* ^$ ^$ --dry-run'),
    await ctl('set_permissions_globally ann .* ^$ ^$ --dry-run'),
    await ctl('clear_permissions ann --dry-run'),
  ]) {
    for (const { sentence } of single.effects) assert.ok(text.includes(sentence), `${sentence} in ${text}`);
  }
  assert.deepEqual(await api.ok('GET', '/api/definitions'), before);
  assert.equal(await previewImport(before), undefined);
});

test('an import counts a queue that loses the consumers of several users', async (t) => {
  const { api, channels, previewImport } = await start(t, 'ann', 'bob');
  assert.equal((await previewImport(narrowed('ann'))).dropped_messages, 0);
  const both = await previewImport(narrowed('ann', 'bob'));
  assert.equal(both.dropped_messages, 40);
  const jobs = both.objects.filter(({ name }) => name === 'jobs');
  assert.deepEqual(
    jobs.map(({ changes }) => changes.map(({ setting }) => setting)),
    [["write for 'ann'", "read for 'ann'", "write for 'bob'", "read for 'bob'"]],
  );
  const closed = channels.map((channel) => once(channel, 'error'));
  await api.ok('POST', '/api/definitions', narrowed('ann', 'bob'));
  await Promise.all(closed);
  await eventually(404, async () => (await api.request('GET', '/api/queues/%2F/jobs')).status);
});

test('an import of very many permissions still names the consumers of the last one', async (t) => {
  const { api, previewImport } = await start(t, 'last');
  const names = numbers(101).map((number) => `user${number}`);
  await api.ok('POST', '/api/definitions', { users: names.map((name) => ({ name, password_hash: '', tags: [] })) });
  const preview = await previewImport(narrowed(...names, 'last'));
  assert.equal(preview.dropped_messages, 40);
  assert.match(preview.effects.find(({ code }) => code === 'not-compared')!.sentence, /2 further permissions/);
});

test('the previews of topic permissions name suspended bindings and refused publishes, in an import too', async (t) => {
  const { channels, ctl } = await start(t, 'ann');
  await channels[0]!.assertQueue('kept');
  await channels[0]!.bindQueue('kept', 'amq.topic', 'secret');
  const file = { topic_permissions: [{ user: 'ann', vhost: '/', exchange: 'amq.topic', write: '^own', read: '^own' }] };
  for (const line of ['set_topic_permissions ann amq.topic ^own ^own', 'import_definitions -']) {
    assert.match(await ctl(`${line} --dry-run`, file), /Suspends the binding of user 'ann'.*refused publish closes/s);
  }
  assert.doesNotMatch(await ctl('set_topic_permissions ann amq.topic .* ^own --dry-run'), /refused publish/);
  assert.match(await ctl('import_definitions -', file), /Warning: In vhost '\/': Suspends the binding of user 'ann'/);
  const binding = { vhost: '/', source: 'amq.topic', destination: 'kept', destination_type: 'queue', user: 'ann' };
  assert.match(await ctl('import_definitions -', { bindings: [{ ...binding, routing_key: 'new' }] }), /key 'new'/);
  for (const line of ['clear_topic_permissions ann', 'clear_topic_permissions ann amq.topic']) {
    assert.match(await ctl(`${line} --dry-run`), /read on 'amq.topic' \^own -> \(none\).*Resumes the binding/s);
  }
  assert.doesNotMatch(await ctl('clear_topic_permissions ann other --dry-run'), /Resumes/);
  assert.match(await ctl('list_topic_permissions'), /\^own/);
});

test('the dry run of an import names the new bindings that would arrive suspended', async (t) => {
  const { api, ctl } = await start(t);
  const types = { topic: 'topic', direct: 'direct', delayed: 'x-delayed-message' };
  const sources = Object.keys(types);
  const file = {
    vhosts: [{ name: 'new' }],
    users: [{ name: 'ann', password_hash: '', tags: [] }],
    topic_permissions: sources.map((exchange) => ({ user: 'ann', vhost: 'new', exchange, write: '', read: '^own' })),
    exchanges: Object.entries(types).map(([name, type]) => ({
      vhost: 'new',
      name,
      type,
      arguments: { 'x-delayed-type': 'topic' },
    })),
    queues: [{ vhost: 'new', name: 'q' }],
    bindings: sources.flatMap((source) =>
      ['own', 'other'].map((key) => ({
        vhost: 'new',
        source,
        destination: 'q',
        destination_type: 'queue',
        routing_key: key,
        user: 'ann',
      })),
    ),
  };
  const suspendedBy = async (line: string) =>
    Array.from(
      (await ctl(line, file)).matchAll(/Suspends .* exchange '(\w+)' .* key '(\w+)'/g),
      ([, source, key]) => `${source} ${key}`,
    );
  assert.deepEqual(await suspendedBy('import_definitions - --dry-run'), ['topic other', 'delayed other']);
  assert.match((await api.ok('POST', '/api/definitions?dry_run=true', file)).warnings[0], /^In vhost 'new': Suspends/);
  assert.deepEqual(await suspendedBy('import_definitions -'), ['topic other', 'delayed other']);
  assert.deepEqual(await suspendedBy('import_definitions - --dry-run'), []);
});

test('the key of a suspended binding cannot add lines or colours to the status', async (t) => {
  const { channels, ctl } = await start(t, 'ann');
  await channels[0]!.assertQueue('kept');
  await channels[0]!.bindQueue('kept', 'amq.topic', 'a\n\x1b[31mb');
  await ctl('set_topic_permissions ann amq.topic ^own ^own');
  for (const line of ['status', 'cluster_status'])
    assert.match(await ctl(line), /with key 'a\\012\\033\[31mb' in vhost/);
});

test('the preview names the user who loses keys to a longer name, also if the import creates that name', async (t) => {
  const { api, ctl } = await start(t);
  const rule = '^{username}\\.';
  await userWith(api, 'orders', rule);
  const expected = /'orders' loses the keys of 'orders.export' on 'amq.topic'/;
  const file = {
    users: [{ name: 'orders.export', password_hash: '', tags: [] }],
    topic_permissions: [{ user: 'orders.export', vhost: '/', exchange: 'amq.topic', write: rule, read: '' }],
  };
  assert.match(await ctl('import_definitions - --dry-run', file), expected);
  await userWith(api, 'orders.export', '.*');
  assert.match(await ctl(`set_topic_permissions orders.export amq.topic ${rule} ^$ --dry-run`), expected);
  assert.doesNotMatch(await ctl('set_topic_permissions orders.export amq.topic ^x ^$ --dry-run'), expected);
});
