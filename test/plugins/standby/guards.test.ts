/** A site gives its data only to the site that it names, and no command takes a site or a copy from its users. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { drainTexts, fill } from '../../admin/backup/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { followedSites, newSecretFile, planSites, Site } from './sites.ts';

test('a site refuses another secret, and a cluster with its secret that it does not name', async (context) => {
  const [east, west] = await planSites(context);
  const [stranger, clone] = [await Site.plan(context, 'stranger', 1), await Site.plan(context, 'clone', 1)];
  stranger.name(east, newSecretFile());
  clone.settings = west.settings;
  await Promise.all([east, west, stranger, clone].map((site) => site.start()));
  assert.match(await stranger.refusal('standby', 'follow'), /it has another secret/);
  await clone.control('standby_step', 'follow');
  await eventually(true, async () =>
    /not at the addresses in standby.other_site/.test(`${(await clone.status()).problem}`),
  );
  assert.match(await clone.refusal('standby', 'export', join(clone.folder, 'file')), /no round is complete/);
  assert.match(await clone.refusal('standby', 'take_over'), /there is no copy/);
  await clone.control('standby', 'take_over', '--accept-loss');
  assert.equal(await clone.admits(), true);

  const socket = connect(Number(east.addresses[0]!.split(':')[1]), '127.0.0.1').on('error', () => {});
  await once(socket.resume().end('{"type":"hello","wants":"rounds"}'), 'close').catch(() => {});
  await west.control('standby', 'follow');
  await west.caughtUp();
  assert.equal(await east.admits(), true);
});

test('a site with clients or messages does not become a standby', async (context) => {
  const [east, west] = await planSites(context);
  await Promise.all([east.start(), west.start()]);
  const channel = await east.channel(context);
  await channel.assertQueue('jobs');
  await fill(channel, 'jobs', ['one']);
  assert.match(await east.refusal('standby', 'follow'), /this site has 1 connection/);
  await east.control('close_all_connections', 'test');
  await eventually(true, async () => /has 1 message of queue 'jobs'/.test(await east.refusal('standby', 'follow')));
  assert.match(await east.refusal('standby', 'rejoin', join(east.folder, 'file')), /has not taken over from this one/);
  assert.match(await east.refusal('standby', 'switch'), /Run the command on the standby/);
});

test('the copy survives a first site that comes back empty, and compares itself after an absence', async (context) => {
  const [east, west] = await followedSites(context);
  const channel = await east.channel(context);
  await channel.assertQueue('jobs');
  await fill(channel, 'jobs', ['done', 'waiting']);
  await west.caughtUp();
  await west.kill();
  await channel.get('jobs', { noAck: true });
  await fill(channel, 'jobs', ['later']);
  await west.start();
  await west.caughtUp();
  await east.kill();
  rmSync(join(east.folder, 'east1@localhost'), { recursive: true });
  await east.start();
  await eventually(true, async () => /another cluster than the copied one/.test(`${(await west.status()).problem}`));
  await west.control('standby', 'take_over');
  assert.deepEqual(await drainTexts(await west.channel(context), 'jobs'), ['waiting', 'later']);
});
