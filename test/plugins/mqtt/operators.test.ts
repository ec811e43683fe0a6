/** Operators find, explain and delete MQTT sessions. The tests share a node, and each has a vhost of its own. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { ClientHistory, EVENTS_PER_KIND_MAX } from '../../../node/plugins/mqtt/history.ts';
import { firstOf } from '../../../node/plugins/mqtt/operators/selection.ts';
import { controlOf } from '../../cli/support/real-node.ts';
import { Random } from '../../fuzz/core/random.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { eventually } from '../../support/wait-for.ts';
import { type ConnectFields, RawMqttClient } from './support/client.ts';
import { type MqttNode, startMqttNode } from './support/node.ts';
import { connect5, persistent, receiveTexts, subscriberOf, willOf } from './support/sessions.ts';

const DAY_MS = 86_400_000;
const FOR_EVER = 0xffff_ffff;
const ALL = { configure: '.*', write: '.*', read: '.*' };

const dataDir = temporaryFolder('mqtt-operators');
const node = await startMqttNode({ after }, { dataDir, admin: true });
const { api, port } = node;
const control = controlOf(node.node.ports.admin, join(dataDir, '.erlang.cookie'));

/** Creates a vhost with a user of the same name. */
async function tenant(name: string) {
  await api.ok('PUT', `/api/vhosts/${name}`, {});
  await api.ok('PUT', `/api/users/${name}`, { password: 'pw', tags: 'management' });
  for (const user of [name, 'guest']) await api.ok('PUT', `/api/permissions/${name}/${user}`, ALL);
  const login = { username: `${name}:${name}`, password: Buffer.from('pw') };
  const run = async (line: string) => (await control(`-q -p ${name} ${line}`)).out;
  return {
    login,
    run,
    api: api.as(name, 'pw'),
    ids: async (options = '') => (await run(`-s list_mqtt_sessions ${options}`.trim())).match(/^[^\t\n]+/gm) ?? [],
    /** Leaves a session with a subscription to its own id, which has been offline for this long. */
    leave: async (clientId: string, offlineMs = 0, fields: ConnectFields = {}) => {
      await (
        await subscriberOf(port, clientId, { ...persistent(clientId, FOR_EVER), ...login, ...fields })
      ).disconnect();
      await change(node, name, clientId, { disconnectedAtMs: node.parts.time.nowMs() - offlineMs });
    },
    send: async (topic: string) => {
      const client = await connect5(port, login);
      await client.publish(topic, 'command', { qos: 1 });
      await client.disconnect();
    },
  };
}

/** Changes the record of a session when its client has left. */
async function change({ parts: { metadata } }: MqttNode, vhost: string, clientId: string, fields: object) {
  const record = () => metadata.view.get('mqttSessions', rowKey(vhost, clientId))!;
  await eventually(true, () => record().disconnectedAtMs !== null);
  const reply = await metadata.propose({ type: 'put-mqtt-session', session: { ...record(), ...fields } });
  assert.equal(reply.type, 'ok');
}

function metric(name: string, state?: string): number | undefined {
  const { samples } = node.added.metrics.get('mqtt_session_metrics')!().find((one) => one.name === name)!;
  return samples.find(({ labels }) => labels['state'] === state)?.value;
}

