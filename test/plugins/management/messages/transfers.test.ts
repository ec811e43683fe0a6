/** Copy, move and delete over HTTP, on one node. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { KEPT_COUNT_MAX, RUNNING_COUNT_MAX } from '../../../../node/admin/messages/transfers.ts';
import type { StartNodeOptions } from '../../../../node/index.ts';
import { temporaryFolder } from '../../../support/temporary-folder.ts';
import {
  addUser,
  drain,
  drainTexts,
  endOf,
  fill,
  messagesPath,
  numbers,
  peekAll,
  peekTexts,
  startWithChannel,
  transfer,
} from './support.ts';

const target = { queue: 'to' };
const PATH = messagesPath('from');

async function start(context: TestContext, count: number, options: StartNodeOptions = {}) {
  const started = await startWithChannel(context, options);
  for (const name of ['from', 'to']) await started.channel.assertQueue(name);
  await fill(started.channel, 'from', numbers(count), (i) => ({ persistent: true, headers: { rest: i % 3 } }));
  return started;
}

test('a move from the middle of a queue on disk keeps both queues in order and survives a restart', async (context) => {
  const options = { config: { 'warren.queue_window_bytes': 65_536 }, dataDir: temporaryFolder('move') };
  const { api, node } = await start(context, 3000, options);
  const status = await transfer(api, 'move', 'from', { target, filter: { headers: { rest: 1 } } });
  assert.deepEqual([status.state, status.examined, status.published, status.removed], ['finished', 3000, 1000, 1000]);
  await node.stop();
  const { channel } = await startWithChannel(context, options);
  assert.deepEqual(
    await drainTexts(channel, 'to'),
    numbers(3000).filter((_, i) => i % 3 === 1),
  );
  assert.deepEqual(
    await drainTexts(channel, 'from'),
    numbers(3000).filter((_, i) => i % 3 !== 1),
  );
});

test('each action changes the selected messages only', async (context) => {
  const { api, channel } = await start(context, 5);
  await channel.bindQueue('to', 'amq.direct', 'key');
  const ids = (await peekAll(api, 'from')).map(({ id }) => id);
  for (const [action, body, matched, unroutable, from, to] of [
    ['move', { target, dry_run: true }, 5, 0, '01234', ''],
    ['delete', { filter: { body: '1' }, dry_run: true }, 1, 0, '01234', ''],
    ['delete', { ids: [] }, 0, 0, '01234', ''],
    ['copy', { target, count: 2 }, 2, 0, '01234', '01'],
    ['move', { target: { exchange: 'amq.direct' } }, 5, 5, '01234', ''],
    ['move', { target: { exchange: 'amq.direct', routing_key: 'key' }, ids: [ids[3], ids[1]] }, 2, 0, '024', '13'],
    ['delete', { ids: [ids[1], ids[2]] }, 1, 0, '04', ''],
    ['copy', { target: { queue: 'from' }, rate: 10 }, 2, 0, '0404', ''],
  ] as const) {
    const status = await transfer(api, action, 'from', body);
    const contents = [(await peekTexts(api, 'from')).join(''), (await drainTexts(channel, 'to')).join('')];
    assert.deepEqual(
      [status.state, status.matched, status.unroutable, ...contents],
      ['finished', matched, unroutable, from, to],
    );
  }
});

test('a dead letter returns to its own queue only, with its former routing key if the user may use it', async (context) => {
  const { api, channel } = await start(context, 1);
  await channel.assertQueue('jobs', { deadLetterExchange: '', deadLetterRoutingKey: 'from' });
  for (const name of ['jobs', 'to']) await channel.bindQueue(name, 'amq.direct', 'job');
  for (const [client, address] of [
    [api, 'amq.direct job'],
    [await addUser(api, 'al', 'from', 'jobs'), ' jobs'],
  ] as const) {
    channel.publish('amq.direct', 'job', Buffer.from('failed'), { messageId: 'm' });
    await channel.waitForConfirms();
    await api.ok('POST', '/api/queues/%2F/jobs/get', { count: 1, ackmode: 'reject_requeue_false', encoding: 'auto' });
    const status = await transfer(client, 'move', 'from', { target: { origin: true } });
    const { fields, properties } = (await drain(channel, 'jobs'))[0]!;
    assert.deepEqual([`${fields.exchange} ${fields.routingKey}`, properties.messageId], [address, 'm']);
    assert.deepEqual(
      [status.unroutable, await peekTexts(api, 'from'), await drainTexts(channel, 'to')],
      [1, ['0'], ['failed']],
    );
  }
});

test('messages that the target refuses stay in the source', async (context) => {
  const { api, channel } = await start(context, 4);
  await channel.assertQueue('small', { maxLength: 2, arguments: { 'x-overflow': 'reject-publish' } });
  const { state } = await transfer(api, 'move', 'from', { target: { queue: 'small' } });
  assert.deepEqual(
    [state, await drainTexts(channel, 'small'), await drainTexts(channel, 'from')],
    ['failed', ['0', '1'], ['2', '3']],
  );
});

test('a transfer needs its permissions and a request without mistakes', async (context) => {
  const { api, channel } = await start(context, 1);
  const [reader, writer] = [await addUser(api, 'reader', '.*', ''), await addUser(api, 'writer', '', '.*')];
  for (const [client, action, body, status, reason] of [
    [reader, 'copy', { target }, 401, /queue 'to'/],
    [reader, 'move', { target: { exchange: 'amq.direct' } }, 401, /exchange 'amq.direct'/],
    [writer, 'move', { target }, 401, /queue 'from'/],
    [writer, 'delete', { count: 1 }, 401, /queue 'from'/],
    [api, 'move', { target: { queue: 'from' } }, 400, /expected another queue than 'from'/],
    [api, 'move', { target: { queue: 'none' } }, 404, /no queue 'none'/],
    [api, 'move', { target: { queue: 'to', origin: true } }, 400, /target: expected/],
    [api, 'move', { target, dryrun: true }, 400, /unknown field 'dryrun'/],
    [api, 'move?dry_run=true', { target }, 400, /in the body/],
    [api, 'move', { target, rate: 0 }, 400, /rate: expected/],
    [api, 'delete', { filter: { routingkey: 'a' } }, 400, /unknown field/],
    [api, 'delete', {}, 400, /purge/],
    [api, 'delete', { ids: Array(1001).fill('0-0-0-0') }, 400, /at most 1000/],
  ] as const) {
    const response = await client.request('POST', `${PATH}/${action}`, body);
    assert.equal(response.status, status, response.text);
    assert.match(response.json.reason, reason);
  }
  await fill(channel, 'from', ['signed'], () => ({ userId: 'guest' }));
  assert.match(
    (await transfer(await addUser(api, 'al', '.*', '.*'), 'move', 'from', { target })).reason,
    /impersonator/,
  );
  assert.deepEqual([await drainTexts(channel, 'from'), await drainTexts(channel, 'to')], [['0', 'signed'], []]);
});

test('a slow move keeps its rate, is hidden from other users, excludes a second transfer, and ends if its permission is revoked', async (context) => {
  const { api, channel } = await start(context, 2000);
  const [al, bo] = [await addUser(api, 'al', '.*', '.*'), await addUser(api, 'bo', '.*', '.*')];
  const startMs = performance.now();
  const { status, json: started } = await al.request('POST', `${PATH}/move`, { target, rate: 10 });
  assert.equal(status, 202);
  assert.ok(started.matched <= 1 + (performance.now() - startMs) / 100);
  assert.deepEqual(await bo.ok('GET', '/api/transfers/%2F'), []);
  assert.equal((await bo.request('DELETE', `/api/transfers/%2F/${started.id}`)).status, 404);
  assert.match((await bo.request('POST', `${PATH}/move`, { target })).json.reason, /already moving/);
  await addUser(api, 'al', '.*', '');
  assert.match((await endOf(api, started)).reason, /refused for user 'al'/);
  assert.deepEqual([...(await drainTexts(channel, 'to')), ...(await drainTexts(channel, 'from'))], numbers(2000));
});

test('revoking a login cancels the transfers of that user only', async (context) => {
  const { api, admin, alarms } = await start(context, 1);
  const users = [await addUser(api, 'al', '.*', '.*'), await addUser(api, 'bo', '.*', '.*')];
  alarms.set('disk', true);
  const [revoked, other] = await Promise.all(users.map((user) => user.ok('POST', `${PATH}/copy`, { target })));
  await admin.logins.revoke('al');
  alarms.set('disk', false);
  assert.deepEqual([(await endOf(api, revoked)).state, (await endOf(api, other)).state], ['cancelled', 'finished']);
});

test('transfers wait during an alarm and can be cancelled; their number is limited', async (context) => {
  const { api, channel, alarms } = await start(context, 1);
  alarms.set('disk', true);
  const all = await Promise.all(numbers(RUNNING_COUNT_MAX).map(() => api.ok('POST', `${PATH}/copy`, { target })));
  assert.deepEqual([all[0].state, all[0].reason], ['blocked', 'low on disk']);
  assert.match((await api.request('POST', `${PATH}/copy`, { target })).json.reason, /already runs 16/);
  await api.ok('DELETE', `/api/transfers/%2F/${all[0].id}`);
  alarms.set('disk', false);
  for (const one of all) assert.equal((await endOf(api, one)).state, one === all[0] ? 'cancelled' : 'finished');
  assert.equal((await channel.checkQueue('to')).messageCount, RUNNING_COUNT_MAX - 1);
  for (const _ of numbers(KEPT_COUNT_MAX)) await transfer(api, 'delete', 'from', { ids: [] });
  assert.equal((await api.ok('GET', '/api/transfers/%2F')).length, KEPT_COUNT_MAX);
});
