/** Requests to other servers use the TLS files as they are on disk, without a restart. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { defaultTlsClientOptions } from '../../node/config/settings/tls-client.ts';
import { HttpClient } from '../../node/network/http-client.ts';
import { TestAuthority } from '../support/certificates.ts';

test('a new connection uses the renewed authority, certificate and key', async (t) => {
  const [first, second] = ['first', 'second'].map((name) => {
    const authority = TestAuthority.create(name);
    const { cert, key } = authority.issue('server', { subject: '/CN=server', alternativeNames: 'IP:127.0.0.1' });
    return {
      authority,
      server: { cert, key, ca: authority.cert },
      node: authority.issue('node', { subject: `/CN=${name} node` }),
    };
  });
  assert.ok(first !== undefined && second !== undefined);
  const server = createServer({ ...first.server, requestCert: true }, ({ socket }, response) => {
    response.setHeader('connection', 'close').end((socket as TLSSocket).getPeerCertificate().subject.CN);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const url = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const files = { caFile: first.authority.certFile, certFile: first.node.certFile, keyFile: first.node.keyFile };
  const limits = { connectionTimeoutMs: 60_000, requestTimeoutMs: 60_000, bytesMax: 100 };
  const client = new HttpClient({ ...defaultTlsClientOptions, ...files }, limits);
  const seenName = async () => (await client.send({ method: 'GET', url, body: null })).text;
  assert.equal(await seenName(), 'first node');

  server.setSecureContext(second.server);
  await assert.rejects(seenName(), /certificate/);
  copyFileSync(second.authority.certFile, files.caFile);
  copyFileSync(second.node.certFile, files.certFile);
  await assert.rejects(seenName(), /key values mismatch/);
  copyFileSync(second.node.keyFile, files.keyFile);
  assert.equal(await seenName(), 'second node');
});