test('sessions are selected by id, user, state and age', async () => {
  const { login, ids, leave, api: own } = await tenant('lists');
  await leave('Old-1', 8 * DAY_MS);
  await leave('old-2', 31 * DAY_MS, { username: 'lists:guest', password: Buffer.from('guest') });
  await leave('recent');
  await connect5(port, { ...login, clientId: 'clean' });
  await connect5(port, { ...login, ...persistent('kept') });
  for (const [options, expected] of Object.entries({
    '': ['Old-1', 'clean', 'kept', 'old-2', 'recent'],
    '--client-id old-2': ['old-2'],
    '--client-id old': [],
    '--search OLD': ['Old-1', 'old-2'],
    '--user lists': ['Old-1', 'clean', 'kept', 'recent'],
    '--state connected': ['clean', 'kept'],
    '--state offline --user guest': ['old-2'],
    '--offline-for 7d': ['Old-1', 'old-2'],
    '--offline-for 30d': ['old-2'],
  })) {
    assert.deepEqual(await ids(options), expected, options);
  }
  const { items, ...counts } = await own.ok('GET', '/api/mqtt/sessions?page=2&page_size=2&user=lists');
  assert.deepEqual(counts, { filtered_count: 4, item_count: 2, page: 2, page_count: 2, page_size: 2, total_count: 5 });
  assert.deepEqual(
    items.map((row: Record<string, unknown>) => [
      row['client_id'],
      row['state'],
      row['subscriptions'],
      row['expires_at'],
    ]),
    [
      ['kept', 'connected', 0, null],
      ['recent', 'offline', 1, null],
    ],
  );
});

test('a deletion takes the queues, the will and the subscriptions, and a dry run takes nothing', async () => {
  const { login, run, ids, leave, send } = await tenant('deletion');
  const watcher = await subscriberOf(port, 'will', { ...login, clientId: 'watcher' });
  await leave('gone-old', 31 * DAY_MS);
  await send('gone-old');
  const will = (text: string, delay: number) => ({ ...login, will: willOf('will', text, delay) });
  (await subscriberOf(port, '$share/g/t', { ...persistent('gone-delayed'), ...will('delayed', 600) })).destroy();
  const connected = await subscriberOf(port, 't', { ...persistent('gone-connected'), ...will('connected', 0) });
  await eventually(['gone-delayed', 'gone-old'], () => ids('--state offline'));
  assert.equal(
    await run('delete_mqtt_sessions --offline-for 30d --dry-run'),
    "session 'gone-old': offline for 31 days, 1 message\nDeletes 1 session with 1 message.\n",
  );
  assert.equal(
    await run('delete_mqtt_sessions --search gone'),
    'Deleted 3 sessions with 1 message, and the connection of 1 client.\n',
  );
  assert.match((await connected.next('disconnect')).properties?.reasonString ?? '', /an operator deleted the session/);
  assert.equal(await run('-s list_queues name'), 'mqtt-subscription-watcherqos1\n');
  assert.deepEqual(await ids(), ['watcher']);
  await send('will');
  assert.deepEqual(await receiveTexts(watcher, 1), ['command']);
  assert.match(await run('explain client gone-old'), /has no session.*\n.*\n.*ago: an operator deleted it/);
});

test('a deletion is refused without a criterion, with a wrong one, or if it would take more than was counted', async () => {
  const { ids, leave, api: own } = await tenant('guards');
  await leave('a');
  await leave('b');
  const mistyped = [' --state offline --ofline-for 7d', ' --state offline --queue a', ' --state offline a'];
  const invalid = ['', ' --user=', ' --state away', ' --offline-for 7', ' --state connected --offline-for 1d'];
  for (const options of [...invalid, ...mistyped])
    assert.equal((await control(`-p guards delete_mqtt_sessions${options}`)).code, 64, options);
  for (const [query, status] of Object.entries({
    '': 400,
    'user=': 400,
    'state=offline&ofline_for=7d': 400,
    'state=offline&max-sessions=1': 412,
  })) {
    assert.equal((await own.request('DELETE', `/api/mqtt/sessions/guards?${query}`)).status, status, query);
  }
  await api.ok('PUT', '/api/permissions/guards/guards', { ...ALL, configure: '^mqtt-subscription-a' });
  assert.equal((await own.request('DELETE', '/api/mqtt/sessions/guards?state=offline')).status, 401);
  assert.deepEqual(await ids(), ['a', 'b']);
  assert.equal((await own.ok('DELETE', '/api/mqtt/sessions/guards?client_id=a')).sessions, 1);
  assert.deepEqual(await ids(), ['b']);
});

