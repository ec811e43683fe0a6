/** Incoming mail from the SMTP client swaks. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { startHosted } from '../plugin-host/hosted.ts';
import { certificates, startEmail } from '../plugins/email/support.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { Program } from './program.ts';

test('the example of the manual works as printed, apart from its ports', async (t) => {
  const page = readFileSync(join(repositoryRoot, 'docs/plugins/email.md'), 'utf8');
  const [, key, value, script] = /```ini\n(\S+) = (\S+)\n```\s+```sh\n(.*?)```/s.exec(page)!;
  const config = { [key!]: value!, 'plugins.rabbitmq_email.listeners.tcp.default': '127.0.0.1:0' };
  const { node } = await startHosted(t, {
    config: { ...config, 'management.tcp.ip': '127.0.0.1', 'management.tcp.port': 0 },
  });
  const ports: Record<string, unknown> = { 15672: node.ports.management, 2525: node.portOf('smtp') };
  const local = script!.replace(/localhost:(\d+)/g, (_, port) => `127.0.0.1:${ports[port]}`);
  const [message] = JSON.parse((await new Program(t, 'sh', ['-ec', local]).finish()).join(''));
  assert.deepEqual([message.routing_key, message.properties.headers.Subject], ['orders@example.com', 'Two chairs']);
});

test('swaks logs in with both mechanisms after STARTTLS, and reports an unknown recipient', async (t) => {
  const { authority, config } = certificates();
  const { port, countOf } = await startEmail(t, { server_starttls: true }, config);
  const common = `--server 127.0.0.1:${port} --tls --tls-verify --pipeline -au guest -ap guest --from a@example.org`;
  const swaks = (line: string) =>
    new Program(t, 'swaks', [...`${common} ${line}`.split(' '), '--tls-ca-path', authority.certFile]).finish();
  for (const mechanism of ['PLAIN', 'LOGIN']) await swaks(`--auth ${mechanism} --to in@example.com`);
  await assert.rejects(swaks('--to unknown@example.com'), /ended with 2[45]/);
  assert.equal(await countOf(), 2);
});
