/** rabbitmq-plugins on a real process. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { ApiClient } from '../plugins/management/support/api.ts';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

test('rabbitmq-plugins opens and closes ports, fails for a port in use, and its changes survive a restart', async (context) => {
  const folder = temporaryFolder('plugins');
  const [dataDir, file] = [join(folder, 'data'), join(folder, 'enabled_plugins')];
  writeFileSync(file, '[rabbitmq_peer_discovery_aws].');
  const taken = createServer().listen(0, '127.0.0.1');
  context.after(() => taken.close());
  await once(taken, 'listening');
  const settings = {
    'management.tcp.port': '0',
    'prometheus.tcp.ip': '127.0.0.1',
    'prometheus.tcp.port': String((taken.address() as AddressInfo).port),
  };
  const start = () => WarrenProcess.start({ dataDir, settings, environment: { RABBITMQ_ENABLED_PLUGINS_FILE: file } });
  const tool = (name: string, line: string) =>
    spawnSync(join(repositoryRoot, 'bin', name), ['--data-dir', dataDir, ...line.split(' ')], { encoding: 'utf8' });
  const httpPort = () => /port: (\d+), protocol: http,/.exec(tool('rabbitmq-diagnostics', 'status').stdout)?.[1];
  let node = await start();
  context.after(() => node.stop());

  const refused = tool('rabbitmq-plugins', 'enable rabbitmq_prometheus');
  assert.deepEqual([refused.status, readFileSync(file, 'utf8')], [69, '[rabbitmq_peer_discovery_aws].']);
  assert.match(refused.stderr, /prometheus\.tcp\.port/);

  assert.match(tool('rabbitmq-plugins', 'enable rabbitmq_management').stdout, /\nstarted 3 plugins\.\n$/);
  await new ApiClient(Number(httpPort())).ok('GET', '/cli/rabbitmqadmin');
  assert.match(tool('rabbitmqctl', 'status').stdout, /^ \* rabbitmq_management$/m);

  await node.stop();
  assert.match(node.output, /plugin rabbitmq_peer_discovery_aws is not available/);
  node = await start();
  assert.equal(
    tool('rabbitmq-plugins', 'list -q -E').stdout,
    '[E*] rabbitmq_management         3.13.7\n[E ] rabbitmq_peer_discovery_aws not available\n',
  );
  for (const name of [
    'rabbitmqctl',
    'rabbitmq-plugins',
    'rabbitmq-diagnostics',
    'rabbitmq-queues',
    'rabbitmq-streams',
    'rabbitmq-upgrade',
  ]) {
    assert.equal(spawnSync(join(repositoryRoot, 'bin', name), ['--version'], { encoding: 'utf8' }).stdout, '3.13.7\n');
  }
  assert.match(tool('rabbitmq-plugins', 'disable rabbitmq_management').stdout, /\nstopped 3 plugins\.\n$/);
  assert.equal(httpPort(), undefined);
});