test('a session is kept if its client returns between the selection and the deletion', async () => {
  const { login, leave, ids } = await tenant('returning');
  for (const id of ['back', 'away']) await leave(id, 31 * DAY_MS);
  const { metadata } = node.parts;
  const { propose } = metadata;
  let returned: Promise<unknown> | undefined;
  metadata.propose = async (command) => {
    if (command.type === 'end-mqtt-session' && command.vhost === 'returning')
      await (returned ??= connect5(port, { ...login, ...persistent('back') }));
    return propose.call(metadata, command);
  };
  const { sessions, kept } = await api.ok('DELETE', '/api/mqtt/sessions/returning?offline_for=30d');
  metadata.propose = propose;
  assert.deepEqual([sessions, kept, await ids()], [1, 1, ['back']]);
});

test('a tenant sees only the sessions of its vhosts, and only its own addresses', async () => {
  const [one, other] = [await tenant('one'), await tenant('other')];
  await other.leave('foreign');
  await connect5(port, { ...one.login, clientId: 'own' });
  await connect5(port, { username: 'one:guest', password: Buffer.from('guest'), clientId: 'neighbour' });
  const { items, total_count: total } = await one.api.ok('GET', '/api/mqtt/sessions');
  assert.deepEqual(
    [total, ...items.map((row: Record<string, unknown>) => [row['client_id'], row['connection'] !== null])],
    [2, ['neighbour', false], ['own', true]],
  );
  const explained = async (id: string) => JSON.stringify(await one.api.ok('GET', `/api/explain/client/one/${id}`));
  assert.match(await explained('own'), /127\.0\.0\.1/);
  assert.doesNotMatch(await explained('neighbour'), /127\.0\.0\.1/);
  assert.equal((await one.api.request('DELETE', '/api/connections/neighbour')).status, 404);
  await connect5(port, { ...one.login, clientId: 'neighbour' });
  assert.match(await explained('neighbour'), /an earlier connection ended [^(]* ago: another client/);
  for (const [method, path] of [
    ['GET', 'mqtt/sessions/other'],
    ['GET', 'mqtt/sessions/other/delete-preview?state=offline'],
    ['DELETE', 'mqtt/sessions/other?state=offline'],
    ['GET', 'explain/client/other/foreign'],
  ] as const) {
    assert.equal((await one.api.request(method, `/api/${path}`)).status, 404, path);
  }
});

test('a client id with control characters, slashes and markup stays text', async () => {
  const { login, run, api: own } = await tenant('texts');
  const id = 'a/../\u001b[2J\n<b>%2F';
  await connect5(port, { ...login, ...persistent(id) });
  for (const line of ['list_mqtt_sessions', 'delete_mqtt_sessions --user texts --dry-run']) {
    const text = await run(line);
    assert.ok(text.includes('<b>%2F') && !text.includes('\u001b') && !text.includes('\n<b>'), text);
  }
  const { subject } = await own.ok('GET', `/api/explain/client/texts/${encodeURIComponent(id)}`);
  assert.equal(subject, `MQTT client '${id}' in vhost 'texts'`);
  assert.equal((await own.ok('DELETE', `/api/mqtt/sessions/texts?client_id=${encodeURIComponent(id)}`)).sessions, 1);
});

test('explain client says why a device gets no commands', async () => {
  const { login, run, send } = await tenant('why');
  const connect = (id: string, fields: ConnectFields = {}) =>
    subscriberOf(port, id, { ...login, ...persistent(id), ...fields });
  const allow = (read: string) =>
    api.ok('PUT', '/api/topic-permissions/why/why', { exchange: 'amq.topic', write: '.*', read });
  const situations: Record<string, readonly [(id: string) => Promise<unknown>, ...RegExp[]]> = {
    unknown: [async () => {}, /PROBLEM +The client is not connected and has no session/, /Check the id and the vhost/],
    healthy: [
      (id) => connect(id, { will: willOf('state', 'offline', 30) }),
      /^MQTT client 'healthy' in vhost 'why':\n\nNOTE +The client has been connected to node/,
      /'healthy' with QoS 1/,
      /will for the topic 'state'.*delayed by 30 seconds/s,
      /expires 1 hour after/,
    ],
    clean: [(id) => connect5(port, { ...login, clientId: id }), /no subscriptions/, /ends with the connection/],
    lost: [
      async (id) => {
        (await connect(id)).destroy();
        await send(id);
      },
      /WARNING +The client is offline. It was last seen/,
      /the connection was lost/,
      /holds 1 message/,
    ],
    polite: [async (id) => (await connect(id)).disconnect(), /offline.*the client sent DISCONNECT/s],
    expired: [
      async (id) => (await connect(id, persistent(id, 1))).destroy(),
      /it expired after 1 second without a connection/,
    ],
    twins: [
      async (id) => {
        for (let i = 0; i < 4; i++) await connect(id);
      },
      /PROBLEM +Several clients seem to use this id.*3 times.*\n.*'127.0.0.1'/,
    ],
    refused: [
      async (id) => {
        await allow('^other$');
        await (await connect5(port, { ...login, clientId: id })).subscribe('secret/#', 1);
      },
      /PROBLEM +The client was refused a subscription to 'secret\/#'.*\n.*read access to topic/,
    ],
    other: [
      async (id) => {
        await (await connect(id)).disconnect();
        await allow('^none$');
        await assert.rejects(connect(id));
      },
      /has failed after its login.*\n.*read access to topic 'other'/,
      /gets no messages for 'other', because a topic permission/,
    ],
  };
  for (const [id, [arrange, ...patterns]] of Object.entries(situations)) {
    await arrange(id);
    const missing = async () => {
      const text = await run(`explain client ${id}`);
      return patterns.every((pattern) => pattern.test(text)) ? null : text;
    };
    await eventually(null, missing);
  }
  assert.match(await run('explain route amq.topic expired'), /run warrenctl explain client/);
});

test('a session that has been offline for a week and collects messages is reported', async () => {
  const { leave, send, run, api: own } = await tenant('stale');
  const before = metric('warren_mqtt_stale_queues')!;
  await leave('collects', 8 * DAY_MS);
  await leave('empty', 8 * DAY_MS);
  await leave('recent', 6 * DAY_MS);
  for (const id of ['collects', 'recent']) await send(id);
  const { findings } = await own.ok('GET', '/api/explain/cluster/stale');
  assert.deepEqual(
    findings.map(({ sentence }: { sentence: string }) => sentence),
    ["MQTT client 'collects' has been offline for 8 days, and its session still collects messages."],
  );
  assert.match(findings[0].advice, /mqtt\.max_session_expiry_interval_seconds/);
  assert.equal(metric('warren_mqtt_stale_queues'), before + 1);
  await run(/warrenctl (delete_mqtt_sessions) -p stale( --offline-for 7d)/.exec(findings[0].advice)!.slice(1).join(''));
  assert.equal(metric('warren_mqtt_stale_queues'), before);
});

test('metrics count sessions by state, wills and takeovers', async () => {
  const { login, leave } = await tenant('metrics');
  const read = () => [
    metric('warren_mqtt_sessions', 'connected')!,
    metric('warren_mqtt_sessions', 'offline')!,
    metric('warren_mqtt_wills_total')!,
    metric('warren_mqtt_takeovers_total')!,
  ];
  const before = read();
  await leave('away');
  await connect5(port, { ...login, clientId: 'twice', will: willOf('state', 'offline') });
  await connect5(port, { ...login, clientId: 'twice' });
  assert.deepEqual(
    read().map((value, i) => value - before[i]!),
    [1, 1, 1, 1],
  );
});

test('revoke_login and delete_user name the sessions that remain', async () => {
  const { login, leave } = await tenant('stolen');
  await leave('away');
  await leave('foreign', 0, { username: 'stolen:guest', password: Buffer.from('guest') });
  await subscriberOf(port, 't', { ...login, ...persistent('connected') });
  await subscriberOf(port, 't', { ...login, clientId: 'clean', will: willOf('t', 'offline') });
  for (const command of ['revoke_login', 'delete_user']) {
    assert.equal(
      (await control(`${command} stolen`)).err,
      "Warning: The user leaves 2 MQTT sessions in vhost 'stolen', with subscriptions and messages: 'away', 'connected'. " +
        'To delete: warrenctl delete_mqtt_sessions -p stolen --user stolen\n',
    );
  }
  assert.match((await control('delete_mqtt_sessions -p stolen --user stolen')).out, /Deleted 2 sessions/);
});

test('every command finds a connection by its client id, and refuses an id that is unknown or ambiguous', async () => {
  const [one, two] = [await tenant('names1'), await tenant('names2')];
  const connect = (login: ConnectFields) => connect5(port, { ...login, clientId: 'charger-17' });
  const commands = ['explain connection charger-17', 'close_connection charger-17 reason'];
  for (const line of commands) assert.match((await control(line)).err, /connection 'charger-17' does not exist/);
  assert.notEqual((await control(commands[1]!)).code, 0);
  const [first, second] = [await connect(one.login), await connect(two.login)];
  for (const line of commands) assert.match((await control(line)).err, /2 connections are called 'charger-17'/);
  for (const path of ['connections/charger-17', 'connections/charger-17/channels', 'explain/connection/charger-17'])
    await two.api.ok('GET', `/api/${path}`);
  await two.api.ok('DELETE', '/api/connections/charger-17');
  await second.closed();
  for (const line of commands) assert.equal((await control(line)).code, 0);
  await first.closed();
});

test('a session that 0.17 has stored with its default of a day does not expire, unless a limit is set', async (t) => {
  const folder = temporaryFolder('mqtt-former-expiry');
  const first = await startMqttNode(t, { dataDir: folder });
  for (const clientId of ['former', 'new'])
    await (await RawMqttClient.connect(first.port, { clientId, clean: false })).disconnect();
  await (await connect5(first.port, persistent('asked', 86_400))).disconnect();
  await change(first, '/', 'former', { expirySeconds: 86_400 });
  const expiring = async ({ api }: MqttNode) =>
    (await api.ok('GET', '/api/mqtt/sessions')).items.map((row: Record<string, unknown>) => [
      row['client_id'],
      row['expires_at'] !== null,
    ]);
  await eventually(
    [
      ['asked', true],
      ['former', false],
      ['new', false],
    ],
    () => expiring(first),
  );
  await first.node.stop();
  const limited = await startMqttNode(t, {
    dataDir: folder,
    config: { 'mqtt.max_session_expiry_interval_seconds': 0 },
  });
  await eventually([], () => expiring(limited));
});

test('the history forgets the oldest clients at its limit, and keeps the newest events of each kind', () => {
  const history = new ClientHistory({ nowMs: () => 0 }, 4000);
  history.add('/', 'flapping', 'refused-subscription', 'x'.repeat(65_535), 'topic');
  for (let i = 0; i < 100; i++) {
    history.add('/', `device ${i}`, 'left', 'lost');
    history.add('/', 'flapping', 'left', `${i}`);
  }
  const [refusal, ...rest] = history.of('/', 'flapping');
  assert.deepEqual([refusal!.subject, refusal!.reason.length], ['topic', 301]);
  assert.deepEqual([rest.length, rest.at(-1)!.reason], [EVENTS_PER_KIND_MAX, '99']);
  assert.deepEqual([history.of('/', 'device 80').length, history.of('/', 'device 99').length], [0, 1]);
});

test('the first sessions of a long list are those of a complete sort', async () => {
  const random = new Random(1);
  const ids = Array.from({ length: 5000 }, (_, i) => ({ vhost: '/', clientId: `${random.below(1000)}-${i}` }));
  const sorted = ids.toSorted((a, b) => (a.clientId < b.clientId ? -1 : 1));
  for (const count of [1, 50, 1200, Infinity]) assert.deepEqual(await firstOf(ids, count), sorted.slice(0, count));
});
