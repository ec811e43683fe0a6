/** Certificate files of a node: mistakes in them, renewal while the node runs, warnings before they expire. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { copyFileSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect, createServer } from 'node:tls';
import { Warnings } from '../../../node/alarms/warnings.ts';
import { StartError } from '../../../node/base/start-error.ts';
import { Layer } from '../../../node/config/setting.ts';
import type { TlsSettings } from '../../../node/config/settings/tls.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { CHECK_MS, NodeTls } from '../../../node/network/tls/node-tls.ts';
import { FakeTimers } from '../../amqp091/support/fakes.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { resolveConfig } from '../../support/config.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';

const DAY_MS = 24 * 3600 * 1000;
const authority = TestAuthority.create();
const localhost = { alternativeNames: 'DNS:localhost' };
const first = authority.issue('first-server', { subject: '/CN=first', ...localhost });
const second = authority.issue('second-server', { subject: '/CN=second', ...localhost, days: 60 });
const locked = authority.issue('locked', { subject: '/CN=locked', password: 'open sesame' });
const rsa = authority.issue('rsa', { subject: '/CN=shop', isRsa: true });

function settingsOf(values: Readonly<Record<string, string>>): TlsSettings {
  const entries = Object.entries(values).map(([key, text]) => ({
    key: `ssl_options.${key}`,
    text,
    layer: Layer.file,
    origin: 'test',
  }));
  return resolveConfig(entries).values.tlsOptions;
}

function nodeTls(wallMs = () => Date.now()) {
  const warnings = new Warnings(silentLog);
  const timers = new FakeTimers();
  return { warnings, timers, tls: new NodeTls({ warnings, timers, wallMs, log: silentLog }) };
}

const verifying = { certfile: first.certFile, keyfile: first.keyFile, verify: 'verify_peer' };
const mistakes: readonly (readonly [what: string, values: Readonly<Record<string, string>>, text: RegExp])[] = [
  ['no files', {}, /^TLS needs ssl_options.certfile and ssl_options.keyfile$/],
  [
    'crl_check without lists',
    { ...verifying, crl_check: 'peer' },
    /has no revocation lists: set ssl_options.crl_sources/,
  ],
  [
    'a missing directory of lists',
    { ...verifying, crl_check: 'best_effort', 'crl_sources.0': 'dir', 'crl_sources.0.path': '/none' },
    /^ssl_options.crl_sources: ENOENT/,
  ],
  ['a check in Erlang', { ...verifying, verify_fun: 'own' }, /verify_fun is not supported .* could admit more clients/],
  ['unknown groups only', { ...verifying, 'eccs.1': 'none' }, /OpenSSL knows none of none$/],
  ['a missing file', { certfile: '/none.pem', keyfile: first.keyFile }, /^TLS file \/none.pem can't be used: ENOENT/],
  [
    'a key instead of a certificate',
    { certfile: first.keyFile, keyfile: first.keyFile },
    /contains no certificate, only PRIVATE KEY/,
  ],
  ['the key of another certificate', { certfile: first.certFile, keyfile: second.keyFile }, /does not belong to the/],
  ['no password', { certfile: locked.certFile, keyfile: locked.keyFile }, /ssl_options.password is missing or wrong$/],
  [
    'a wrong password',
    { certfile: locked.certFile, keyfile: locked.keyFile, password: 'guess' },
    /ssl_options.password is missing or wrong$/,
  ],
  [
    'unknown ciphers only',
    { certfile: first.certFile, keyfile: first.keyFile, 'ciphers.1': 'NONE-SUCH' },
    /none of the ciphers is known/,
  ],
  [
    'an SNI certificate with another key type',
    {
      certfile: first.certFile,
      keyfile: first.keyFile,
      'sni_hosts.shop.certfile': rsa.certFile,
      'sni_hosts.shop.keyfile': rsa.keyFile,
    },
    /^ssl_options.sni_hosts.shop.certfile has a key of type rsa, expected ec as in ssl_options.certfile$/,
  ],
];
for (const [what, values, text] of mistakes) {
  test(`the start fails and gives the reason: ${what}`, async () => {
    await assert.rejects(nodeTls().tls.open('ssl_options', settingsOf(values)), (error: unknown) => {
      assert.ok(error instanceof StartError);
      assert.match(error.message, text);
      assert.doesNotMatch(error.message, /guess/);
      return true;
    });
  });
}

test('an encrypted key is opened with its password, and old and IANA names of ciphers are accepted', async () => {
  const values = {
    certfile: locked.certFile,
    keyfile: locked.keyFile,
    password: 'open sesame',
    'ciphers.1': 'ECDHE-ECDSA-AES256-GCM-SHA384',
    'ciphers.2': 'TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA',
    'ciphers.3': 'ECDH-ECDSA-AES256-SHA',
  };
  const opened = await nodeTls().tls.open('ssl_options', settingsOf(values));
  assert.equal(opened.serverOptions().ciphers, 'ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES128-SHA');
  assert.match(opened.notes.join(), /ECDH-ECDSA-AES256-SHA is not known/);
});

test('a renewed certificate is used for new connections, and existing ones continue', async () => {
  const folder = temporaryFolder('renewal');
  const files = { certfile: join(folder, 'cert.pem'), keyfile: join(folder, 'key.pem') };
  const put = ({ certFile, keyFile }: typeof first): void => {
    copyFileSync(certFile, files.certfile);
    copyFileSync(keyFile, files.keyfile);
  };
  put(first);
  const { tls, warnings } = nodeTls();
  const opened = await tls.open('ssl_options', settingsOf(files));
  const server = createServer(opened.serverOptions(), (socket) => socket.pipe(socket));
  opened.keepCurrent(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  after(() => server.close());
  const dial = async () => {
    const { port } = server.address() as AddressInfo;
    const socket = connect({ port, host: '127.0.0.1', servername: 'localhost', ca: [authority.cert] });
    after(() => socket.destroy());
    await once(socket, 'secureConnect');
    return { socket, name: socket.getPeerCertificate().subject.CN };
  };
  const before = await dial();
  assert.equal(before.name, 'first');

  writeFileSync(files.certfile, 'half a file');
  await tls.check();
  assert.deepEqual(warnings.list(), [], 'the replacement may be under way');
  await tls.check();
  assert.match(warnings.list().join(), /cert.pem can't be used: .*; the old one is used$/);
  assert.equal((await dial()).name, 'first');

  put(second);
  await tls.check();
  assert.deepEqual(warnings.list(), []);
  assert.equal((await dial()).name, 'second');
  before.socket.write('still here');
  assert.equal(String((await once(before.socket, 'data'))[0]), 'still here');
});

test('a warning appears 14 days before a certificate expires', async () => {
  let nowMs = Date.now();
  const { tls, timers, warnings } = nodeTls(() => nowMs);
  await tls.open('ssl_options', settingsOf({ certfile: first.certFile, keyfile: first.keyFile }));
  assert.deepEqual(warnings.list(), []);
  nowMs += 16.5 * DAY_MS;
  timers.advance(CHECK_MS);
  await tls.check();
  assert.match(warnings.list().join(), /first-server.pem \(ssl_options.certfile\) expires on \d{4}-\d\d-\d\d; replace/);
  nowMs += 14 * DAY_MS;
  await tls.check();
  assert.match(warnings.list().join(), / expired on /);
});
