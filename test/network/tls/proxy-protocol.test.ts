/** AMQP listeners behind a proxy, with and without TLS. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { type TestContext, test } from 'node:test';
import { proxiedEnds } from '../../../node/network/accept/proxy-acceptor.ts';
import { version1, version2 } from '../../support/proxy-headers.ts';
import { soonerThan } from '../../support/wait-for.ts';
import { startRelay } from './support/relay.ts';
import { clientOptions, listedAs, startTlsNode, type TlsNode } from './support/tls-node.ts';

const remote = version1('TCP4 192.0.2.1 192.0.2.2 50000 5672');

for (const [scheme, protocol] of [
  ['amqp', 'amqp'],
  ['amqps', 'amqp/ssl'],
] as const) {
  const connectWith = async (t: TestContext, node: TlsNode, header: Buffer) => {
    const port = await startRelay(t, node.portOf(protocol), header);
    return listedAs(node, `${scheme}://127.0.0.1:${port}`, clientOptions(null), ['name']);
  };

  test(`${scheme}: connections are listed with the transmitted addresses`, async (t) => {
    const node = await startTlsNode(t, {
      proxy_protocol: 'true',
      loopback_users: 'none',
      'warren.trusted_proxies.1': '127.0.0.0/8',
    });
    for (const header of [remote, version2('21 11 000c c0000201 c0000202 c350 1628')]) {
      assert.deepEqual(await connectWith(t, node, header), ['192.0.2.1:50000 -> 192.0.2.2:5672']);
    }
  });

  test(`${scheme}: guest can log in through a local proxy only from a local address`, async (t) => {
    const node = await startTlsNode(t, { proxy_protocol: 'true' });
    await connectWith(t, node, version1('TCP6 ::1 ::1 50000 5672'));
    for (const header of [remote, version1('UNKNOWN')])
      await assert.rejects(connectWith(t, node, header), /ACCESS.REFUSED/);
  });

  test(`${scheme}: a connection without a header or from an untrusted address is closed`, async (t) => {
    for (const [trusted, header, reason] of [
      ['127.0.0.1', Buffer.alloc(0), /expected a header of the PROXY protocol/],
      ['192.0.2.0/24', remote, /not in warren.trusted_proxies/],
    ] as const) {
      const node = await startTlsNode(t, { proxy_protocol: 'true', 'warren.trusted_proxies.1': trusted });
      await assert.rejects(connectWith(t, node, header));
      assert.match(node.logged.join(), reason);
    }
  });
}

test('a client that is local to a remote proxy is not local to the node', () => {
  const proxy = { peerHost: '192.0.2.9', peerPort: 1, host: '192.0.2.2', port: 2, accessHost: '192.0.2.9' };
  const client = { peerHost: '127.0.0.1', peerPort: 3, host: '127.0.0.1', port: 4 };
  assert.deepEqual(proxiedEnds(proxy, client), { ...client, accessHost: '192.0.2.9' });
});

test('a connection with an unfinished header is closed after the handshake time-out', async (t) => {
  const { port } = await startTlsNode(t, { proxy_protocol: 'true', handshake_timeout: '100' });
  const socket = connect(port, '127.0.0.1');
  socket.write('PROXY TCP4');
  const closed = once(socket, 'close').catch((error) => assert.equal(error.code, 'ECONNRESET'));
  await soonerThan(10_000, closed);
});
