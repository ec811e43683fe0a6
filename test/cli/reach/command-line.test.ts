/** How a command line selects a node and waits for it, and other conventions of rabbitmqctl. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseOperatorJson } from '../../../node/admin/operator-json.ts';
import { LinkFault } from '../../../node/cli/admin-link.ts';
import { type RunOptions, run } from '../support/run-line.ts';

const record = { name: 'rabbit@fake', address: 'h:7', instanceId: 'i', dataDir: '/d', cookieFile: '' };
const down = { './data/node-name': 'rabbit@fake\n' };
const up = { ...down, './data/admin-address': 'h:1\n' };

test('a command goes to the named node, and opens no connection if that node is known to be down', async () => {
  const cases: readonly (readonly [line: string, options: RunOptions, address: string | null, code: number])[] = [
    ['-n rabbit@fake', { files: up }, 'h:1', 0],
    ['-n rabbit --longnames', { files: up }, 'h:1', 0],
    ['-q', { files: down, localNodes: [record] }, null, 69],
    ['-n rabbit@fake', { files: down, localNodes: [record] }, null, 69],
    ['--data-dir /new', { localNodes: [record] }, null, 69],
    ['--data-dir /d', { localNodes: [record] }, 'h:7', 0],
    ['-s', { files: { ...up, './data/node-name': 'hare@fake' } }, 'h:1', 69],
    ['-n rabbit@fake', { localNodes: [record] }, 'h:7', 0],
    ['-n rabbit@fake', { localNodes: [record, { ...record, dataDir: '/e' }] }, null, 64],
    ['-q', { environment: { RABBITMQ_NODENAME: 'rabbit' }, localNodes: [record] }, 'h:7', 0],
    ['-q', { environment: { RABBITMQ_NODENAME: 'hare' } }, '127.0.0.1:25672', 69],
    ['-l -n rabbit@mq.example.com', { files: up }, 'mq.example.com:25672', 69],
    ['-n rabbit@fake:25700', { files: up }, '127.0.0.1:25700', 0],
    ['-n rabbit@', {}, null, 64],
  ];
  for (const [line, options, address, code] of cases) {
    const outcome = await run(['ping', '--erlang-cookie', 'c', ...line.split(' ')], options);
    assert.deepEqual([outcome.address, outcome.code], [address, code], line);
  }
});

test('the ports of a node on another host are checked on that host', async () => {
  const line = ['check_port_connectivity', '--address', 'mq:25672'];
  assert.equal((await run(line, { closedPort: 'mq:5672' })).code, 69);
  assert.equal((await run(line, { closedPort: 'localhost:5672' })).code, 0);
});

test('the cookie may be in the home directory', async () => {
  const files = { '/d/admin-address': 'h:1', '/h/.erlang.cookie': 'c' };
  assert.equal((await run(['ping', '--data-dir', '/d'], { files, environment: { HOME: '/h' } })).code, 0);
});

test('wait and await_startup say what they were waiting for', async () => {
  const cases: readonly (readonly [line: string, options: RunOptions, code: number, err: RegExp])[] = [
    ['wait --pid 1', {}, 0, /^$/],
    ['wait', { environment: { RABBITMQ_PID_FILE: '/p' }, files: { '/p': '1\n' } }, 0, /^$/],
    ['wait -P 2', {}, 69, /there is no process 2/],
    ['wait /p', { files: { '/p': '2' } }, 75, /process 2 in \/p is not running/],
    ['wait /p', {}, 75, /\/p has no process id/],
    ['wait', {}, 64, /expected a pid file/],
    ['wait /p --pid 1', {}, 64, /not both/],
    ['wait --pid 0', {}, 64, /expected a positive integer/],
    ['await_startup --data-dir /new', {}, 75, /no cookie/],
    ['await_startup', { fault: new LinkFault('wrong-cookie', 'another cookie') }, 77, /another cookie/],
  ];
  for (const [line, options, code, err] of cases) {
    const outcome = await run([...line.split(' '), '-t', '0.01'], { runningPids: [1], ...options });
    assert.equal(outcome.code, code, line);
    assert.match(outcome.err, err);
  }
});

test('text is bold only on a terminal', async () => {
  for (const line of ['help', 'help status', 'status', 'cluster_status', 'add_user']) {
    for (const isTerminal of [true, false]) {
      const { out, err } = await run(line.split(' '), { isTerminal });
      assert.equal(`${out}${err}`.includes('\x1b'), isTerminal, line);
    }
  }
});

test('the help of a list names its columns', async () => {
  assert.match((await run(['help', 'list_queues'])).out, / messages_ready, .*\n\tdefault: name, messages\n/);
  assert.match((await run(['list_connections', '--help'])).out, / peer_host, /);
});

test('JSON in arguments may have single quotes', () => {
  const cases: readonly (readonly [json: string, value: unknown])[] = [
    [`{'ha-mode':'nodes', "ha-params":['a@b']}`, { 'ha-mode': 'nodes', 'ha-params': ['a@b'] }],
    [`'{"max-length":1}'`, { 'max-length': 1 }],
    [`["it's", "\\"'a'"]`, ["it's", `"'a'`]],
    [`['it\\'s "a"\\n']`, [`it's "a"\n`]],
  ];
  for (const [json, value] of cases) assert.deepEqual(parseOperatorJson(json, 'invalid'), value);
  assert.throws(() => parseOperatorJson(`'open`, 'invalid'), /JSON decoding error/);
});
