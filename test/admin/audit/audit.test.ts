/** The audit log entries for changes that arrive over gRPC. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, test } from 'node:test';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { type Fields, loadAdminMethods } from '../../../node/admin/admin-codec.ts';
import { AuditLog } from '../../../node/admin/audit/audit.ts';
import { adminStrangers } from '../../../node/admin/reach/admin-strangers.ts';
import { AdminAuth } from '../../../node/admin/service/admin-auth.ts';
import { AdminServer } from '../../../node/admin/service/admin-server.ts';
import { AdminRefusal } from '../../../node/base/admin-refusal.ts';
import { GrpcLink } from '../../../node/cli/grpc-link.ts';
import { silentLog } from '../../../node/logging/log.ts';
import type { LogFields } from '../../../node/plugin-api/log.ts';
import { createFakeOperations } from '../../cli/support/fake-operations.ts';
import { certificates } from '../../cluster/transport/support/tls-certificates.ts';

const clock = { monotonicMs: () => 0, wallMs: () => 0 };
const entries: LogFields[] = [];
const warnings: string[] = [];
const log = {
  ...silentLog,
  warn: (text: string) => void warnings.push(text),
  info: (_text: string, fields: LogFields = {}) => void entries.push(fields),
};
const operations = createFakeOperations();

async function serve(tls: { cert: Buffer; key: Buffer } | null): Promise<AdminServer> {
  const auth = new AdminAuth('cookie', clock, randomBytes);
  const place = { host: '127.0.0.1', port: 0, isStrict: true, tls, strangers: adminStrangers };
  const server = await AdminServer.start(place, auth, operations, log);
  after(() => server.stop());
  return server;
}

/** Returns the entries since the last call. Their address field is checked and then left out. */
function taken(): unknown[] {
  return entries.splice(0).map(({ address, ...others }) => {
    assert.match(String(address), /^127\.0\.0\.1:\d+$/);
    return others;
  });
}

test('changes by warrenctl are recorded with their result and without passwords; reads are not', async () => {
  const server = await serve(null);
  const link = await GrpcLink.open({ address: `127.0.0.1:${server.port}`, cookie: 'cookie', timeoutMs: 20_000 });
  after(() => link.close());
  await link.call('Ping', {});
  await link.call('ChangePassword', { name: 'zoë', password: 'planted' });
  await link.call('SetUserTags', { name: 'zoë', tags: ['monitoring'] });
  operations.nextRefusal = new AdminRefusal('no-user', 'User "x" does not exist');
  await assert.rejects(link.call('DeleteUser', { name: 'x' }));
  await link.send('ImportDefinitions', [{ json: Buffer.from('{"planted":1}') }]);
  const common = { category: 'audit', user: null, via: 'grpc' };
  assert.deepEqual(taken(), [
    { ...common, action: 'ChangePassword name=zoë', result: 'ok' },
    { ...common, action: 'SetUserTags tags=["monitoring"] name=zoë', result: 'ok' },
    { ...common, action: 'DeleteUser name=x', result: 'User "x" does not exist' },
    { ...common, action: 'ImportDefinitions', result: 'ok' },
  ]);
});

test('an administrator is recorded by name, which the caller cannot set', async () => {
  const server = await serve(certificates.node);
  const client = new Client(`localhost:${server.port}`, credentials.createSsl(certificates.node.ca));
  after(() => client.close());
  const { path, requestSerialize, responseDeserialize } = loadAdminMethods().get('DeleteVhost')!;
  const metadata = new Metadata();
  metadata.set('authorization', `Basic ${Buffer.from('admin:right:1').toString('base64')}`);
  metadata.set('warren-user', 'somebody');
  await new Promise<Fields | undefined>((resolve, reject) => {
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { name: 'v' }, metadata, {}, (error, reply) =>
      error === null ? resolve(reply as Fields) : reject(error),
    );
  });
  assert.deepEqual(taken(), [
    { category: 'audit', user: 'admin', via: 'grpc', action: 'DeleteVhost name=v', result: 'ok' },
  ]);
});

test('a refused administrator is logged with name and address, and without the password', async () => {
  const server = await serve(certificates.node);
  const client = new Client(`localhost:${server.port}`, credentials.createSsl(certificates.node.ca));
  after(() => client.close());
  const { path, requestSerialize, responseDeserialize } = loadAdminMethods().get('Ping')!;
  const metadata = new Metadata();
  metadata.set('authorization', `Basic ${btoa('admin:s3cret')}`);
  await new Promise((resolve) =>
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, {}, metadata, {}, resolve),
  );
  assert.match(warnings.join(), /^127\.0\.0\.1:\d+: admin login refused for user 'admin': \w/);
  assert.doesNotMatch(warnings.join(), /s3cret/);
});

test('long descriptions are cut', () => {
  new AuditLog(log).record({ user: 'u', address: '', via: 'http', action: 'a'.repeat(5000), result: 'b'.repeat(5000) });
  const [entry] = entries.splice(0);
  assert.deepEqual([String(entry?.['action']).length, String(entry?.['result']).length], [1003, 1003]);
});
