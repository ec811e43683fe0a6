/**
 * Goal: the shortcut for probes passes exactly when warrenctl passes, and prints the same. Method: both check real
 * nodes in each state. The installed warrenctl shows by a broken Node.js whether it has taken the shortcut.
 */
import assert from 'node:assert/strict';
import { execFile, execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { control, LocalCluster, type LocalNode } from '../clustered/support/local-cluster.ts';
import { server } from '../network/tls/support/tls-node.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { warrenctl } from '../support/broker/warrenctl.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const CHECKS = ['ping', 'check_port_connectivity'];
const COOKIE = 'the cookie of this test, with $ and %s';
const onLinux = { skip: process.platform !== 'linux' };

/** Returns the output, or null if the program fails. */
function outputOf(program: string, words: readonly string[], environment = {}): Promise<string | null> {
  return promisify(execFile)(program, words, { env: { ...process.env, ...environment }, timeout: 30_000 }).then(
    ({ stdout }) => stdout,
    () => null,
  );
}

function shortcut(words: readonly string[], environment = {}): Promise<string | null> {
  return outputOf('bash', [join(repositoryRoot, 'deploy/tooling/probe.bash'), ...words], environment);
}

async function expectPassing(dataDir: string, state: string, expected: readonly string[]): Promise<void> {
  for (const check of CHECKS) {
    const words = ['--data-dir', dataDir, '-q', '-t', '10', check];
    const output = await warrenctl(words).catch(() => null);
    assert.equal(output !== null, expected.includes(check), `${state}: ${check}`);
    assert.equal(await shortcut(words), output, `${state}: ${check}`);
  }
}

async function startNode(t: TestContext, settings = {}, environment = {}) {
  const dataDir = join(temporaryFolder('probe'), 'data');
  const node = await WarrenProcess.start({ dataDir, settings, environment });
  t.after(() => node.kill());
  return { node, dataDir };
}

test('the shortcut agrees with warrenctl on a node with only TLS and no plugins', onLinux, async (t) => {
  const plugins = join(temporaryFolder('plugins'), 'enabled_plugins');
  writeFileSync(plugins, '[].');
  const settings = {
    'listeners.tcp': 'none',
    'listeners.ssl.default': 0,
    'ssl_options.certfile': server.certFile,
    'ssl_options.keyfile': server.keyFile,
  };
  const { node, dataDir } = await startNode(t, settings, { RABBITMQ_ENABLED_PLUGINS_FILE: plugins });
  await expectPassing(dataDir, 'running', CHECKS);
  await warrenctl(['--data-dir', dataDir, 'stop_app']);
  await expectPassing(dataDir, 'stop_app', ['ping']);
  await warrenctl(['--data-dir', dataDir, 'start_app']);
  await expectPassing(dataDir, 'start_app', CHECKS);
  await node.kill();
  await expectPassing(dataDir, 'killed', []);
});

test('the shortcut agrees with warrenctl on the members of a cluster', onLinux, async (t) => {
  let nodes: readonly LocalNode[] = [];
  t.after(() => nodes.map(({ pid }) => disks?.heal(pid))); // before the nodes stop
  const cluster = new LocalCluster(t);
  const disks = cluster.useSlowDisks();
  nodes = await cluster.start();
  const node = nodes[0]!;
  const dataDir = join(cluster.folder, 'data', node.nodeName.split('@')[0]!);
  const passes = (check: string) => control(node, check).then(Boolean, () => false);
  await expectPassing(dataDir, 'running', CHECKS);
  await control(node, 'drain');
  await expectPassing(dataDir, 'drained', ['ping']);
  await control(node, 'revive');
  if (disks !== null) {
    disks.hang(node.pid);
    await eventually(false, () => passes('check_port_connectivity'));
    await expectPassing(dataDir, 'hanging disk', ['ping']);
    disks.heal(node.pid);
    await eventually(true, () => passes('check_port_connectivity'));
  }
  for (const other of nodes.slice(1)) await cluster.end(other, 'SIGKILL');
  await expectPassing(dataDir, 'without a majority', CHECKS);
  await control(node, 'stop_app');
  control(node, 'start_app').catch(() => {}); // expected: it waits until the test ends
  await eventually(true, () => control(node, 'is_booting').then(Boolean, () => false));
  await expectPassing(dataDir, 'waiting for other nodes', ['ping']);
});

test('the installed warrenctl starts Node.js unless a quiet probe with the cookie passes', onLinux, async (t) => {
  const cookie = { RABBITMQ_ERLANG_COOKIE: COOKIE };
  const { node, dataDir } = await startNode(t, {}, cookie);
  const root = temporaryFolder('installed');
  const install = [join(repositoryRoot, 'deploy/tooling/install.mjs'), '--root', root, '--for', 'docker'];
  execFileSync(process.execPath, install);
  const program = join(root, 'usr/bin/warrenctl');
  writeFileSync(join(root, 'usr/lib/warren/bin/warrenctl'), '#!/bin/sh\nprintf Node.js');
  const run = (line: string, environment = cookie) =>
    outputOf(program, ['--data-dir', dataDir, ...line.split(' ')], environment);

  await eventually('Ping succeeded\n', () => run('-q -t 10 ping'));
  await eventually(true, async () => /^Successfully connected/.test((await run('check_port_connectivity -q'))!));
  for (const line of ['ping', '-q -n other ping', '-q -t x ping', '-q ping ping', '-q delete_queue ping']) {
    assert.equal(await run(line), 'Node.js', line);
  }
  assert.equal(await run('-q ping', { RABBITMQ_ERLANG_COOKIE: 'another cookie' }), 'Node.js');

  const record = join(dataDir, 'admin-node.json');
  const text = readFileSync(record, 'utf8');
  writeFileSync(record, JSON.stringify({ ...JSON.parse(text), instanceId: '0'.repeat(32) }));
  assert.equal(await run('-q ping'), 'Node.js', 'the port belongs to another process than the record says');
  writeFileSync(record, text);

  node.signal('SIGSTOP');
  assert.equal(await run('-q ping'), 'Node.js', 'the node does not answer');
});
