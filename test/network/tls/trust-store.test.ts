/** The trust store, which lists individually trusted client certificates. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { Warnings } from '../../../node/alarms/warnings.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { NodeTls } from '../../../node/network/tls/node-tls.ts';
import { FakeTimers } from '../../amqp091/support/fakes.ts';
import { startApiNode } from '../../plugins/management/support/api.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { waitFor } from '../../support/wait-for.ts';
import { authority, clientOptions, startTlsNode } from './support/tls-node.ts';

const device = TestAuthority.create('device');

/** Returns a certificate with the subject, issuer and serial number of `device`, but with another key. */
function imitationOfDevice(): { cert: Buffer; key: Buffer } {
  const { key, keyFile } = TestAuthority.create('other');
  const serial = `0x${new X509Certificate(device.cert).serialNumber}`;
  const words = ['req', '-new', '-x509', '-key', keyFile, '-subj', '/CN=device', '-set_serial', serial];
  return { cert: execFileSync('openssl', words), key };
}

test('only valid certificates in the trust store or of the authority can connect', async (t) => {
  const directory = temporaryFolder('trust-store');
  const expired = device.issueExpired('expired');
  writeFileSync(join(directory, 'two.pem'), Buffer.concat([device.cert, expired.cert]));
  const { port, logged } = await startTlsNode(t, { 'trust_store.directory': directory });
  const url = `amqps://127.0.0.1:${port}`;
  for (const accepted of [device, authority.issue('signed', { subject: '/CN=signed' })]) {
    await (await connect(url, clientOptions(accepted))).close();
  }
  for (const [refused, reason] of [
    [null, /sent no certificate/],
    [imitationOfDevice(), /SELF_SIGNED/],
    [device.issue('child', { subject: '/CN=admin' }), /UNABLE_TO_VERIFY/],
    [expired, /is valid only from/],
    [authority.issueExpired('old'), /CERT_HAS_EXPIRED/],
    [authority.issue('web', { subject: '/CN=web', usage: 'serverAuth' }), /INVALID_PURPOSE/],
  ] as const) {
    await assert.rejects(connect(url, clientOptions(refused)));
    assert.match(logged.filter((text) => text.includes('TLS handshake')).at(-1)!, reason);
  }
});

test('a refresh finds added and removed files, and warns of unusable ones', async () => {
  const directory = temporaryFolder('trust-store');
  const [warnings, timers] = [new Warnings(silentLog), new FakeTimers()];
  const store = await new NodeTls({ warnings, timers, log: silentLog, wallMs: Date.now }).openTrustStore(
    directory,
    1000,
  );
  const { fingerprint256 } = new X509Certificate(device.cert);
  copyFileSync(device.certFile, join(directory, 'device.pem'));
  writeFileSync(join(directory, 'large.pem'), Buffer.alloc(1024 * 1024 + 1));
  timers.advance(1000);
  await waitFor(() => store.has(fingerprint256));
  assert.match(warnings.list().join(), /large.pem has 1048577 bytes, expected at most 1048576/);
  for (const name of ['device.pem', 'large.pem']) rmSync(join(directory, name));
  timers.advance(1000);
  await waitFor(() => !store.has(fingerprint256));
  assert.deepEqual(warnings.list(), []);
});

test('operators can refresh and list the trust store', async (t) => {
  const directory = temporaryFolder('trust-store');
  const { certFile, keyFile } = authority.issue('server', { subject: '/CN=localhost' });
  const config = {
    'listeners.ssl.1': '127.0.0.1:0',
    'ssl_options.certfile': certFile,
    'ssl_options.keyfile': keyFile,
    'trust_store.directory': directory,
    'trust_store.refresh_interval': 0,
  };
  const { api } = await startApiNode(t, { config });
  copyFileSync(device.certFile, join(directory, 'device.pem'));
  assert.deepEqual(await api.ok('GET', '/api/operations/list_trust_store_certificates'), []);
  await api.ok('POST', '/api/operations/refresh_trust_store');
  const [{ name, subject, issuer }] = await api.ok('GET', '/api/operations/list_trust_store_certificates');
  assert.deepEqual([name, subject, issuer], ['device.pem', 'CN=device', 'CN=device']);
});
