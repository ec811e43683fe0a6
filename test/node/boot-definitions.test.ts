/**
 * Definitions that are loaded at the start: the resulting users, and the warnings about the default user.
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { type StartedNode, startNode } from '../../node/index.ts';
import type { Operable } from '../../node/node-options.ts';

const PERMISSIONS = [{ user: 'lena', vhost: '/', configure: '.*', write: '.*', read: '.*' }];
const OWN_ADMIN = { vhosts: [{ name: '/' }], users: [{ name: 'lena', password: 'winter', tags: 'administrator' }] };

interface Booted extends Operable {
  readonly node: StartedNode;
  /** Whether this login is an administrator's. */
  mayLogIn(user: string, password: string): Promise<boolean>;
}

class Place {
  readonly folder: string;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** @param definitions null: none are configured */
  async boot(definitions: object | null): Promise<Booted> {
    const file = join(this.folder, 'definitions.json');
    if (definitions !== null) await writeFile(file, JSON.stringify(definitions));
    const operables: Operable[] = [];
    const node = await startNode({
      dataDir: join(this.folder, 'data'),
      config: definitions === null ? {} : { load_definitions: file },
      testing: { onOperable: (operable) => operables.push(operable) },
    });
    const operable = operables[0]!;
    const mayLogIn = async (user: string, password: string): Promise<boolean> =>
      (await operable.admin.logins.refuse(user, password, '127.0.0.1')) === null;
    return { ...operable, node, mayLogIn };
  }
}

async function placeOf(t: TestContext): Promise<Place> {
  const folder = await mkdtemp(join(tmpdir(), 'warren-boot-'));
  t.after(() => rm(folder, { recursive: true }));
  return new Place(folder);
}

async function users({ admin }: Booted): Promise<readonly unknown[]> {
  const names: unknown[] = [];
  for await (const [name] of admin.tables.list('users', '', ['user'], 'all').rows) names.push(name);
  return names;
}

test('a new node whose definitions have users has no default user', async (t) => {
  const place = await placeOf(t);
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

test('a new node whose definitions have no users has the default user', async (t) => {
  const booted = await (await placeOf(t)).boot({ vhosts: [{ name: 'v' }] });
  assert.deepEqual(await users(booted), ['guest']);
  assert.equal(await booted.mayLogIn('guest', 'guest'), true);
  await booted.node.stop();
});

test('a default user beside imported users causes a warning until it is deleted or its password is changed', async (t) => {
  const place = await placeOf(t);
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

test('a new node does not start with definitions that could not be used, and starts with better ones', async (t) => {
  const place = await placeOf(t);
  const exchanges = [{ name: 'later', vhost: '/', type: 'x-delayed-message' }];
  await assert.rejects(
    place.boot({ ...OWN_ADMIN, exchanges }),
    /exchanges\[0\] 'later' in vhost '\/': type 'x-delayed-message'/,
  );
  const without = await place.boot(null);
  assert.match(String(without.admin.node.status().warnings), /^there is no user, so no client can log in; add one: /);
  await without.node.stop();
  const booted = await place.boot(OWN_ADMIN);
  assert.deepEqual(await users(booted), ['lena']);
  assert.deepEqual(booted.admin.node.status().warnings, []);
  await booted.node.stop();
});

test('a user that an earlier release imported without its password can log in after the next start', async (t) => {
  const place = await placeOf(t);
  const before = await place.boot(null);
  await before.admin.definitions.import(JSON.stringify({ users: [{ name: 'lena', tags: 'administrator' }] }));
  assert.equal(await before.mayLogIn('lena', 'winter'), false);
  await before.node.stop();
  const booted = await place.boot(OWN_ADMIN);
  assert.equal(await booted.mayLogIn('lena', 'winter'), true);
  await booted.node.stop();
});
