/** The guard of outgoing connections. Resolver and dialler are fakes, except where a node calls a server on loopback. */
import assert from 'node:assert/strict';
import { getEventListeners, once, setMaxListeners } from 'node:events';
import { type AddressInfo, createServer, Socket } from 'node:net';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { hostList } from '../../node/config/hosts.ts';
import type { Host, Task } from '../../node/plugin-api/index.ts';
import { OutboundRules } from '../../node/plugin-host/outbound-rules.ts';
import { Outbound } from '../../node/plugin-host/tasks/outbound.ts';
import { startHosted } from './hosted.ts';

const [REFUSING, SILENT] = ['192.0.2.8', '192.0.2.9'];
const ADDRESSES: Readonly<Record<string, readonly string[]>> = {
  db: ['192.0.2.1'],
  mixed: ['169.254.0.1', '198.51.100.1', '192.0.2.1'],
  linked: ['::ffff:169.254.0.1', 'fe80::1%lo'],
  member: ['192.0.2.2'],
  third: [REFUSING, SILENT, '192.0.2.1'],
};

function guard(allow = '') {
  const resolved: string[] = [];
  const dialled: string[] = [];
  const sockets: Socket[] = [];
  const timers = new Map<() => void, number>();
  const run = new AbortController();
  setMaxListeners(0, run.signal);
  const network = {
    resolve: (name: string) => {
      resolved.push(name);
      return new Promise<readonly string[]>((resolve) => name in ADDRESSES && resolve(ADDRESSES[name]!));
    },
    dial: (address: string) => {
      const socket = new Socket();
      dialled.push(address);
      sockets.push(socket);
      if (address === REFUSING) socket.destroy(new Error('refused'));
      else if (address !== SILENT) queueMicrotask(() => socket.emit('connect'));
      return socket;
    },
    members: () => ({ hosts: ['member'], ports: [25672] }),
  };
  const outbound = new Outbound(new OutboundRules(hostList.parse(allow)!), network, {
    after: (delayMs, call) => {
      timers.set(call, delayMs);
      return { cancel: () => timers.delete(call) };
    },
  });
  const connect = (host: string, port = 5432, isFromClient = false) =>
    outbound.connect({ host, port, isFromClient }, run.signal);
  const expire = async (delayMs: number) => {
    await turn();
    for (const [call, own] of [...timers]) if (own === delayMs) call();
  };
  return { connect, expire, run, resolved, dialled, sockets, timers };
}

test('a client reaches only the hosts and networks of warren.outbound.allow', async () => {
  for (const [allow, host, address] of [
    ['', 'db', null],
    ['', '127.0.0.1', null],
    ['other, DB', 'Db', '192.0.2.1'],
    ['db', 'db.example', null],
    ['db', '192.0.2.1', null],
    ['192.0.2.1', 'unlisted', null],
    ['192.0.2.0/24', 'mixed', '192.0.2.1'],
    ['198.51.100.0/24', 'db', null],
    ['192.0.2.1', '::ffff:c000:201', '::ffff:c000:201'],
    ['[::1]', '[0::1]', '0::1'],
  ] as const) {
    const { connect, dialled } = guard(allow);
    const done = connect(host, 5432, true);
    await (address === null
      ? assert.rejects(done, { message: `host '${host}' is not in warren.outbound.allow` })
      : done);
    assert.deepEqual(dialled, address === null ? [] : [address], `${host} with ${allow}`);
  }
  for (const text of ['db:5432', '10.0.0.0/33', '*', 'a b', '10.1']) assert.equal(hostList.parse(text), null, text);
});

test('link-local addresses, ports of the cluster, paths and ambiguous addresses are refused for everyone', async () => {
  const { connect, dialled, run } = guard('0.0.0.0/0, ::/0, linked');
  for (const [refusal, port, hosts] of [
    [/link-local/, 80, ['169.254.0.1', '::ffff:a9fe:1', '[FE80::1]', '64:ff9b::a9fe:1', 'linked', '0.0.0.0', '::']],
    [
      /invalid host/,
      80,
      ['', '/tmp/socket', 'db\0', 'db\n', '127.1', '0177.0.0.1', '0x7f000001', '2130706433', '::1%lo'],
    ],
    [/cluster or admin port/, 25672, ['member', '::ffff:192.0.2.2', '127.0.0.2', '::1']],
    [/port: expected/, 65536 + 25672, ['db']],
  ] as const) {
    for (const host of hosts)
      for (const isFromClient of [true, false]) await assert.rejects(connect(host, port, isFromClient), refusal, host);
  }
  assert.deepEqual([dialled, getEventListeners(run.signal, 'abort')], [[], []]);
  await connect('db', 25672);
  await connect('member');
});

test('a name is resolved once, and its addresses are tried in their order', async () => {
  const { connect, expire, resolved, dialled, sockets, timers } = guard();
  await Promise.all([connect('third'), expire(2500)]);
  assert.deepEqual([resolved, dialled, timers.size], [['third'], ADDRESSES['third'], 0]);
  assert.deepEqual(
    sockets.map(({ destroyed }) => destroyed),
    [true, true, false],
  );
});

test('16 connections to one server are opened at once, each has 10 s, and other servers do not wait', async () => {
  const { connect, expire, sockets, resolved } = guard();
  const done = [...Array(19).fill('unanswered'), ...Array(19).fill(SILENT)].map((host) =>
    assert.rejects(connect(host), /within 10 s|reset/),
  );
  await turn();
  assert.deepEqual([sockets.length, resolved], [16, ['unanswered']]);
  void connect('db');
  await turn();
  assert.equal(sockets.splice(16).length, 1);
  sockets[3]!.destroy(new Error('reset'));
  await Promise.all([expire(10_000), ...done]);
  assert.deepEqual(
    sockets.map(({ destroyed }) => destroyed),
    Array(17).fill(true),
  );
  await connect('db');
});

test('a node has at most 2,000 connections, and the end of a run destroys them', async () => {
  const { connect, sockets, run } = guard();
  for (let count = 0; count < 2000; count++) await connect('db');
  await assert.rejects(connect('db'), /maximum of 2000/);
  await once(sockets[0]!.destroy(), 'close');
  assert.equal(getEventListeners(run.signal, 'abort').length, 1999);
  const opening = connect(SILENT);
  await turn();
  run.abort();
  await assert.rejects(opening, { name: 'AbortError' });
  assert.deepEqual([sockets.filter(({ destroyed }) => !destroyed), getEventListeners(run.signal, 'abort')], [[], []]);
});

test('a task reaches an allowed server until its plugin stops, but not the admin port of its node', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const hosts: Host[] = [];
  const { node, control } = await startHosted(t, {
    plugins: [{ name: 'caller', api: 1, start: (host) => void hosts.push(host) }],
    config: { 'warren.outbound.allow': '127.0.0.1' },
  });
  assert.deepEqual(['127.0.0.1', 'db'].map(hosts[0]!.outboundProblem), [
    null,
    "host 'db' is not in warren.outbound.allow",
  ]);
  const task = await new Promise<Task>((run) => hosts[0]!.task({ kind: 'call', vhost: '/', name: 'a', run }));
  const connect = (port: number) => task.connect({ host: '127.0.0.1', port, isFromClient: true });
  await assert.rejects(connect(node.ports.admin!), /cluster or admin port/);
  const socket = await connect((server.address() as AddressInfo).port);
  await Promise.all([once(socket, 'close'), control('plugins disable caller')]);
});
