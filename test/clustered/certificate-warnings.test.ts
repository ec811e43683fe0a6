/** Warnings about certificates in a cluster with one node down. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ApiClient } from '../plugins/management/support/api.ts';
import { TestAuthority } from '../support/certificates.ts';
import { eventually } from '../support/wait-for.ts';
import { control, LocalCluster } from './support/local-cluster.ts';

test('one node lists the warnings of all running nodes, and names the one that is down', async (t) => {
  const { certFile, keyFile } = TestAuthority.create().issue('soon', { subject: '/CN=soon', days: 3 });
  const cluster = new LocalCluster(t);
  const configFile = join(cluster.folder, 'tls.conf');
  const files = `ssl_options.certfile = ${certFile}\nssl_options.keyfile = ${keyFile}\n`;
  writeFileSync(configFile, `listeners.ssl.default = 127.0.0.1:0\n${files}`);
  process.env['RABBITMQ_CONFIG_FILE'] = configFile; // the nodes inherit it
  const [first, second, third] = await cluster.start();
  process.kill(third!.pid, 'SIGKILL');
  const api = new ApiClient(first!.ports.management);
  await eventually(`${first!.nodeName},${second!.nodeName} without ${third!.nodeName}`, async () => {
    const { json, headers } = await api.request('GET', '/api/warnings');
    const warnings: readonly { node: string; text: string }[] = json;
    const nodes = warnings.filter(({ text }) => text.includes('soon.pem')).map(({ node }) => node);
    return `${nodes.sort()} without ${headers.get('x-silent-nodes')}`;
  });
  assert.match(await control(second!, 'certificates'), /soon.pem is valid until 2\d{3}-.*subject CN=soon/);
});
