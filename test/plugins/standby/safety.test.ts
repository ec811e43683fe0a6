/** Mistakes and accidents of operators cost no site its messages, its offsets or its clients. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { ConfirmChannel } from 'amqplib';
import { countOf, drainTexts, fill, numbers, QUORUM, savedTexts } from '../../admin/backup/support.ts';
import { eventually } from '../../support/wait-for.ts';
import { followedSites, planSites, Site } from './sites.ts';

const STREAM = { 'x-queue-type': 'stream' };

/** Returns the status of a publish through the HTTP API. */
async function publishByHttp({ node }: Site, queue: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${node.ports.management}/api/exchanges/%2F/amq.default/publish`, {
    method: 'POST',
    headers: { authorization: `Basic ${btoa('guest:guest')}`, 'content-type': 'application/json' },
    body: JSON.stringify({ routing_key: queue, properties: {}, payload: 'http', payload_encoding: 'string' }),
  });
  await response.text();
  return response.status;
}

async function firstOffsetOf(channel: ConfirmChannel, stream: string): Promise<unknown> {
  const { promise, resolve } = Promise.withResolvers<unknown>();
  await channel.prefetch(10);
  await channel.consume(stream, (message) => resolve(message?.properties.headers?.['x-stream-offset']), {
    arguments: { 'x-stream-offset': 'first' },
  });
  return promise;
}

test('a first site with an older copy of its data does not change the standby, and saves all when it rejoins', async (context) => {
  const [east, west] = await followedSites(context);
  const [data, saved] = [join(east.folder, 'east1@localhost'), join(east.folder, 'saved')];
  await (await east.channel(context)).assertQueue('jobs');
  await west.caughtUp();
  await east.kill();
  cpSync(data, saved, { recursive: true });
  await east.start();
  await fill(await east.channel(context), 'jobs', numbers(3));
  await west.caughtUp();
  await west.caughtUp();
  await east.kill();
  rmSync(data, { recursive: true });
  cpSync(saved, data, { recursive: true });
  await east.start();
  await fill(await east.channel(context), 'jobs', ['after']);
  await eventually(true, async () => /older data/.test(`${(await west.status()).problem}`));
  await west.control('standby', 'take_over');
  assert.deepEqual(await drainTexts(await west.channel(context), 'jobs'), numbers(3));
  await east.control('standby', 'rejoin', join(east.folder, 'unsent'));
  assert.deepEqual(savedTexts(readFileSync(join(east.folder, 'unsent'))), ['after']);
});

test('the copy has the new messages of a site that was restarted while the standby was away', async (context) => {
  const [east, west] = await followedSites(context);
  const before = await east.channel(context);
  await before.assertQueue('classic');
  await before.assertQueue('quorum', QUORUM);
  for (const queue of ['classic', 'quorum']) await fill(before, queue, numbers(3));
  await west.caughtUp();
  await west.kill();
  for (const queue of ['classic', 'quorum']) await drainTexts(before, queue);
  await before.assertQueue('last');
  await fill(before, 'last', ['stored after the removals']);
  await east.kill();
  await east.start();
  const after = await east.channel(context);
  for (const queue of ['classic', 'quorum']) await fill(after, queue, ['a', 'b']);
  await west.start();
  await west.caughtUp();
  after.sendToQueue('quorum', Buffer.from('transient'));
  await after.waitForConfirms();
  await west.control('standby', 'switch');
  const channel = await west.channel(context);
  assert.deepEqual(await drainTexts(channel, 'classic'), ['a', 'b']);
  assert.deepEqual(await drainTexts(channel, 'quorum'), ['a', 'b', 'transient']);
});

test('streams that arrive empty keep their offsets', async (context) => {
  const [east, west] = await planSites(context);
  west.settings = { ...west.settings, 'standby.exclude': '^replay' };
  await Promise.all([east.start(), west.start()]);
  const channel = await east.channel(context);
  await channel.assertQueue('expired', { arguments: { ...STREAM, 'x-max-age': '1s' } });
  await channel.assertQueue('replay', { arguments: STREAM });
  for (const stream of ['expired', 'replay']) await fill(channel, stream, numbers(7));
  await eventually(true, async () => /^expired\s+0$/m.test(await east.control('list_queues', 'name', 'messages')));
  await west.control('standby', 'follow');
  await west.caughtUp();
  await west.control('standby', 'switch', '--accept-loss');
  await west.kill();
  await west.start();
  const [onWest, offsets] = [await west.channel(context), [] as unknown[]];
  for (const stream of ['expired', 'replay']) {
    const offset = firstOffsetOf(await west.channel(context), stream);
    await fill(onWest, stream, ['next']);
    offsets.push(await offset);
  }
  assert.deepEqual(offsets, [7, 7]);
});

test('a retired site takes no message through the HTTP API', async (context) => {
  const [east, west] = await followedSites(context);
  await (await east.channel(context)).assertQueue('jobs');
  assert.equal(await publishByHttp(east, 'jobs'), 200);
  await west.control('standby', 'switch');
  assert.equal(await publishByHttp(east, 'jobs'), 503);
  assert.equal(await countOf(await west.channel(context), 'jobs'), 1);
});

test('a queue does not expire while its site keeps the clients out', async (context) => {
  const [east, west] = await followedSites(context);
  const channel = await east.channel(context);
  await channel.assertQueue('session', { expires: 3000 });
  await channel.consume('session', () => {});
  await fill(channel, 'session', ['held']);
  await west.caughtUp();
  await west.kill();
  await fill(channel, 'session', ['unsent']);
  await east.kill();
  await west.start();
  await west.control('standby', 'take_over');
  await east.start();
  await (await west.channel(context)).assertQueue('clock', { durable: false, expires: 4000 });
  await eventually(false, async () => /clock/.test(await west.control('list_queues', 'name')));
  await east.control('standby', 'rejoin', join(east.folder, 'unsent'));
  assert.deepEqual(savedTexts(readFileSync(join(east.folder, 'unsent'))), ['unsent']);
});

test('a switch keeps the messages of a durable auto-delete queue', async (context) => {
  const [east, west] = await followedSites(context);
  const channel = await east.channel(context);
  await channel.assertQueue('jobs', { autoDelete: true });
  await channel.consume('jobs', () => {});
  await fill(channel, 'jobs', numbers(3));
  await west.control('standby', 'switch');
  assert.match(await west.control('list_queues', 'name', 'messages'), /^jobs\s+3$/m);
});

test('a former standby that takes over does not retire a site that names another one', async (context) => {
  const [east, west] = await followedSites(context);
  await west.caughtUp();
  await east.kill();
  east.name(await Site.plan(context, 'north', 1), `${west.settings['standby.cookie_file']}`);
  await west.control('standby', 'take_over');
  await east.start();
  await eventually(true, async () => (await west.status()).other_role !== null);
  assert.equal(await east.admits(), true);
});

test('a site with queues becomes a standby only if their loss is accepted', async (context) => {
  const [east, west] = await planSites(context);
  await Promise.all([east.start(), west.start()]);
  await (await east.channel(context)).assertQueue('idle');
  await east.control('close_all_connections', 'test');
  await eventually(true, async () => /has 1 queue.*--accept-loss/.test(await east.refusal('standby', 'follow')));
  await east.control('standby', 'follow', '--accept-loss');
});
