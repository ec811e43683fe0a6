/**
 * Definitions that are loaded at the start: their sources, their errors, and the default user.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { type StartedNode, startNode } from '../../node/index.ts';
import { silentLog } from '../../node/logging/log.ts';
import type { Operable } from '../../node/wiring/node-options.ts';
import { freePort } from '../support/broker/ports.ts';
import { TestAuthority } from '../support/certificates.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const PERMISSIONS = [{ user: 'lena', vhost: '/', configure: '.*', write: '.*', read: '.*' }];
const OWN_ADMIN = { vhosts: [{ name: '/' }], users: [{ name: 'lena', password: 'winter', tags: 'administrator' }] };

interface Booted extends Operable {
  readonly node: StartedNode;
  /** Returns whether this login is accepted as an administrator. */
  mayLogIn(user: string, password: string): Promise<boolean>;
}

class Place {
  readonly folder = temporaryFolder('boot');
  readonly logged: string[] = [];

  /** @param definitions null if no definitions are configured */
  async boot(
    definitions: object | string | null,
    settings: Readonly<Record<string, string | boolean>> = {},
  ): Promise<Booted> {
    const file = join(this.folder, 'definitions.json');
    if (definitions !== null)
      await writeFile(file, typeof definitions === 'string' ? definitions : JSON.stringify(definitions));
    const operables: Operable[] = [];
    const node = await startNode({
      dataDir: join(this.folder, 'data'),
      config: definitions === null ? settings : { load_definitions: file, ...settings },
      log: { ...silentLog, warn: (text) => this.logged.push(text), error: (text) => this.logged.push(text) },
      testing: { onOperable: (operable) => operables.push(operable) },
    });
    const operable = operables[0]!;
    const mayLogIn = async (user: string, password: string): Promise<boolean> =>
      (await operable.admin.logins.refuse(user, password, '127.0.0.1')) === null;
    return { ...operable, node, mayLogIn };
  }
}

async function users({ admin }: Booted): Promise<readonly unknown[]> {
  const names: unknown[] = [];
  for await (const [name] of admin.tables.list('users', '', ['user'], 'all').rows) names.push(name);
  return names;
}

test('a new node whose definitions have users has no default user', async () => {
  const place = new Place();
  const booted = await place.boot({ ...OWN_ADMIN, permissions: PERMISSIONS });
  assert.deepEqual(await users(booted), ['lena']);
  assert.equal(await booted.mayLogIn('lena', 'winter'), true);
  assert.deepEqual(booted.admin.node.status().warnings, []);
  const exported = [...booted.admin.definitions.export()].join('');
  await booted.node.stop();
  const again = await place.boot({ ...OWN_ADMIN, permissions: PERMISSIONS });
  assert.equal([...again.admin.definitions.export()].join(''), exported, 'the hash of the same password stays');
  await again.node.stop();
});

const ADMIN = { default_user: 'admin', default_pass: 'summer' };
const REQUIRED_ADMIN = { ...ADMIN, 'warren.require_default_user': true };

test('definitions suppress guest but not a required user, which stays deleted beside another administrator', async () => {
  const unnamed = await new Place().boot(OWN_ADMIN, { 'warren.require_default_user': true });
  assert.deepEqual(await users(unnamed), ['lena']);
  await unnamed.node.stop();
  const place = new Place();
  const booted = await place.boot(OWN_ADMIN, REQUIRED_ADMIN);
  assert.deepEqual([await booted.mayLogIn('admin', 'summer'), booted.admin.node.status().warnings], [true, []]);
  await booted.admin.users.delete('admin');
  await booted.node.stop();
  const again = await place.boot(OWN_ADMIN, REQUIRED_ADMIN);
  assert.deepEqual(await users(again), ['lena']);
  await again.node.stop();
});

test('a required user is created at a later start if only guest is an administrator', async () => {
  const place = new Place();
  const guest = { name: 'guest', password: 'guest', tags: ['administrator'] };
  const definitions = { users: [guest, { name: 'app', password: 'winter', tags: [] }] };
  for (const [settings, isCreated] of [
    [ADMIN, false],
    [REQUIRED_ADMIN, true],
  ] as const) {
    const booted = await place.boot(definitions, settings);
    assert.equal(await booted.mayLogIn('admin', 'summer'), isCreated);
    await booted.node.stop();
  }
});

