/**
 * Goal: `warren perf` measures a broker, recognises lost messages, and ends with the correct exit code.
 * Method: complete runs against a node in this process. They end after a number of messages, not after a
 * time.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { type StartedNode, startNode } from '../../node/index.ts';
import { PerfExit, runPerf } from '../../node/perf/main.ts';
import { authority, startTlsNode } from '../network/tls/support/tls-node.ts';
import { repositoryRoot } from '../support/repository-root.ts';

interface Ended {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

interface Watch {
  /** Called with each text for standard error. `interrupt` has the effect of Ctrl-C. */
  onErr(text: string, interrupt: () => void): void;
}

async function perf(line: string, watch: Watch = { onErr: () => {} }): Promise<Ended> {
  let out = '';
  let err = '';
  let interrupt = (): void => {};
  const code = await runPerf(line.split(' '), {
    writeOut: (text) => void (out += text),
    writeErr: (text) => {
      err += text;
      watch.onErr(text, interrupt);
    },
    isTerminal: false,
    onInterrupt: (action) => {
      interrupt = action;
      return () => {};
    },
  });
  return { code, out, err };
}

async function serve(context: TestContext): Promise<StartedNode> {
  const node = await startNode();
  context.after(() => node.stop());
  return node;
}

type Figures = Readonly<Record<string, number | string | boolean>>;

/** Runs perf, checks the exit code, and returns the printed figures. */
async function figuresOf(node: StartedNode, line: string, code: number = PerfExit.ok): Promise<Figures> {
  const ended = await perf(`--port ${node.ports.amqp} --quiet --json ${line}`);
  assert.deepEqual([ended.code, ended.err], [code, ''], `${line}: ${ended.out}`);
  assert.equal(ended.out.trim().split('\n').length, 1);
  const figures: Figures = JSON.parse(ended.out);
  return figures;
}

function pick(figures: Figures, ...names: readonly string[]): Figures {
  return Object.fromEntries(names.map((name) => [name, figures[name]!]));
}

const counts = ['published', 'confirmed', 'consumed', 'lost', 'duplicated', 'reordered', 'foreign', 'checked'];

function positive(figures: Figures, ...names: readonly string[]): void {
  for (const name of names) assert.ok(Number(figures[name]) > 0, `${name}: ${figures[name]}`);
}

test('with several publishers, consumers and queues, all messages arrive and are measured', async (context) => {
  const node = await serve(context);
  const line =
    '--publishers 3 --consumers 2 --queues 4 --size 100 --count 700 --confirm 20 --prefetch 30 --ack-every 7';
  const figures = await figuresOf(node, line);
  assert.deepEqual(pick(figures, ...counts), {
    published: 2100,
    confirmed: 2100,
    consumed: 2100,
    lost: 0,
    duplicated: 0,
    reordered: 0,
    foreign: 0,
    checked: true,
  });
  positive(figures, 'published_per_s', 'consumed_per_s', 'confirmed_per_s', 'elapsed_s', 'tool_cpu_s');
  positive(figures, 'latency_p50_us', 'latency_p999_us', 'confirm_p50_us', 'confirm_max_us');
  assert.ok(Number(figures['latency_p50_us']) <= Number(figures['latency_p99_us']));
});

test('bodies of every size arrive completely; those below 16 bytes are not checked', async (context) => {
  const node = await serve(context);
  for (const [size, isChecked] of [
    [0, false],
    [15, false],
    [16, true],
    [131_064, true], // one frame
    [131_065, true], // two frames
    [1_000_000, true],
  ] as const) {
    const figures = await figuresOf(node, `--size ${size} --count 20`);
    assert.deepEqual(
      pick(figures, 'consumed', 'foreign', 'checked'),
      { consumed: 20, foreign: 0, checked: isChecked },
      `${size}`,
    );
  }
});

test('each message reaches exactly one queue with every exchange type, and all queues with a fanout', async (context) => {
  const node = await serve(context);
  for (const type of ['default', 'direct', 'topic', 'headers', 'fanout']) {
    const line = `--exchange ${type} --queues 2 --consumers 2 --bindings 5 --count 100 --size 16 --confirm 10 --durable`;
    const figures = await figuresOf(node, `${line} --persistent`);
    const consumed = type === 'fanout' ? 200 : 100;
    assert.deepEqual(pick(figures, 'consumed', 'confirmed', 'lost'), { consumed, confirmed: 100, lost: 0 }, type);
  }
});

test('pings are sent one at a time and measure round trips', async (context) => {
  const figures = await figuresOf(await serve(context), '--ping --size 64 --count 30 --publishers 2');
  assert.deepEqual(pick(figures, 'mode', 'consumed', 'lost'), { mode: 'ping', consumed: 60, lost: 0 });
  positive(figures, 'latency_p50_us');
});

