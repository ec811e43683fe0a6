/** A standby of one node follows a site of one node, and takes over. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { countOf, drain, drainTexts, fill, numbers, QUORUM, savedTexts } from '../../admin/backup/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { followedSites } from './sites.ts';

test('a takeover has the messages that were not removed and the revocations, and the old site rejoins', async (context) => {
  const [east, west] = await followedSites(context, { 'standby.exclude': '^replay' });
  assert.equal(await west.admits(), false);
  await east.control('add_user', 'app', 'secret');
  await east.control('set_permissions', 'app', '.*', '.*', '.*');
  await east.control('add_user', 'revoked', 'secret');
  await east.control('set_permissions', 'revoked', '.*', '.*', '.*');
  const channel = await east.channel(context);
  await channel.assertExchange('nowhere', 'fanout');
  await channel.assertQueue('jobs', QUORUM);
  await channel.assertQueue('rejects', { deadLetterExchange: 'nowhere' });
  await channel.assertQueue('ranked', { maxPriority: 5 });
  for (const name of ['large', 'purged', 'deleted', 'replay']) await channel.assertQueue(name);
  for (const name of ['jobs', 'rejects', 'deleted', 'replay']) await fill(channel, name, numbers(5));
  await fill(channel, 'purged', numbers(3000), 10_000);
  const large = randomBytes(3_000_000);
  channel.sendToQueue('large', large, { persistent: true });
  for (const priority of [1, 5, 3])
    channel.sendToQueue('ranked', Buffer.from(`${priority}`), { persistent: true, priority });
  await channel.waitForConfirms();
  await west.caughtUp();

  const [held, done] = [await channel.get('jobs'), await channel.get('jobs')];
  const rejected = await channel.get('rejects');
  assert.ok(held && done && rejected);
  channel.ack(done);
  channel.reject(rejected, false);
  await channel.purgeQueue('purged');
  await west.caughtUp(); // a message that arrives during a comparison is saved as unsent too
  await fill(channel, 'purged', ['after']);
  await channel.deleteQueue('deleted');
  await east.control('delete_user', 'revoked');
  await west.caughtUp();
  assert.match(await west.refusal('standby', 'take_over'), /the other site works.*standby switch/);
  await eventually('standby', async () => (await east.status()).other_role);
  const metrics = await (await fetch(`http://127.0.0.1:${west.node.ports.prometheus}/metrics`)).text();
  assert.match(metrics, /^warren_standby_role\{role="standby"\} 1$/m);
  assert.match(metrics, /^warren_standby_lag_seconds \d/m);

  await west.kill();
  await fill(channel, 'jobs', ['unsent']);
  await east.kill();
  await west.start();
  assert.match(await west.control('standby', 'take_over'), /This site serves clients. It has the state of 2/);
  await west.control('standby', 'take_over');
  assert.deepEqual([await west.admits('app:secret'), await west.admits('revoked:secret')], [true, false]);
  const onWest = await west.channel(context);
  const contents = [];
  for (const name of ['jobs', 'rejects', 'ranked', 'purged', 'replay'])
    contents.push((await drainTexts(onWest, name)).join());
  assert.deepEqual(contents, ['0,2,3,4', '1,2,3,4', '5,3,1', 'after', '']);
  assert.ok((await drain(onWest, 'large'))[0]!.content.equals(large));
  assert.doesNotMatch(await west.control('list_queues'), /deleted/);

  await east.start();
  assert.equal(await east.admits(), false, 'the old site asks before it opens its ports');
  const file = join(east.folder, 'unsent.backup');
  await fill(onWest, 'jobs', ['new']);
  assert.match(await east.refusal('standby', 'rejoin', file), /would lack 1 message of queue 'rejects'/);
  writeFileSync(file, 'of an earlier rejoin');
  await east.control('standby', 'rejoin', file, '--accept-loss');
  await east.control('standby', 'rejoin', file);
  const earlier = globSync(`${file}.*`).map((path) => readFileSync(path, 'utf8'));
  assert.deepEqual(earlier, ['of an earlier rejoin']);
  assert.deepEqual(savedTexts(readFileSync(file)), ['unsent', ...numbers(5)]);
  await west.control('restore', file, '--queue', 'jobs', '--to-queue', 'saved');
  assert.equal(await countOf(onWest, 'saved'), 1);

  await west.control('delete_user', 'guest');
  await east.caughtUp();
  await east.control('standby', 'switch');
  assert.deepEqual(
    [await east.admits('app:secret'), await east.admits(), await west.admits('app:secret')],
    [true, false, false],
  );
  assert.match(await east.control('list_queues', 'name', 'messages'), /^jobs\s+1$/m);
});

test('a switch that would lose transient messages leaves the first site active, unless that is accepted', async (context) => {
  const [east, west] = await followedSites(context);
  const channel = await east.channel(context);
  await channel.assertQueue('jobs');
  channel.sendToQueue('jobs', Buffer.from('transient'));
  await fill(channel, 'jobs', ['persistent']);
  assert.match(await west.refusal('standby', 'switch'), /stays active: the standby lacks 1 message of queue 'jobs'/);
  assert.equal(await countOf(channel, 'jobs'), 2, 'its clients are still connected');
  await west.control('standby', 'switch', '--accept-loss');
  assert.deepEqual(await drainTexts(await west.channel(context), 'jobs'), ['persistent']);
  const file = join(east.folder, 'unsent.backup');
  assert.match(await east.refusal('standby', 'rejoin', file), /the file would lack 1 message of queue 'jobs'/);
  assert.match(await east.refusal('standby_step', 'empty'), /the unsent messages are not saved/);
  assert.match(await east.refusal('standby', 'take_over'), /the other site answers/);
  await west.kill();
  assert.match(await east.refusal('standby', 'take_over'), /this site has retired.*--accept-loss/);
  await east.control('standby', 'take_over', '--accept-loss');
  await west.start();
  assert.deepEqual([await east.admits(), await west.admits()], [true, false]);
});