test('a renamed default user with the password guest causes a warning until it is changed', async () => {
  const { admin, node } = await new Place().boot(null, { default_user: 'admin' });
  assert.match(admin.node.status().warnings.join(), /^user 'admin' has the password guest and can log in from other/);
  await admin.users.changePassword('admin', 'another');
  assert.deepEqual(admin.node.status().warnings, []);
  await node.stop();
});

test('the founder of a cluster imports with all features, and its shovels are not paused', async () => {
  const value = { 'src-uri': 'amqp://', 'src-queue': 'a', 'dest-uri': 'amqp://', 'dest-queue': 'b' };
  const parameters = [{ vhost: '/', component: 'shovel', name: 's', value }];
  const { node, admin } = await new Place().boot(
    { parameters, exchanges: [{ vhost: '/', name: 'any', type: 'x-random' }] },
    {
      'cluster.port': String(await freePort()),
      'cluster.interface': '127.0.0.1',
      'plugins.rabbitmq_shovel.predeclared': false,
    },
  );
  try {
    await eventually([['running', null]], async () => (await admin.tasks.list()).map((it) => [it.state, it.lastError]));
  } finally {
    await node.stop();
  }
});

test('a new node whose definitions have no users has the default user', async () => {
  const booted = await new Place().boot({ vhosts: [{ name: 'v' }] });
  assert.deepEqual(await users(booted), ['guest']);
  assert.equal(await booted.mayLogIn('guest', 'guest'), true);
  await booted.node.stop();
});

test('a default user beside imported users causes a warning until it is deleted or its password is changed', async () => {
  const place = new Place();
  await (await place.boot(null)).node.stop();
  const booted = await place.boot(OWN_ADMIN);
  assert.deepEqual(await users(booted), ['guest', 'lena']);
  const { admin, node } = booted;
  assert.deepEqual(admin.node.status().warnings, [
    "user 'guest' still has its default password, and the loaded definitions have other users; delete it: warrenctl delete_user guest",
  ]);
  await admin.users.changePassword('guest', 'another');
  assert.deepEqual(admin.node.status().warnings, []);
  await admin.users.changePassword('guest', 'guest');
  assert.equal(admin.node.status().warnings.length, 1);
  await admin.users.delete('guest');
  assert.deepEqual(admin.node.status().warnings, []);
  await node.stop();
});

test('a new node refuses to start with unusable definitions, and starts after they are corrected', async () => {
  const place = new Place();
  const exchanges = [{ name: 'later', vhost: '/', type: 'x-unknown' }];
  await assert.rejects(
    place.boot({ ...OWN_ADMIN, exchanges }),
    /exchanges\[0\] 'later' in vhost '\/': unknown exchange type 'x-unknown'/,
  );
  await assert.rejects(place.boot({ ...OWN_ADMIN, exchanges }), /skip_unsupported/, 'also at the second attempt');
  const without = await place.boot(null);
  assert.match(String(without.admin.node.status().warnings), /^there is no user, so no client can log in; add one: /);
  await without.node.stop();
  const booted = await place.boot(OWN_ADMIN);
  assert.deepEqual(await users(booted), ['lena']);
  assert.deepEqual(booted.admin.node.status().warnings, []);
  await booted.node.stop();
});

test('a user that an earlier release imported without its password can log in after the next start', async () => {
  const place = new Place();
  const before = await place.boot(null);
  await before.admin.definitions.import(JSON.stringify({ users: [{ name: 'lena', tags: 'administrator' }] }));
  assert.equal(await before.mayLogIn('lena', 'winter'), false);
  await before.node.stop();
  const booted = await place.boot(OWN_ADMIN);
  assert.equal(await booted.mayLogIn('lena', 'winter'), true);
  await booted.node.stop();
});

async function usersAfter(booting: Promise<Booted>): Promise<readonly unknown[]> {
  const booted = await booting;
  return users(booted).finally(() => booted.node.stop());
}

test('a syntax error at the first start leaves no default user behind', async () => {
  const place = new Place();
  await assert.rejects(place.boot('{"users": ['), /line 1, column 11/);
  assert.deepEqual(await usersAfter(place.boot(OWN_ADMIN)), ['lena']);
});