test('churn opens and closes connections, idle keeps them open', async (context) => {
  const node = await serve(context);
  const churn = await figuresOf(node, '--churn 3 --count 20');
  assert.ok(Number(churn['cycles']) >= 20);
  positive(churn, 'cycles_per_s', 'cycle_p50_us');
  const idle = await figuresOf(node, '--idle-connections 30 --idle-channel --duration 0');
  assert.equal(idle['connections'], 30);
});

test('with a rate, a number of messages takes the corresponding time', async (context) => {
  const figures = await figuresOf(await serve(context), '--rate 1000 --count 200 --size 16');
  assert.ok(Number(figures['elapsed_s']) >= 0.19, `${figures['elapsed_s']} s for 200 messages at 1000/s`);
});

test('a confirmed message that a queue dropped is lost, with exit code 3', async (context) => {
  const line = '--size 16 --count 2000 --confirm 500 --prefetch 1 --ack-every 1 --drain-timeout 0.3';
  const figures = await figuresOf(await serve(context), `${line} --queue-args x-max-length=1`, PerfExit.messages);
  assert.equal(figures['confirmed'], 2000);
  positive(figures, 'lost', 'consumed');
  assert.equal(Number(figures['lost']) + Number(figures['consumed']), 2000);
});

test('a missing message does not count as lost if it was not confirmed', async (context) => {
  const node = await serve(context);
  const line = '--size 16 --count 2000 --prefetch 1 --ack-every 1 --drain-timeout 0.3 --queue-args x-max-length=1';
  const dropped = await figuresOf(node, line);
  assert.equal(dropped['lost'], 0);
  positive(dropped, 'unreceived_unconfirmed');
  const refused = await figuresOf(node, `${line},x-overflow=reject-publish --confirm 500`);
  assert.equal(refused['lost'], 0);
  assert.equal(Number(refused['nacked']) + Number(refused['confirmed']), 2000);
  positive(refused, 'nacked');
});

test('one run may fill a queue and another one empty it', async (context) => {
  const node = await serve(context);
  await figuresOf(node, '--consumers 0 --count 300 --size 16 --confirm 100 --keep');
  const drained = await figuresOf(node, '--publishers 0 --count 300 --no-purge');
  assert.equal(drained['consumed'], 300);
  positive(drained, 'latency_p50_us');
});

test('a backlog is filled and drained, in one run or in two', async (context) => {
  const node = await serve(context);
  const line = '--size 32 --queues 3 --publishers 2 --ack-every 4';
  const both = await figuresOf(node, `${line} --preload 501 --confirm 20`);
  const fine = { lost: 0, duplicated: 0, reordered: 0, foreign: 0 };
  assert.deepEqual(pick(both, 'preloaded', 'confirmed', 'queue_ready_after_fill', 'drained', ...Object.keys(fine)), {
    preloaded: 501,
    confirmed: 501,
    queue_ready_after_fill: 501,
    drained: 501,
    ...fine,
  });
  positive(both, 'fill_per_s', 'drain_per_s', 'confirm_p50_us');
  const filled = await figuresOf(node, `${line} --preload 301 --no-drain`);
  assert.deepEqual(pick(filled, 'preloaded', 'queue_ready_after_fill'), {
    preloaded: 301,
    queue_ready_after_fill: 301,
  });
  const drained = await figuresOf(node, `${line} --drain 301`);
  assert.deepEqual(pick(drained, 'queue_ready_before', 'drained', ...Object.keys(fine)), {
    queue_ready_before: 301,
    drained: 301,
    ...fine,
  });
});

test('messages missing from a backlog are lost, with exit code 3', async (context) => {
  const node = await serve(context);
  await figuresOf(node, '--size 32 --preload 50 --no-drain');
  const drained = await figuresOf(node, '--size 32 --drain 60 --drain-timeout 0.3', PerfExit.messages);
  assert.deepEqual(pick(drained, 'drained', 'lost'), { drained: 50, lost: 10 });
});

test('the summary for people has a few lines, a progress line appears every second, and an interruption ends the run early', async (context) => {
  const node = await serve(context);
  const watch: Watch = { onErr: (_text, interrupt) => interrupt() };
  const ended = await perf(`--port ${node.ports.amqp} --size 16 --confirm 50 --duration 3600`, watch);
  assert.equal(ended.code, PerfExit.ok, ended.err);
  assert.match(ended.err, /^ +\d+ s {2}published +[\d,]+\/s {2}confirmed +[\d,]+\/s {2}consumed +[\d,]+\/s/);
  assert.match(ended.out, /^1 publisher, 1 consumer, 1 queue, 16 bytes, [\d.]+ s, interrupted\n/);
  assert.match(ended.out, /\n {2}check +0 lost, 0 repeated, 0 out of order\n/);
  assert.match(ended.out, /\n {2}latency +p50 .* p95 .* p99 .* p99\.9 .* max /);
});

