/**
 * Runs each destructive operation through HTTP, warrenctl over gRPC and an import, in a new virtual host each time. All
 * transports must give the same preview, the preview must change nothing, and the change must do what it has said.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { type ConfirmChannel, connect } from 'amqplib';
import { connectAsync } from 'mqtt';
import { summaryLines } from '../../../node/admin/previews/lines.ts';
import type { Preview } from '../../../node/admin/previews/preview.ts';
import { controlOf } from '../../cli/support/real-node.ts';
import { declareDelayed, HOUR_MS } from '../../plugins/delayed/support.ts';
import { fill, numbers } from '../../plugins/management/messages/support.ts';
import { startApiNode } from '../../plugins/management/support/api.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';

const dataDir = temporaryFolder('operations');
const plugins = ['rabbitmq_shovel', 'rabbitmq_federation', 'rabbitmq_delayed_message_exchange'];
const { node, api, amqpUrl } = await startApiNode({ after }, { dataDir, admin: true, mqtt: true, plugins });
const control = controlOf(node.ports.admin, join(dataDir, '.erlang.cookie'));

/** The virtual host and its user have the name `v`. In the table, it is written `V`. It has a queue `q` with 5 messages. */
interface Scene {
  readonly v: string;
  readonly channel: ConfirmChannel;
}

interface Case {
  readonly arrange?: (scene: Scene) => Promise<unknown>;
  /** The path of DELETE, or the path and the body of PUT. */
  readonly http?: string | readonly [string, object];
  readonly line?: string;
  readonly file?: object;
  /** The sentences of the preview, or the reason of the refusal. */
  readonly says: RegExp;
  readonly isRefused?: true;
  readonly lost?: number;
  readonly closed?: number;
}

const put = (path: string, body: object) => (scene: Scene) =>
  api.ok('PUT', named(`/api/${path}`, scene), named(JSON.stringify(body), scene));
const named = (text: string, { v }: Scene): string => text.replace(/(?<![A-Za-z])V\b/g, v);
const hold = ({ channel }: Scene) => channel.get('q');
const rights = (read: string) => ({ configure: '.*', write: '.*', read });

async function delay({ channel }: Scene): Promise<void> {
  const publish = await declareDelayed(channel, 'later');
  for (const body of numbers(3)) publish(body, HOUR_MS);
  await channel.waitForConfirms();
}

