/** AMQP over TLS, as clients and operators see it. */
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { connect } from 'amqplib';
import { TestAuthority } from '../../support/certificates.ts';
import { soonerThan } from '../../support/wait-for.ts';
import { authority, clientOptions, startTlsNode } from './support/tls-node.ts';

const client = authority.issue('client', { subject: '/C=DE/O=Acme, Inc./CN=client one' });
const stranger = TestAuthority.create('stranger').issue('client', { subject: '/CN=stranger' });

const start = (settings: Readonly<Record<string, string>>) => startTlsNode({ after }, settings);
const usual = await start({ 'ssl_options.verify': 'verify_peer' });

test('messages of all sizes pass unchanged in both directions', async () => {
  const connection = await connect(`amqps://localhost:${usual.port}`, clientOptions(null));
  const channel = await connection.createConfirmChannel();
  const { queue } = await channel.assertQueue('', { exclusive: true });
  const sizes = [0, 1, 16_383, 16_384, 65_536, 1_000_000, 5_000_000];
  const bodies = sizes.flatMap((size) => [randomBytes(size), randomBytes(100)]);
  for (const body of bodies) channel.sendToQueue(queue, body);
  await channel.waitForConfirms();
  const received: string[] = [];
  await new Promise<void>((resolve) => {
    void channel.consume(queue, (message) => {
      received.push(hashOf(message!.content));
      if (received.length === bodies.length) resolve();
    });
  });
  assert.deepEqual(received, bodies.map(hashOf));
  await connection.close();
});

function hashOf(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex');
}

test("the list of connections shows protocol, cipher and certificate in RabbitMQ's words", async () => {
  const columns = ['ssl', 'ssl_protocol', 'ssl_key_exchange', 'ssl_cipher', 'ssl_hash', 'peer_cert_subject'];
  const cases = [
    [{ maxVersion: 'TLSv1.3' }, [true, 'tlsv1.3', 'any', 'aes_256_gcm', 'aead', 'CN=client one,O=Acme\\, Inc.,C=DE']],
    [
      { maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA256' },
      [true, 'tlsv1.2', 'ecdhe_ecdsa', 'aes_128_cbc', 'sha256', 'CN=client one,O=Acme\\, Inc.,C=DE'],
    ],
  ] as const;
  for (const [options, expected] of cases) {
    const connection = await connect(`amqps://localhost:${usual.port}`, { ...clientOptions(client), ...options });
    const rows = [];
    for await (const row of usual.admin.tables.list('connections', '', columns, 'all').rows) rows.push(row);
    assert.deepEqual(rows, [expected]);
    await connection.close();
  }
});

test('status shows the listener as amqp/ssl', () => {
  const { listeners } = usual.admin.node.status();
  const listener = listeners.find(({ port }) => port === usual.port);
  assert.equal(listener?.protocol, 'amqp/ssl');
});

const refusals = [
  ['a certificate of another authority', usual, stranger, /invalid: UNABLE_TO_VERIFY_LEAF_SIGNATURE/],
  [
    'no certificate where one is required',
    await start({ 'ssl_options.verify': 'verify_peer', 'ssl_options.fail_if_no_peer_cert': 'true' }),
    null,
    /sent no certificate/,
  ],
] as const;
for (const [what, node, certificate, reason] of refusals) {
  test(`a client is refused: ${what}`, async () => {
    await assert.rejects(connect(`amqps://localhost:${node.port}`, clientOptions(certificate)));
    assert.match(node.logged.filter((text) => text.includes('TLS handshake failed')).at(-1) ?? '', reason);
  });
}

test('without verify_peer, certificates of clients do not matter', async () => {
  const { port } = await start({});
  const connection = await connect(`amqps://localhost:${port}`, clientOptions(stranger));
  await connection.close();
});

test('a chain that is longer than the depth is refused', async () => {
  const deep = authority.intermediate('first').intermediate('second');
  const leaf = deep.issue('deep-client', { subject: '/CN=deep' });
  const first = readFileSync(join(authority.folder, 'first.pem'));
  const chain = { cert: Buffer.concat([leaf.cert, deep.cert, first]), key: leaf.key };
  for (const [depth, isWelcome] of [
    ['1', false],
    ['2', true],
  ] as const) {
    const { port } = await start({ 'ssl_options.verify': 'verify_peer', 'ssl_options.depth': depth });
    const connecting = connect(`amqps://localhost:${port}`, clientOptions(chain));
    if (isWelcome) await (await connecting).close();
    else await assert.rejects(connecting);
  }
});

test('only the configured TLS versions are accepted', async () => {
  const { port } = await start({ 'ssl_options.versions.1': 'tlsv1.3' });
  await assert.rejects(connect(`amqps://localhost:${port}`, { ...clientOptions(null), maxVersion: 'TLSv1.2' }));
  await (await connect(`amqps://localhost:${port}`, clientOptions(null))).close();
});

test('an unfinished handshake is closed after the time limit', async () => {
  const { port } = await start({ ssl_handshake_timeout: '100' });
  await soonerThan(5000, once(createConnection(port, '127.0.0.1'), 'close'));
});

test('the host name that a client asks for selects the certificate', async () => {
  const other = authority.issue('other', { subject: '/CN=other', alternativeNames: 'DNS:*.other.example' });
  const { port } = await start({
    'ssl_options.verify': 'verify_peer',
    'ssl_options.sni_hosts.label.example.certfile': other.certFile,
    'ssl_options.sni_hosts.label.example.keyfile': other.keyFile,
  });
  for (const [servername, expected] of [
    ['MQ.other.example', 'other'],
    ['label.example', 'other'],
    ['unknown.example', 'localhost'],
    ['not a name', 'localhost'],
    ['', 'localhost'],
  ] as const) {
    const options = { ...clientOptions(client), servername, checkServerIdentity: () => undefined };
    const socket = connectTls(port, '127.0.0.1', options);
    socket.write('AMQP\x00\x00\x09\x01');
    await once(socket, 'data');
    assert.equal(socket.getPeerCertificate().subject.CN, expected, servername);
    socket.destroy();
  }
});

test('a client that speaks AMQP without TLS is refused', async () => {
  const socket = createConnection(usual.port, '127.0.0.1');
  socket.write('AMQP\x00\x00\x09\x01');
  await once(socket, 'close');
  assert.match(
    usual.logged.filter((text) => text.includes('TLS handshake failed')).at(-1) ?? '',
    /http request|wrong version/i,
  );
});
