/** The files of a stream under a real node: power failures, damage and a full disk. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { PluggedNode } from '../support/power/plugged-node.ts';
import { TEARS } from '../support/power/power-cut.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import type { BrokerAddress } from '../support/raw-client/connection.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { waitFor } from '../support/wait-for.ts';
import { mountDisk, reasonNotToMount, reserveMade } from './small-disk.ts';

const whyNot = process.env['WARREN_ORACLE'] === '1' ? 'the files of the original are not ours to change' : false;

/** Declares a stream, and returns a channel in confirm mode. */
async function channelTo(address: BrokerAddress, queue = 'log'): Promise<RawChannel> {
  const channel = await (await connect(address)).openChannel();
  const table = { 'x-queue-type': 'stream', 'x-stream-max-segment-size-bytes': 100_000 };
  await channel.declareQueue({ queue, durable: true, arguments: table });
  await channel.call('confirm.select');
  return channel;
}

function publish(channel: RawChannel, number: number, bytes: number, queue = 'log'): void {
  channel.publish({ routingKey: queue, body: `message ${number} `.padEnd(bytes, '.') });
}

/** Appends the message -1, and returns the offset and number of each message up to it. */
async function readAll(address: BrokerAddress): Promise<(readonly [offset: number, number: number])[]> {
  const channel = await channelTo(address);
  const last = Date.now();
  publish(channel, -last, 20);
  await channel.expectAcks(1);
  await channel.qos(60_000);
  await channel.consume('log', { arguments: { 'x-stream-offset': 'first' } });
  const found: (readonly [number, number])[] = [];
  for (let number = 0; number !== -last;) {
    const { body, properties } = (await channel.nextDelivery()).content;
    number = Number(body.toString('latin1', 0, 30).split(' ')[1]);
    found.push([Number(properties.headers?.['x-stream-offset']), Math.max(-1, number)]);
  }
  await channel.connection.close();
  return found;
}

const from = (first: number, end: number): number[] => Array.from({ length: end - first }, (_, i) => first + i);

test('confirmed messages of a stream keep their offsets through power failures', { skip: whyNot }, async (t) => {
  const node = new PluggedNode();
  t.after(() => node.remove());
  let known: number[] = [];
  for (const [round, tear] of [...TEARS.slice(2), null].entries()) {
    await node.start();
    const found = await readAll(node.address);
    assert.deepEqual(found.slice(0, known.length), [...known.entries()]);
    assert.doesNotMatch(node.output, /damage|\berror\b/i);
    if (tear === null) return;
    const channel = await channelTo(node.address);
    const numbers = from(1000 * round, 1000 * round + 600);
    for (const number of numbers.slice(0, 300)) publish(channel, number, 2000);
    await channel.expectAcks(250);
    for (const number of numbers.slice(300)) publish(channel, number, 2000);
    await channel.expectAcks(301);
    await node.pull(tear);
    known = [...found.map(([, number]) => number), ...numbers.slice(0, 301)];
  }
});

async function started(t: TestContext, dataDir: string, words: string[] = [], settings = {}): Promise<WarrenProcess> {
  const node = await WarrenProcess.start({ dataDir, words, settings });
  t.after(() => node.kill());
  return node;
}

test('damage is named, and after --accept-damage a stream continues with new offsets', { skip: whyNot }, async (t) => {
  const dataDir = join(temporaryFolder('streams'), 'data');
  const folder = join(dataDir, 'streams');
  let node = await started(t, dataDir);
  const channel = await channelTo(node.address);
  for (const number of from(0, 9)) {
    publish(channel, number, 40_000); // three for each segment
    await channel.expectAcks(number + 1);
  }
  await channel.connection.close();
  await node.stop();
  const pathOf = (serial: number): string =>
    join(folder, readdirSync(folder).find((name) => name.endsWith(`-${serial}.segment`))!);
  const bytes = readFileSync(pathOf(2));
  writeFileSync(pathOf(2), bytes.fill('!', 60_000, 60_001));

  node = await started(t, dataDir);
  const reader = await channelTo(node.address);
  await reader.qos(100);
  await reader.consume('log', { arguments: { 'x-stream-offset': 3 } });
  await waitFor(() => /-2\.segment of stream \d+ is damaged at position \d+; .*--accept-damage/.test(node.output));
  await (await channelTo(node.address)).connection.close(); // the node still serves
  await node.kill();

  rmSync(pathOf(3));
  await assert.rejects(started(t, dataDir), /-3\.segment of stream \d+ is missing.*--accept-damage starts the node/);
  node = await started(t, dataDir, ['--accept-damage']);
  assert.match(node.output, /damage accepted: .*-3\.segment of stream \d+ is missing.*queue .*log/);
  assert.deepEqual(await readAll(node.address), [...[0, 1, 2, 3, 5].map((number) => [number, number]), [9, -1]]);
  await node.stop();

  for (const name of readdirSync(folder)) if (name !== 'list') rmSync(join(folder, name));
  await assert.rejects(started(t, dataDir), /state of stream \d+ is missing, and so are its segments/);
  rmSync(folder, { recursive: true });
  await assert.rejects(started(t, dataDir), /streams is missing or empty: the messages of all streams are lost/);
});

test('on a full disk, appends wait until another stream is deleted', { skip: reasonNotToMount() }, async (t) => {
  const disk = mountDisk(t, 200, 0);
  const dataDir = join(disk, 'data');
  const node = await started(t, dataDir, [], { 'disk_free_limit.absolute': '1' });
  await reserveMade(join(dataDir, 'reserve'));
  const [old, channel] = [await channelTo(node.address, 'old'), await channelTo(node.address)];
  let count = 0;
  for (; count < 100; count++) {
    publish(old, count, 1_000_000, 'old');
    await old.expectAcks(count + 1);
  }
  // The write that fails is confirmed when the reserve is gone. The publish after it is blocked.
  let isBlocked = false;
  const blocked = channel.connection.expect(0, 'connection.blocked', 60_000).then(() => {
    isBlocked = true;
  });
  let confirmed = Promise.resolve();
  for (count = 0; !isBlocked; count++) {
    publish(channel, count, 1_000_000);
    confirmed = channel.expectAcks(count + 1);
    await Promise.race([blocked, confirmed]);
  }
  await (await (await connect(node.address)).openChannel()).call('queue.delete', { queue: 'old' });
  await channel.connection.expect(0, 'connection.unblocked', 60_000);
  await confirmed;
  await node.kill();
  const found = await readAll((await started(t, dataDir, [], { 'disk_free_limit.absolute': '1' })).address);
  assert.deepEqual(found, [...[...from(0, count), -1].entries()]);
});
