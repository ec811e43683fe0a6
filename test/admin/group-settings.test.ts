/** The settings of single message groups on a real node: permissions, mistakes, limits, exports and imports. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { addUser, fill, numbers, startWithChannel } from '../plugins/management/messages/support.ts';
import { eventually } from '../support/wait-for.ts';
import { applyFix, fixesOf } from './explain/support.ts';

const operation = (name: string): string => `/api/operations/${name}_message_group/%2F`;
const ACME = { queue: 'q', key: 'acme' };

async function start(context: TestContext) {
  const started = await startWithChannel(context);
  const { api, channel } = started;
  await channel.assertQueue('q', { arguments: { 'x-message-group-by': 'correlation-id' } });
  const exported = async (): Promise<object[]> => {
    const { message_groups: rows = [] } = await api.ok('GET', '/api/definitions');
    return rows.flatMap(({ groups }: { groups: object[] }) => groups);
  };
  return { ...started, exported };
}

test('each command changes only its own fields, needs the configure permission, and names a mistake', async (context) => {
  const { api, channel, exported } = await start(context);
  const stranger = await addUser(api, 'stranger', '.*', '.*', 'administrator');
  for (const [action, settings, expected] of [
    ['set', { rate: 5, concurrency: 2 }, { rate: 5, concurrency: 2 }],
    ['pause', undefined, { rate: 5, concurrency: 2, paused: true }],
    ['set', { 'max-length': 9 }, { 'max-length': 9, paused: true }],
    ['resume', undefined, { 'max-length': 9 }],
    ['pause', undefined, { 'max-length': 9, paused: true }],
    ['clear', undefined, null],
  ] as const) {
    assert.equal((await stranger.request('POST', operation(action), { ...ACME, settings })).status, 401);
    await api.ok('POST', operation(action), { ...ACME, settings });
    assert.deepEqual(await exported(), expected ? [{ key: 'acme', ...expected }] : []);
    const rows = await api.ok('GET', '/api/operations/list_message_groups/%2F?queue=q');
    assert.deepEqual(rows[0]?.settings ?? null, expected);
  }
  for (const [settings, reason] of [
    [{ rate: 0 }, /rate: expected an integer above 0/],
    [{ concurrency: '2' }, /concurrency: expected an integer/],
    [{ paused: true }, /"paused": expected one of rate, concurrency, max-length/],
    [[], /expected a JSON object/],
  ] as const) {
    assert.match((await api.request('POST', operation('set'), { ...ACME, settings })).json.reason, reason);
  }
  const pause = (chars: number) => api.request('POST', operation('pause'), { queue: 'q', key: 'f'.repeat(chars) });
  assert.match((await pause(511)).json.reason, /key: expected a text that list_message_groups shows/);
  assert.ok((await pause(510)).status < 300);
  await channel.deleteQueue('q');
  await channel.assertQueue('q');
  assert.deepEqual(await exported(), []);
});

test('an export with 10,000 groups can be imported, and a further group is refused', async (context) => {
  const { api, channel, exported } = await start(context);
  const groups = numbers(10_000).map((key) => ({ key: key.padStart(60, '0'), rate: 5, paused: true }));
  await api.ok('POST', '/api/definitions/%2F', { message_groups: [{ queue: 'q', groups }] });
  assert.match((await api.request('POST', operation('pause'), ACME)).json.reason, /can have settings for 10000 groups/);
  const definitions = await api.ok('GET', '/api/definitions');
  await channel.deleteQueue('q');
  await api.ok('POST', '/api/definitions', definitions);
  assert.deepEqual(await exported(), groups);

  const wrong = { message_groups: [{ queue: 'q', groups: [{ key: 'acme', rat: 5 }] }] };
  assert.match((await api.request('POST', '/api/definitions/%2F', wrong)).json.reason, /group "acme": "rat": expected/);
});

test('a group with settings is listed behind larger ones, and any group is found by its key', async (context) => {
  const { api, channel } = await start(context);
  await api.ok('POST', operation('pause'), ACME);
  await api.ok('POST', operation('set'), { queue: 'q', key: 'idle', settings: { 'max-length': 1 } }); // the queue then sorts ahead
  const keys = ['acme', 'small', 'small', 'large', 'large', 'large'];
  await fill(channel, 'q', keys, (i) => ({ correlationId: keys[i]! }));
  const listed = async (query: string) =>
    (await api.ok('GET', `/api/operations/list_message_groups/%2F?queue=q&limit=1${query}`)).map(
      ({ key, waiting }: { key: string; waiting: number }) => `${key} ${waiting}`,
    );
  await eventually(['large 3', 'acme 1', 'idle 0'], () => listed(''));
  assert.deepEqual([await listed('&key=small'), await listed('&key=new')], [['small 2'], ['new 0']]);
  assert.deepEqual(await listed('&key=small&sort=oldest-running'), ['small 2']);

  const stranger = await addUser(api, 'stranger', '', '');
  assert.deepEqual(await fixesOf(stranger, 'queue/%2F/q'), []); // a fix would reveal the key
  await applyFix(api, 'queue/%2F/q', 'resume-group');
  assert.deepEqual(await listed(''), ['large 3', 'idle 0']);
});

test('of more than 1,000 groups with settings, the paused ones are listed first', async (context) => {
  const { api } = await start(context);
  const groups = numbers(1001).map((key) => ({ key, rate: 5, paused: key === '1000' }));
  await api.ok('POST', '/api/definitions/%2F', { message_groups: [{ queue: 'q', groups }] });
  const rows = await api.ok('GET', '/api/operations/list_message_groups/%2F?queue=q');
  assert.deepEqual([rows.length, rows[0].key], [1000, '1000']);
});

test('a group can exceed the policy, but not the operator policy', async (context) => {
  const { api, channel } = await start(context);
  const limit = (kind: string, length: number) =>
    api.ok('PUT', `/api/${kind}/%2F/p`, { pattern: '^q$', definition: { 'message-group-max-length': length } });
  const send = (key: string) =>
    fill(channel, 'q', ['job'], () => ({ correlationId: key })).then(
      () => 1,
      () => 0,
    );
  const offer = async (key: string): Promise<number> => ((await send(key)) === 0 ? 0 : 1 + (await offer(key)));
  await limit('policies', 2);
  await limit('operator-policies', 5);
  await api.ok('POST', operation('set'), { ...ACME, settings: { 'max-length': 100 } });
  assert.deepEqual([await offer('acme'), await offer('other')], [5, 2]);
});

test('an import, as at the start of a node, ends a pause only if it says so', async (context) => {
  const { api, exported } = await start(context);
  const load = (group: object) =>
    api.ok('POST', '/api/definitions/%2F', { message_groups: [{ queue: 'q', groups: [{ key: 'acme', ...group }] }] });
  await load({ concurrency: 2 });
  await api.ok('POST', operation('pause'), ACME);
  await load({ rate: 5 });
  assert.deepEqual(await exported(), [{ key: 'acme', rate: 5, paused: true }]);
  await load({ rate: 5, paused: false });
  assert.deepEqual(await exported(), [{ key: 'acme', rate: 5 }]);
});

test('a full group takes the dead letters of a retry queue with default settings', async (context) => {
  const { api, channel } = await start(context);
  const ofAcme = () => ({ correlationId: 'acme' });
  await api.ok('POST', operation('set'), { ...ACME, settings: { 'max-length': 1 } });
  await fill(channel, 'q', ['job'], ofAcme);
  await channel.assertQueue('retry', { messageTtl: 1, deadLetterExchange: '', deadLetterRoutingKey: 'q' });
  await fill(channel, 'retry', numbers(3), ofAcme);
  await eventually(4, async () => (await channel.checkQueue('q')).messageCount);
  await assert.rejects(fill(channel, 'q', ['job'], ofAcme), /nacked/);
});

test('a key as it is listed pauses its group, also with an invisible character', async (context) => {
  const { api, channel } = await start(context);
  await api.ok('POST', operation('set'), { ...ACME, settings: { 'max-length': 1 } }); // the queue then sorts ahead
  await fill(channel, 'q', ['job'], () => ({ correlationId: 'نرم\u200cافزار' }));
  const first = async () => (await api.ok('GET', '/api/operations/list_message_groups/%2F?queue=q'))[0];
  await eventually(1, async () => (await first()).waiting);
  const { key } = await first();
  await api.ok('POST', operation('pause'), { queue: 'q', key });
  assert.equal(await channel.get('q'), false);
});
