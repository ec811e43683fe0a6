/** The login by client certificate (EXTERNAL). */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { credentials } from 'amqplib';
import { methodFrame } from '../../../proto/amqp091/frame-writer.ts';
import type { TestCertificate } from '../../support/certificates.ts';
import { waitFor } from '../../support/wait-for.ts';
import { authority, clientOptions, listedAs, startTlsNode, type TlsNode } from './support/tls-node.ts';

const alice = authority.issue('alice', {
  subject: '/O=Acme, Inc./CN=alice',
  alternativeNames: 'DNS:a.example,email:alice@example.com,DNS:b.example,URI:spiffe://acme/alice',
});
const external = { 'auth_mechanisms.1': 'EXTERNAL', 'ssl_options.verify': 'verify_peer' };
const bySan = { ssl_cert_login_from: 'subject_alternative_name' };

function logIn(node: TlsNode, certificate: TestCertificate | null, login: object = credentials.external()) {
  const options = { ...clientOptions(certificate), credentials: login };
  return listedAs(node, `amqps://127.0.0.1:${node.port}`, options, ['user', 'auth_mechanism']);
}

for (const [user, settings] of [
  ['CN=alice,O=Acme\\, Inc.', {}],
  ['alice', { ssl_cert_login_from: 'common_name' }],
  ['a.example', bySan],
  ['b.example', { ...bySan, ssl_cert_login_san_index: '1' }],
  ['alice@example.com', { ...bySan, ssl_cert_login_san_type: 'email' }],
  ['spiffe://acme/alice', { ...bySan, ssl_cert_login_san_type: 'uri' }],
] as const) {
  test(`a certificate logs in as ${user} with ${JSON.stringify(settings)}`, async (t) => {
    const node = await startTlsNode(t, { ...external, ...settings, default_user: user });
    assert.deepEqual(await logIn(node, alice), [user, 'EXTERNAL']);
  });
}

test('a certificate of an unknown user is refused, also if the client asks for an existing user', async (t) => {
  const login = { mechanism: 'EXTERNAL', response: () => Buffer.from('guest') };
  await assert.rejects(logIn(await startTlsNode(t, external), alice, login), /ACCESS.REFUSED/);
});

test('a certificate without the configured name is refused, and the log says why', async (t) => {
  const node = await startTlsNode(t, { ...external, ...bySan, ssl_cert_login_san_type: 'ip' });
  await assert.rejects(logIn(node, alice), /ACCESS.REFUSED/);
  assert.match(node.logged.join(), /the certificate has no subject_alternative_name/);
});

for (const [what, settings, certificate, login] of [
  ['EXTERNAL without a certificate', external, null, credentials.external()],
  ['EXTERNAL without verify_peer', { 'auth_mechanisms.1': 'EXTERNAL' }, alice, credentials.external()],
  ['EXTERNAL by default', { 'ssl_options.verify': 'verify_peer' }, alice, credentials.external()],
  ['PLAIN if only EXTERNAL is configured', external, alice, credentials.plain('guest', 'guest')],
] as const) {
  test(`the node does not offer ${what}`, async (t) => {
    await assert.rejects(logIn(await startTlsNode(t, settings), certificate, login), /is not provided by the server/);
  });
}

test('a correct password is refused if its mechanism was not offered', async (t) => {
  const { portOf, logged } = await startTlsNode(t, external);
  const socket = connect(portOf('amqp'), '127.0.0.1');
  socket.write('AMQP\x00\x00\x09\x01');
  await once(socket, 'data');
  const login = { mechanism: 'PLAIN', response: Buffer.from('\0guest\0guest'), locale: 'en_US' };
  socket.write(methodFrame(0, { name: 'connection.start-ok', clientProperties: [], ...login }));
  await waitFor(() => logged.join().includes('unknown authentication mechanism'));
  socket.destroy();
});