/** The user consumes `q` and an auto-delete queue with 40 messages on one channel, and `other` on another. */
async function consume({ v, channel }: Scene): Promise<void> {
  await channel.assertQueue('auto', { autoDelete: true });
  await channel.assertQueue('other');
  await fill(channel, 'auto', numbers(40));
  const connection = (await connect(`${amqpUrl.replace('//', `//${v}:secret@`)}/${v}`)).on('error', () => {});
  for (const queues of [['q', 'auto'], ['other']]) {
    const own = (await connection.createChannel()).on('error', () => {});
    await own.prefetch(1);
    for (const queue of queues) await own.consume(queue, () => {}, { consumerTag: `of-${queue}` });
  }
}

async function subscribe({ v }: Scene): Promise<void> {
  for (const clientId of ['a', 'b']) {
    const login = { username: `${v}:${v}`, password: 'secret', clientId, reconnectPeriod: 0 };
    const client = await connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, login);
    await client.on('error', () => {}).subscribeAsync('a/news', { qos: 1 });
  }
}

/** Lets 4 messages wait for a link from the exchange `x`. Its queue is paused. */
async function link(scene: Scene, queuePrefix: string): Promise<void> {
  const bindings = () => api.ok('GET', `/api/exchanges/${scene.v}/x/bindings/source`);
  await eventually(true, async () => (await bindings()).length > 0);
  const find = async () =>
    (await rowsOf(scene.v)).find(({ name, consumers }) => name.startsWith(queuePrefix) && consumers === 1);
  await eventually(true, async () => (await find()) !== undefined);
  const { name } = (await find())!;
  await api.ok('PUT', `/api/queues/${scene.v}/${encodeURIComponent(name)}/pause`);
  await fill(scene.channel, name, numbers(4));
}

/** Federates the auto-delete exchange `down` through the policy `fed` and the set `set`. */
async function federate(scene: Scene): Promise<void> {
  await scene.channel.assertExchange('x', 'fanout');
  await scene.channel.assertExchange('down', 'fanout', { autoDelete: true });
  await scene.channel.bindQueue('q', 'down', '');
  await put('parameters/federation-upstream/V/up', { value: { uri: 'amqp://', exchange: 'x' } })(scene);
  await put('parameters/federation-upstream-set/V/set', { value: [{ upstream: 'up' }] })(scene);
  await put('policies/V/fed', { pattern: '^down$', definition: { 'federation-upstream-set': 'set' } })(scene);
  await link(scene, 'federation');
}

const UNFEDERATED = { arrange: federate, says: /4 messages in queue 'federation: .* will stay there/, closed: 1 };
const overriding = (definition: object) => ['policies/V/top', { pattern: '^down$', priority: 1, definition }] as const;

const OTHER_UPSTREAM = { pattern: '^down$', definition: { 'federation-upstream': 'other' } };
const importing = (component: string, name: string, value: object) => ({
  ...UNFEDERATED,
  file: { parameters: [{ vhost: 'V', component, name, value }] },
  says: /^Stops 1 exchange link\.\nwarning: 4 messages in queue 'federation: .* will stay there/,
});

const SHOVEL = { 'src-uri': 'amqp:///V', 'dest-uri': 'amqp:///V', 'dest-queue': 'out' };
const SHORT = { pattern: '^q$', definition: { 'max-length': 2 } };

const CASES: Readonly<Record<string, Case>> = {
  purge: {
    arrange: hold,
    http: 'queues/V/q/contents',
    line: 'purge_queue q',
    says: /^4 messages will be lost.*1 unack/s,
    lost: 4,
  },
  'purge above its limit': {
    http: 'queues/V/q/contents?max-messages=4',
    line: 'purge_queue q --max-messages 4',
    says: /at most 4 messages, found 5/,
    isRefused: true,
  },
  'purge of a stream': {
    arrange: put('queues/V/s', { arguments: { 'x-queue-type': 'stream' } }),
    http: 'queues/V/s/contents',
    line: 'purge_queue s',
    says: /purge not supported/,
    isRefused: true,
  },
  'delete a queue': {
    arrange: consume,
    http: 'queues/V/q',
    line: 'delete_queue q',
    says: /^5 messages.*1 consumer will be cancelled/s,
    lost: 5,
    closed: 1,
  },
  'delete a queue if it is empty': {
    http: 'queues/V/q?if-empty=true',
    line: 'delete_queue q -e',
    says: /not empty/,
    isRefused: true,
  },
  'delete a queue above its limit': {
    arrange: hold,
    http: 'queues/V/q?max-messages=4',
    line: 'delete_queue q --max-messages 4',
    says: /found 5/,
    isRefused: true,
  },
  'delete a delayed exchange': {
    arrange: delay,
    http: 'exchanges/V/later',
    says: /^3 messages that it stores and 1 binding/,
    lost: 3,
  },
  'delete an exchange if it is unused': {
    arrange: delay,
    http: 'exchanges/V/later?if-unused=true',
    says: /in use/,
    isRefused: true,
  },
  'delete a system exchange': { http: 'exchanges/V/amq.topic', says: /Access refused/, isRefused: true },
  'delete a vhost': {
    arrange: async (scene) => {
      await delay(scene);
      await put('policies/V/long', { pattern: 'none', definition: { expires: 1000 } })(scene);
      await put('parameters/federation-upstream/V/up', { value: { uri: 'amqp://' } })(scene);
      const value = { 'src-uri': 'amqp://', 'src-queue': 'none', 'dest-uri': 'amqp:///V' };
      await put('parameters/shovel/%2F/into-V', { value })(scene);
    },
    http: 'vhosts/V',
    line: 'delete_vhost V',
    says: /^8 messages and 2 queues.*3 messages that exchanges store.*upstream: 'up'.*policy: 'long'.*shovel 'into-V' in vhost '\/' connects/s,
    lost: 8,
  },
  'delete a protected vhost': {
    arrange: ({ v }) => api.ok('POST', `/api/vhosts/${v}/deletion/protection`),
    http: 'vhosts/V',
    line: 'delete_vhost V',
    says: /protected from deletion/,
    isRefused: true,
  },
  'delete a user': {
    arrange: consume,
    http: 'users/V',
    line: 'delete_user V',
    says: /closes 1 connection.*40 messages will be lost with 1 .*'auto'/s,
    lost: 40,
    closed: 3,
  },
  'delete a shovel': {
    arrange: async (scene) => {
      await scene.channel.assertExchange('x', 'fanout');
      await put('parameters/shovel/V/s', { value: { ...SHOVEL, 'src-exchange': 'x' } })(scene);
      await link(scene, 'shovel');
    },
    http: 'parameters/shovel/V/s',
    line: 'clear_parameter shovel s',
    says: /^Stops 1 link.*4 messages in queue 'shovel: s -> .* will stay there/s,
    closed: 1,
  },
  'delete an upstream': {
    arrange: async (scene) => {
      for (const name of ['x', 'down']) await scene.channel.assertExchange(name, 'fanout');
      await scene.channel.bindQueue('q', 'down', '');
      await put('parameters/federation-upstream/V/up', { value: { uri: 'amqp://', exchange: 'x' } })(scene);
      await put('policies/V/all', { pattern: '^down$', definition: { 'federation-upstream-set': 'all' } })(scene);
      await put('policies/V/idle', { pattern: 'none', definition: { 'federation-upstream': 'up' } })(scene);
      await put('policies/V/other', { pattern: 'none', definition: { 'federation-upstream-pattern': '^x' } })(scene);
      await link(scene, 'federation');
    },
    http: 'parameters/federation-upstream/V/up',
    line: 'clear_parameter federation-upstream up',
    says: /^Stops 1 link: 'exchange down from up.*4 messages in queue .* will stay there.*2 policies: 'all', 'idle'\./s,
    closed: 1,
  },
  'delete a federation policy': { ...UNFEDERATED, http: 'policies/V/fed', line: 'clear_policy fed' },
  'override a federation policy': { ...UNFEDERATED, http: overriding({ 'alternate-exchange': 'amq.direct' }) },
  'override a federation policy with the same upstream': {
    arrange: federate,
    http: overriding({ 'federation-upstream': 'up' }),
    says: /^Changes 1 exchange\.$/,
  },
  'name another upstream in a policy': {
    ...UNFEDERATED,
    arrange: async (scene) => {
      await federate(scene);
      await put('parameters/federation-upstream/V/other', { value: { uri: 'amqp://', exchange: 'amq.fanout' } })(scene);
    },
    closed: 0, // a new link takes its place
    http: ['policies/V/fed', OTHER_UPSTREAM],
    file: { policies: [{ vhost: 'V', name: 'fed', ...OTHER_UPSTREAM }] },
    says: /^Changes 1 exchange\. Stops 1 exchange link\.\n.*4 messages in queue 'federation: .* will stay there/,
  },
  'change an upstream set': importing('federation-upstream-set', 'set', [{ upstream: 'other' }]),
  'change the exchange of an upstream': {
    ...importing('federation-upstream', 'up', { uri: 'amqp://', exchange: 'amq.fanout' }),
    closed: 0, // a new link takes its place
  },
  'delete an upstream set': { ...UNFEDERATED, http: 'parameters/federation-upstream-set/V/set' },
  'delete a federated exchange': { ...UNFEDERATED, http: 'exchanges/V/down' },
  'delete the last queue of a federated exchange': { ...UNFEDERATED, http: 'queues/V/q', lost: 5 },
  'narrow the right to read': {
    arrange: consume,
    http: ['permissions/V/V', rights('auto|other')],
    line: 'set_permissions V .* .* auto|other',
    says: /40 messages will be lost.*Closes 2 consumers: 'of-q', 'of-auto'/s,
    lost: 40,
    closed: 2,
  },
  'keep the right to read': {
    arrange: consume,
    http: ['permissions/V/V', { ...rights('.*'), write: '' }],
    line: 'set_permissions V .*  .*',
    says: /^The user loses.*\nwarning: A refused publish.*$/,
  },
  'clear permissions': {
    arrange: consume,
    http: 'permissions/V/V',
    line: 'clear_permissions V',
    says: /Closes 3 consumers/,
    lost: 40,
    closed: 3,
  },
  'narrow a topic right': {
    arrange: subscribe,
    http: ['topic-permissions/V/V/amq.topic', { write: '', read: '^{client_id}\\.' }],
    line: 'set_topic_permissions V amq.topic  ^{client_id}\\.',
    says: /Closes 1 consumer: .* 1 queue: 'mqtt-subscription-bqos1'/,
    closed: 1,
  },
  'set a policy': {
    http: ['policies/V/short', SHORT],
    line: 'set_policy short ^q$ {"max-length":2}',
    file: { policies: [{ vhost: 'V', name: 'short', ...SHORT }] },
    says: /3 messages will be dropped/,
    lost: 3,
  },
};

interface Row {
  readonly name: string;
  readonly messages: number;
  readonly consumers: number;
}

async function rowsOf(v: string): Promise<readonly Row[]> {
  const { code, out } = await control(`list_queues -p ${v} name messages consumers --formatter json`);
  return code === 0 ? JSON.parse(out) : [];
}

async function totalsOf({ v }: Scene): Promise<{ messages: number; consumers: number }> {
  const rows = await rowsOf(v);
  const delayed = (await api.request('GET', `/api/exchanges/${v}/later`)).json.messages_delayed ?? 0;
  const sum = (key: 'messages' | 'consumers') => rows.reduce((total, row) => total + row[key], 0);
  return { messages: sum('messages') + delayed, consumers: sum('consumers') };
}

let sceneCount = 0;

async function newScene(): Promise<Scene> {
  const v = `v${++sceneCount}`;
  await api.ok('PUT', `/api/vhosts/${v}`);
  await api.ok('PUT', `/api/users/${v}`, { password: 'secret', tags: '' });
  await api.ok('PUT', `/api/permissions/${v}/${v}`, rights('.*'));
  const channel = await (await connect(`${amqpUrl}/${v}`, { noDelay: true }))
    .on('error', () => {})
    .createConfirmChannel();
  await channel.assertQueue('q');
  await fill(channel, 'q', numbers(5));
  return { v, channel };
}

/** `text` has the sentences of a preview, or the reason of a refusal. */
type Transport = (
  scene: Scene,
  one: Case,
  isPreview: boolean,
) => Promise<{ isOk: boolean; text: string; lost?: number }>;

const answerOf = (status: number, preview: Preview | null, text: string) =>
  status < 300 && preview
    ? { isOk: true, text: summaryLines(preview).join('\n'), lost: preview.dropped_messages }
    : { isOk: status < 300, text };

const TRANSPORTS: Readonly<Record<'http' | 'line' | 'file', Transport>> = {
  async http(scene, { http }, isPreview) {
    const [path, body] = typeof http === 'string' ? [named(http, scene)] : [named(http![0], scene), http![1]];
    const fields = Object.entries(body ?? { delete: true }).map(([key, it]) => [
      key,
      typeof it === 'string' ? it : JSON.stringify(it),
    ]);
    const { status, json, text } = isPreview
      ? await api.request('GET', `/api/preview/${path}${path.includes('?') ? '&' : '?'}${new URLSearchParams(fields)}`)
      : await api.request(body ? 'PUT' : 'DELETE', `/api/${path}`, body);
    return answerOf(status, json, text);
  },
  async line(scene, { line }, isPreview) {
    const { code, out, err } = await control(
      `-p ${scene.v} ${named(line!, scene)}${isPreview ? ' --dry-run --formatter json' : ''}`,
    );
    return { isOk: code === 0, text: code === 0 && isPreview ? JSON.parse(out).effects.join('\n') : err };
  },
  async file(scene, { file }, isPreview) {
    const { status, json, text } = await api.request(
      'POST',
      `/api/definitions?dry_run=${isPreview}`,
      named(JSON.stringify(file), scene),
    );
    return answerOf(status, json?.policies, text);
  },
};

describe('a change does what its preview has said', { concurrency: true }, () => {
  for (const [title, one] of Object.entries(CASES)) {
    const names = (['http', 'line', 'file'] as const).filter((name) => name in one);
    for (const name of names) {
      test(`${title}, by ${name}`, async () => {
        const scene = await newScene();
        await one.arrange?.(scene);
        const { lost = 0, closed = 0, isRefused = false } = one;
        const before = await totalsOf(scene);
        const previews = await Promise.all(names.map((each) => TRANSPORTS[each](scene, one, true)));
        for (const preview of previews) {
          assert.match(preview.text.replaceAll(scene.v, 'V'), one.says);
          assert.equal(preview.isOk, !isRefused);
          if (preview.isOk) assert.deepEqual([preview.text, preview.lost ?? lost], [previews[0]!.text, lost]);
        }
        assert.deepEqual(await totalsOf(scene), before);
        const result = await TRANSPORTS[name](scene, one, false);
        assert.equal(result.isOk, !isRefused, result.text);
        if (isRefused) assert.match(result.text, one.says);
        await eventually({ messages: before.messages - lost, consumers: before.consumers - closed }, () =>
          totalsOf(scene),
        );
      });
    }
  }
});

test('the mark of a preview keeps each transport from destroying as many other messages', async () => {
  for (const one of [CASES['purge']!, CASES['delete a queue']!, CASES['delete a vhost']!]) {
    for (const name of ['http', 'line'] as const) {
      const scene = await newScene();
      const guarded = async (): Promise<Case> => {
        const { out } = await control(`-p ${scene.v} ${named(one.line!, scene)} --dry-run`);
        const [, flags, until] = /add (--until (\S+).*)/.exec(out)!;
        return { ...one, http: `${one.http}?until=${until}`, line: `${one.line} ${flags}` };
      };
      const outdated = await guarded();
      for (const _ of numbers(5)) await scene.channel.get('q', { noAck: true });
      await fill(scene.channel, 'q', numbers(4));
      const { isOk, text } = await TRANSPORTS[name](scene, outdated, false);
      if (one === CASES['purge']) assert.ok(isOk, text);
      else assert.match(text, /messages have arrived since the count/);
      assert.equal((await totalsOf(scene)).messages, 4);
      const current = await guarded();
      await scene.channel.get('q', { noAck: true });
      assert.deepEqual(
        [(await TRANSPORTS[name](scene, current, false)).isOk, (await totalsOf(scene)).messages],
        [true, 0],
      );
    }
  }
});

test('a cancellation of delayed messages is counted first, and leaves the later ones', async () => {
  for (const filter of ['--all', '--routing-key k']) {
    const scene = await newScene();
    const cancel = async (flags: string) =>
      JSON.parse(
        (await control(`cancel_delayed_messages -p ${scene.v} later ${filter} ${flags} --formatter json`)).out,
      );
    await delay(scene);
    const { matched, until } = await cancel('--dry-run');
    await delay(scene);
    assert.deepEqual(
      [matched, await cancel(`--until ${until}`), (await totalsOf(scene)).messages],
      [3, { cancelled: 3 }, 5 + 3],
    );
  }
});

test('a deletion counts the messages of the auto-delete exchanges that end with it', async () => {
  for (const [path, own] of [
    ['queues/V/q', 5],
    ['exchanges/V/between', 0],
  ] as const) {
    const scene = await newScene();
    const { channel } = scene;
    const target = named(path, scene);
    await channel.assertExchange('between', 'fanout', { autoDelete: true });
    await channel.bindQueue('q', 'between', '');
    const send = async (exchange: string): Promise<void> => {
      channel.publish(exchange, '', Buffer.from('job'), { headers: { 'x-delay': HOUR_MS } });
      await channel.waitForConfirms();
    };
    for (const name of ['ending', 'used']) {
      const values = { autoDelete: true, arguments: { 'x-delayed-type': 'fanout' } };
      await channel.assertExchange(name, 'x-delayed-message', values);
      await channel.bindExchange('between', name, '');
      await send(name);
    }
    await channel.bindExchange('amq.fanout', 'used', '');
    const preview = (): Promise<Preview> => api.ok('GET', `/api/preview/${target}?delete=true`);
    const outdated = await preview();
    assert.equal(outdated.dropped_messages, own + 1);
    assert.match(summaryLines(outdated).join('\n'), /1 message in 1 auto-delete exchange: 'ending'/);
    await send('ending');
    const { until } = await preview();
    for (const [guard, status] of [
      [`until=${outdated.until}`, 412],
      [`max-messages=${own + 1}`, 412],
      [`until=${until}&max-messages=${own + 2}`, 204],
    ] as const) {
      assert.equal((await api.request('DELETE', `/api/${target}?${guard}`)).status, status, guard);
    }
    const statusOf = async (name: string) => (await api.request('GET', `/api/exchanges/${scene.v}/${name}`)).status;
    await eventually([404, 200], () => Promise.all(['ending', 'used'].map(statusOf)));
  }
});

test('the deletion of a vhost leaves the messages that wait for its shovel in another one', async () => {
  const [source, owner] = [await newScene(), await newScene()];
  await source.channel.assertExchange('x', 'fanout');
  const value = { ...SHOVEL, 'src-uri': `amqp:///${source.v}`, 'src-exchange': 'x' };
  await put('parameters/shovel/V/s', { value })(owner);
  await link(source, 'shovel');
  const { dropped_messages: lost, until } = await api.ok('GET', `/api/preview/vhosts/${owner.v}?delete=true`);
  assert.equal(lost, 5);
  await api.ok('DELETE', `/api/vhosts/${owner.v}?max-messages=${lost}&until=${until}`);
  const watched = async () =>
    (await api.ok('GET', '/api/tasks')).find(({ vhost }: { vhost: string }) => vhost === owner.v);
  await eventually({ messages: 4 }, async () => (await watched())?.gauges);
  assert.equal((await totalsOf(source)).messages, 5 + 4);
});

test('the preview of a rejection counts the dead letters that find no queue or no room', async () => {
  for (const [values, says, lost, waiting = 0] of [
    [{}, /3 messages will be lost, because the queue has no dead-letter exchange/, 3],
    [
      { deadLetterExchange: 'none' },
      /3 messages will wait while there is room, because exchange 'none' does not/,
      0,
      3,
    ],
    [{ deadLetterExchange: 'amq.direct' }, /^1 of the next 3 .*2 messages will be lost.*routing keys: 'b', 'c'\.$/s, 2],
    [{ deadLetterExchange: 'amq.direct', deadLetterRoutingKey: 'a' }, /^3 of the next 3 [^\n]*$/, 0],
    [{ deadLetterExchange: '', deadLetterRoutingKey: 'small' }, /^1 of .*2 messages will wait.*'small' is full/s, 0, 2],
    [{ deadLetterExchange: 'amq.match' }, /^1 of .*2 messages will wait.*2 queues are full: /s, 0, 2],
    [{ deadLetterExchange: 'amq.topic' }, /^3 of the next 3 [^\n]*$/, 0],
  ] as const) {
    const scene = await newScene();
    const { v, channel } = scene;
    await channel.assertQueue('jobs', values);
    await channel.assertQueue('small', { maxLength: 1, overflow: 'reject-publish' });
    await channel.assertQueue('full', { maxLength: 0, overflow: 'reject-publish' });
    for (const name of ['small', 'full']) await channel.bindQueue(name, 'amq.match', '');
    for (const name of ['q', 'full']) await channel.bindQueue(name, 'amq.topic', 'blind');
    await channel.bindQueue('jobs', 'amq.fanout', '');
    await channel.bindQueue('q', 'amq.direct', 'a');
    for (const key of 'abcd') channel.publish('amq.fanout', key, Buffer.from(key), { BCC: ['blind'] });
    await channel.waitForConfirms();
    const preview: Preview = await api.ok('GET', `/api/preview/queues/${v}/jobs/reject?count=3`);
    assert.match(summaryLines(preview).join('\n'), says);
    assert.equal(preview.dropped_messages, lost);
    await api.ok('POST', `/api/queues/${v}/jobs/get`, { count: 3, ackmode: 'reject_requeue_false', encoding: 'auto' });
    await eventually(9 - lost - waiting, async () => (await totalsOf(scene)).messages);
  }
});

test('the preview of a rejection refuses a stream, and does not know the order of groups', async () => {
  const { v, channel } = await newScene();
  await channel.assertQueue('stream', { arguments: { 'x-queue-type': 'stream' } });
  const get = { count: 1, ackmode: 'reject_requeue_false', encoding: 'auto' };
  const { status, json } = await api.request('GET', `/api/preview/queues/${v}/stream/reject`);
  assert.deepEqual([status, json], [400, (await api.request('POST', `/api/queues/${v}/stream/get`, get)).json]);
  const values = { deadLetterExchange: '', deadLetterRoutingKey: 'q' };
  await channel.assertQueue('jobs', { ...values, arguments: { 'x-message-group-by': 'routing-key' } });
  await fill(channel, 'jobs', numbers(2));
  const preview: Preview = await api.ok('GET', `/api/preview/queues/${v}/jobs/reject?count=2`);
  assert.match(summaryLines(preview).join('\n'), /^2 of the first 2 messages would .*\nproblem: .*is unknown/);
});
