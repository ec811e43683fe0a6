/** The ports of the stream protocol, and the address that the node names for further connections. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { Key } from '../../../proto/stream/frames.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { version1 } from '../../support/proxy-headers.ts';
import { RawStreamClient } from './raw-client.ts';
import { startStreamNode } from './support.ts';

const host = '127.0.0.1';
const authority = TestAuthority.create();
const issue = (name: string) =>
  authority.issue(name, { subject: `/CN=${name}`, alternativeNames: `IP:${host},DNS:broker.test` });
const [server, guest] = [issue('server'), issue('guest')];
const tlsConfig = {
  'ssl_options.certfile': server.certFile,
  'ssl_options.keyfile': server.keyFile,
  'ssl_options.cacertfile': authority.certFile,
  'ssl_options.verify': 'verify_peer',
  'stream.listeners.ssl.default': `${host}:0`,
};

/** Returns the address in the response to Open, after checking that Metadata names the same one. */
async function advertised(...[to, login]: Parameters<typeof RawStreamClient.connect>): Promise<string> {
  const client = await RawStreamClient.connect(to, login);
  const address = `${client.opened.get('advertised_host')}:${client.opened.get('advertised_port')}`;
  const metadata = await client.ask(Key.metadata, []);
  assert.deepEqual(
    metadata.array(() => `${metadata.u16()} ${metadata.string()}:${metadata.u32()}`),
    [`0 ${address}`],
  );
  return address;
}

test('by default, a client is told the address or TLS name that it used, and may log in by certificate', async (t) => {
  const mechanisms = {
    'auth_mechanisms.1': 'PLAIN',
    'auth_mechanisms.2': 'EXTERNAL',
    ssl_cert_login_from: 'common_name',
  };
  const { node, port } = await startStreamNode(t, { ...tlsConfig, ...mechanisms });
  const tls = { host, port: node.ports.streams!, ca: authority.cert, cert: guest.cert, key: guest.key };
  const external = { mechanism: 'EXTERNAL', user: '', password: '' };
  assert.equal(await advertised(port), `${host}:${port}`);
  assert.equal(await advertised(connectTls(tls), external), `${host}:${tls.port}`);
  assert.equal(await advertised(connectTls({ ...tls, servername: 'broker.test' })), `broker.test:${tls.port}`);
});

test('settings replace the advertised address', async (t) => {
  const own = {
    'stream.advertised_host': 'streams.test',
    'stream.advertised_port': 1,
    'stream.advertised_tls_port': 2,
  };
  const { node, port } = await startStreamNode(t, { ...tlsConfig, ...own });
  assert.equal(await advertised(port), 'streams.test:1');
  assert.equal(await advertised(connectTls({ host, port: node.ports.streams!, ca: authority.cert })), 'streams.test:2');
});

test('with the PROXY protocol, a client is told the address of the proxy', async (t) => {
  const { port } = await startStreamNode(t, { 'stream.proxy_protocol': true, loopback_users: 'none' });
  const socket = connect({ host, port });
  socket.write(version1('TCP4 192.0.2.1 192.0.2.2 1000 15552'));
  assert.equal(await advertised(socket), '192.0.2.2:15552');
});
