/**
 * AMQP and HTTP behind a real HAProxy. HAProxy inherits its listening socket from the test, so it needs no fixed port.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { clientOptions, listedAs, startTlsNode } from '../network/tls/support/tls-node.ts';
import { ApiClient } from '../plugins/management/support/api.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

/** Returns the port of an HAProxy that reports all clients as 192.0.2.7. */
async function startHaproxy(context: TestContext, targetPort: number, option: string): Promise<number> {
  const file = join(temporaryFolder('haproxy'), 'haproxy.cfg');
  const lines = ['listen test', 'mode tcp', 'bind fd@3', 'tcp-request connection set-src ipv4(192.0.2.7)'];
  writeFileSync(file, `${[...lines, `server node 127.0.0.1:${targetPort} ${option}`].join('\n')}\n`);
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const descriptor: number = Reflect.get(server, '_handle').fd;
  const child = spawn('/usr/sbin/haproxy', ['-q', '-n', '50', '-f', file], {
    stdio: ['ignore', 'ignore', 'inherit', descriptor],
  });
  context.after(() => void child.kill('SIGKILL'));
  server.close();
  return port;
}

for (const option of ['send-proxy', 'send-proxy-v2 proxy-v2-options crc32c']) {
  test(`the node uses the address that HAProxy transmits with ${option}`, async (t) => {
    const node = await startTlsNode(t, {
      proxy_protocol: 'true',
      loopback_users: 'none',
      'management.tcp.port': '0',
      'management.tcp.ip': '127.0.0.1',
      'management.tcp.proxy_protocol': 'true',
    });
    for (const [scheme, protocol] of [
      ['amqp', 'amqp'],
      ['amqps', 'amqp/ssl'],
    ] as const) {
      const port = await startHaproxy(t, node.portOf(protocol), option);
      const row = await listedAs(node, `${scheme}://127.0.0.1:${port}`, clientOptions(null), ['peer_host', 'port']);
      assert.deepEqual(row, ['192.0.2.7', port]);
    }
    await new ApiClient(await startHaproxy(t, node.portOf('http'), option)).ok('GET', '/api/whoami');
  });
}