test('wrong usage prints one line and ends with exit code 64', async () => {
  const ended = await perf('--size many');
  assert.deepEqual(ended, {
    code: PerfExit.usage,
    out: '',
    err: 'warren perf: --size many: expected a whole number from 0 to 134217728\n',
  });
});

test('a port without a listener causes exit code 2', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  await new Promise((resolve) => server.close(resolve));
  const ended = await perf(`--port ${address.port}`);
  assert.equal(ended.code, PerfExit.connection);
  assert.match(ended.err, new RegExp(`^warren perf: 127\\.0\\.0\\.1:${address.port}: no connection: .*ECONNREFUSED`));
});

test('if the server refuses a request, its own text is printed, with exit code 2', async (context) => {
  const node = await serve(context);
  const rows: readonly (readonly [line: string, text: RegExp])[] = [
    ['--pass wrong', /connection\.close 403: ACCESS_REFUSED - /],
    ['--vhost nowhere', /connection\.close 530: NOT_ALLOWED - vhost nowhere not found/],
    ['--queue-args x-max-length=-1', /channel\.close 406: PRECONDITION_FAILED - /],
    ['--no-declare', /channel\.close 404: NOT_FOUND - no queue 'perf\.q0'/],
    [
      '--no-declare --consumers 0 --exchange direct --duration 60',
      /channel\.close 404: NOT_FOUND - no exchange 'perf'/,
    ],
    ['--churn 2 --pass wrong', /ACCESS_REFUSED/],
    ['--idle-connections 3 --pass wrong', /ACCESS_REFUSED/],
  ];
  for (const [line, text] of rows) {
    const ended = await perf(`--port ${node.ports.amqp} --quiet ${line}`);
    assert.deepEqual([ended.code, ended.out], [PerfExit.connection, ''], line);
    assert.match(ended.err, text);
    assert.equal(ended.err.split('\n').length, 2);
  }
});

test('a broker that stops during a run causes exit code 2', async () => {
  const stopUnder = async (line: string): Promise<void> => {
    const node = await startNode();
    let stopped: Promise<void> | null = null;
    const watch: Watch = { onErr: () => void (stopped ??= node.stop()) };
    const ended = await perf(`--port ${node.ports.amqp} --duration 3600 ${line}`, watch);
    assert.ok(stopped !== null, 'there was no live line');
    await stopped;
    assert.equal(ended.code, PerfExit.connection, line);
    assert.match(
      ended.err,
      /\nwarren perf: 127\.0\.0\.1:\d+: (the server sent (connection\.close 320|channel\.close 506)|.*connection)/,
      line,
    );
  };
  await Promise.all(['--size 16', '--ping', '--churn 1', '--idle-connections 2'].map(stopUnder));
});

test('perf imports the codec but nothing of the broker, and a server does not load perf', () => {
  const folder = join(repositoryRoot, 'node/perf');
  const files = readdirSync(folder, { recursive: true })
    .map(String)
    .filter((name) => name.endsWith('.ts'));
  assert.ok(files.length > 10);
  for (const name of files) {
    const imports = [...readFileSync(join(folder, name), 'utf8').matchAll(/from '(\.[^']+)'/g)].map(
      ([, path]) => path!,
    );
    const outside = imports.filter((path) => /^(\.\.\/)+(proto|node|storage|cluster|cli|[a-z]+)\//.test(path));
    const allowed = outside.filter((path) =>
      /\/proto\/|^\.\.\/(cli\/commander\.ts$|base\/standard-output\.ts$|client\/)/.test(path),
    );
    assert.deepEqual(outside, allowed, name);
  }
  const main = readFileSync(join(repositoryRoot, 'node/main.ts'), 'utf8');
  assert.ok(main.includes("await import('./perf/main.ts')") && !/from '\.\/perf/.test(main));
});

test('a run over TLS verifies the server, and can log in with a certificate', async (t) => {
  const settings = { 'ssl_options.verify': 'verify_peer', 'auth_mechanisms.1': 'EXTERNAL', default_user: 'CN=perf' };
  const { port } = await startTlsNode(t, settings);
  const { certFile, keyFile } = authority.issue('perf', { subject: '/CN=perf' });
  const line = `--uri amqps://127.0.0.1:${port} --cert ${certFile} --key ${keyFile} --external --count 500 --json`;
  assert.match((await perf(line)).err, /no connection: .*certificate/);
  for (const trust of [`--cacert ${authority.certFile}`, '--insecure']) {
    const { code, out } = await perf(`${line} ${trust}`);
    assert.deepEqual([code, JSON.parse(out).consumed], [0, 500]);
  }
});
