/**
 * Administrators without the cookie: they log in with name and password, only on a listener with TLS.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import { ChannelCredentials, Client, Metadata, status } from '@grpc/grpc-js';
import { type Fields, loadAdminMethods, textField } from '../../../node/admin/admin-codec.ts';
import { adminStrangers } from '../../../node/admin/reach/admin-strangers.ts';
import { AdminAuth } from '../../../node/admin/service/admin-auth.ts';
import { AdminServer, type AdminTls } from '../../../node/admin/service/admin-server.ts';
import { silentLog } from '../../../node/logging/log.ts';
import { createFakeOperations } from '../../cli/support/fake-operations.ts';
import { certificates } from '../../cluster/transport/support/tls-certificates.ts';

type Answer = { readonly code: status; readonly reply: Fields | null };
type Ping = (authorization: string | null) => Promise<Answer>;

/** Starts a service. Returns a client that knows only the address and the .proto file. */
async function serve(context: TestContext, tls: AdminTls | null): Promise<Ping> {
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  const auth = new AdminAuth('cookie', clock, randomBytes);
  const place = { host: '127.0.0.1', port: 0, isStrict: true, tls, strangers: adminStrangers };
  const server = await AdminServer.start(place, auth, createFakeOperations(), silentLog);
  const credentials =
    tls === null ? ChannelCredentials.createInsecure() : ChannelCredentials.createSsl(certificates.node.ca);
  const client = new Client(`localhost:${server.port}`, credentials);
  context.after(async () => {
    client.close();
    await server.stop();
  });
  const { path, requestSerialize, responseDeserialize } = loadAdminMethods().get('Ping')!;
  return (authorization) => {
    const metadata = new Metadata();
    if (authorization !== null) metadata.set('authorization', authorization);
    return new Promise((resolve) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, {}, metadata, {}, (error, reply) =>
        resolve({ code: error?.code ?? status.OK, reply: (reply as Fields | undefined) ?? null }),
      );
    });
  };
}

const basic = (login: string): string => `Basic ${Buffer.from(login).toString('base64')}`;

test('with TLS an administrator needs no cookie, and other users are refused', async (context) => {
  const ping = await serve(context, certificates.node);
  const { code, reply } = await ping(basic('admin:right:1'));
  assert.deepEqual([code, textField(reply!, 'nodeName')], [status.OK, 'rabbit@fake']);
  for (const wrong of [null, basic('admin:wrong'), basic('other:right:1'), basic('admin'), 'Bearer x', 'Basic ', '']) {
    assert.equal((await ping(wrong)).code, status.UNAUTHENTICATED, String(wrong));
  }
});

test('concurrent first calls on a new connection are all accepted', async (context) => {
  const ping = await serve(context, certificates.node);
  const answers = await Promise.all(Array.from({ length: 300 }, () => ping(basic('admin:right:1'))));
  assert.deepEqual(new Set(answers.map(({ code }) => code)), new Set([status.OK]));
});

test('a login that has to wait is answered with RESOURCE_EXHAUSTED, and other logins continue', async (context) => {
  const ping = await serve(context, certificates.node);
  assert.equal((await ping(basic('throttled:guess'))).code, status.RESOURCE_EXHAUSTED);
  assert.equal((await ping(basic('admin:right:1'))).code, status.OK);
});

test('without TLS no password is accepted', async (context) => {
  const ping = await serve(context, null);
  assert.equal((await ping(basic('admin:right:1'))).code, status.UNAUTHENTICATED);
});