test('a node with data logs the errors and starts without the import', async () => {
  const place = new Place();
  await (await place.boot(OWN_ADMIN)).node.stop();
  const cases = [
    [{ users: [{ name: 'new' }], queues: [{ name: 'q', vhost: 'v' }] }, {}, /vhost 'v' does not exist/],
    ['{', {}, /not JSON/],
    [null, { load_definitions: join(place.folder, 'missing.json') }, /ENOENT/],
  ] as const;
  for (const [definitions, settings, error] of cases) {
    const booting = place.boot(definitions, settings);
    const { warnings } = (await booting).admin.node.status();
    assert.deepEqual(await usersAfter(booting), ['lena']);
    assert.match(String(warnings), /started without the definitions/);
    assert.match(place.logged.splice(0).join('\n'), error);
  }
});

test('settings skip unsupported types and unchanged definitions', async () => {
  const place = new Place();
  const settings = {
    'definitions.skip_unsupported': true,
    'definitions.skip_if_unchanged': true,
    'definitions.hashing.algorithm': 'sha',
  };
  const file = { ...OWN_ADMIN, queues: [{ name: 'events', vhost: '/', type: 'delayed' }] };
  const { admin, node } = await place.boot(file, settings);
  const hash = admin.parameters.listGlobal().find(({ name }) => name === 'imported_definition_hash');
  await admin.users.delete('lena');
  await node.stop();
  assert.match(String(hash?.value), /^[0-9a-f]{40}$/);
  assert.match(String(place.logged), /left out: .*'events'.*unsupported queue type 'delayed'/);
  assert.deepEqual(await usersAfter(place.boot(file, settings)), []);
  assert.deepEqual(await usersAfter(place.boot(OWN_ADMIN, settings)), ['lena']);
});

test('the files of a folder are imported together, and errors name their file', async () => {
  const place = new Place();
  const folder = join(place.folder, 'definitions.d');
  await mkdir(join(folder, 'data'), { recursive: true });
  await writeFile(join(folder, '.swap'), 'not JSON');
  await writeFile(join(folder, 'a.json'), JSON.stringify({ permissions: PERMISSIONS, users: [{ name: 'ann' }] }));
  await writeFile(join(folder, 'data/b.json'), JSON.stringify(OWN_ADMIN));
  const settings = { 'definitions.import_backend': 'local_filesystem', 'definitions.local.path': folder };
  await assert.rejects(place.boot(null, settings), /a\.json, line 1, column 17: .*user 'lena' does not exist/);
  await symlink('data/b.json', join(folder, 'b.json'));
  assert.deepEqual(await usersAfter(place.boot(null, settings)), ['ann', 'lena']);
});

test('definitions are downloaded from a verified server, and errors hide the secrets of the URL', async (t) => {
  const place = new Place();
  const authority = TestAuthority.create();
  const { cert, key } = authority.issue('server', { subject: '/CN=server', alternativeNames: 'IP:127.0.0.1' });
  const server = createServer({ cert, key }, ({ headers }, response) => {
    response
      .writeHead(headers.authorization === `Basic ${btoa('ann:secret')}` ? 200 : 401)
      .end(JSON.stringify(OWN_ADMIN));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo; // a TCP listener
  const from = (user: string) => ({
    'definitions.import_backend': 'https',
    'definitions.https.url': `https://${user}:secret@127.0.0.1:${port}/d.json?key=secret`,
  });
  const trust = { 'definitions.tls.cacertfile': authority.certFile };
  await assert.rejects(place.boot(null, { 'definitions.import_backend': 'https' }), /https\.url: expected a URL/);
  await assert.rejects(place.boot(null, from('ann')), /^(?!.*secret).*certificate/);
  await assert.rejects(place.boot(null, { ...from('bob'), ...trust }), /^(?!.*secret).*status 401/);
  assert.deepEqual(await usersAfter(place.boot(null, { ...from('ann'), ...trust })), ['lena']);
});

test('the first start imports bindings of the log exchange', async () => {
  const file = {
    vhost: '/',
    queues: [{ name: 'log' }],
    bindings: [{ source: 'amq.rabbitmq.log', destination: 'log' }],
  };
  const { admin, node } = await new Place().boot(file, { 'log.exchange': true });
  const exported = [...admin.definitions.export()].join('');
  await node.stop();
  assert.match(exported, /"source":"amq.rabbitmq.log"/);
});
