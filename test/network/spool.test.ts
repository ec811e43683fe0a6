/**
 * Bodies beyond the share of their vhost go to temporary files, and take turns if there is no disk. Real connections of
 * AMQP 0-9-1 use a node with 4 MB for clients, whose disk, free memory and time are fakes.
 */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { MemoryHolder } from '../../node/broker/front-end/client-memory.ts';
import { PROGRESS_MS, Spool, type SpoolHost } from '../../node/network/input/spool.ts';
import { openNameless, type SpoolHandle } from '../../node/network/input/spool-file.ts';
import { UnfinishedBody } from '../../node/network/input/unfinished-body.ts';
import { methodFrame } from '../../proto/amqp091/frame-writer.ts';
import { BodyParts } from '../../proto/base/bytes/body-parts.ts';
import {
  bodyFrame,
  defaultSettings,
  headerFrame,
  openClient,
  publishFrames,
  TestClient,
} from '../amqp091/support/client.ts';
import { FakeBroker, FakeTimers, FakeTurns } from '../amqp091/support/fakes.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const MB = 1_000_000;
const messageBytesMax = defaultSettings.maxMessageBytes;
const piece = 'x'.repeat(100_000);
const channels = 20;

const begun = (channel: number, bodyBytes: number): Buffer =>
  Buffer.concat([
    methodFrame(channel, { name: 'basic.publish', exchange: '', routingKey: 'q', mandatory: false, immediate: false }),
    headerFrame(channel, bodyBytes, { messageId: String(channel) }),
  ]);

async function withChannels(client = new TestClient()): Promise<TestClient> {
  await client.open();
  for (let channel = 1; channel <= channels; channel++) await client.openChannel(channel);
  return client;
}

class FakeDisk {
  /** The contents of the open files. */
  readonly files = new Set<{ content: Buffer }>();
  capacityBytes = 1000 * MB;
  unwrittenBytes = 0;
  fault: 'open' | 'write' | null = null;

  get spareBytes(): number {
    return this.files.values().reduce((rest, { content }) => rest - content.length, this.capacityBytes);
  }

  onWrite(): void {}

  async open(): Promise<SpoolHandle> {
    if (this.fault === 'open') throw new Error('EMFILE');
    const file = { content: Buffer.alloc(0) };
    this.files.add(file);
    return {
      writev: async (parts) => {
        const added = Buffer.concat(parts).subarray(0, this.fault === 'write' ? 7 : undefined);
        file.content = Buffer.concat([file.content, added]);
        return { bytesWritten: added.length };
      },
      read: async (into, at, length, from) => ({ bytesRead: file.content.copy(into, at, from, from + length) }),
      close: async () => void this.files.delete(file),
    };
  }
}

function spoolWorld() {
  const timers = new FakeTimers();
  const broker = new FakeBroker(timers, new FakeTurns().turn);
  const disk = new FakeDisk();
  const memory = { roomBytes: Infinity, collectEarly: () => 1 };
  const warnings: string[] = [];
  const spool = new Spool({ broker, timers, disk, memory, open: () => disk.open(), warn: (it) => warnings.push(it) });
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left >= 0; left -= 50) {
      timers.advance(Math.min(left, 50));
      await new Promise(setImmediate);
    }
  };
  /** What has happened to the uploads: the name of a complete one, or the text of a refusal. */
  const events: string[] = [];
  const upload = (name: string, vhost = '/') => {
    const parts = new BodyParts();
    const onMemoryRefused = (text: string): void => {
      events.push(`${name}: ${text}`);
      body.release();
    };
    const holder = new MemoryHolder(broker.clientMemory, vhost, { onMemoryRefused });
    const body = new UnfinishedBody(spool, holder, { pause() {}, resume() {}, mustWait: () => null }, name, parts);
    const sent: Buffer[] = [];
    return {
      body,
      /** Sends pieces of 100 kB, until it is paused for longer than a write. */
      async send(bytes: number): Promise<void> {
        for (let at = 0; at < bytes && body.state === 'arriving'; at += piece.length) {
          sent.push(Buffer.alloc(piece.length, sent.length));
          parts.add(sent.at(-1)!);
          body.setBytes(parts.bytes);
          await pass(0);
        }
      },
      async finish(): Promise<void> {
        const whole = body.file === null ? Buffer.concat(parts.takeParts()) : await body.readBack();
        body.release();
        if (whole !== null) events.push(whole.equals(Buffer.concat(sent)) ? name : 'damaged');
      },
    };
  };
  return { broker, disk, memory, warnings, pass, events, upload };
}

test('a body that fits uses no file, and a slow one leaves the memory', async () => {
  const { broker, disk, pass, events, upload } = spoolWorld();
  const slow = upload('slow');
  await slow.send(1.5 * MB);
  assert.deepEqual([disk.files.size, broker.clientMemory.bytes], [0, 1.5 * MB]);
  await pass(1200);
  assert.deepEqual([disk.files.size, broker.clientMemory.bytes], [1, 0]);
  await Promise.all([slow.finish(), pass(50)]);
  assert.deepEqual([events, disk.files.size, broker.clientMemory.file, broker.clientMemory.bytes], [['slow'], 0, 0, 0]);
});

test('complete bodies are read back by turns of the vhosts, slowly without memory, and not during an alarm', async () => {
  const { broker, disk, memory, pass, events, upload } = spoolWorld();
  const all = [upload('a1'), upload('a2'), upload('a3'), upload('b', 'other')];
  for (const one of all) await one.send(3 * MB);
  broker.alarms.raise('low on memory');
  memory.roomBytes = 0;
  for (const one of all) void one.finish();
  await pass(5000);
  broker.alarms.raise(null);
  await pass(1000);
  assert.deepEqual(events, []);
  await pass(500);
  assert.deepEqual(events, ['a1']);
  disk.unwrittenBytes = 3 * MB;
  await pass(3000);
  assert.deepEqual(events, ['a1'], 'a slow disk has not freed the first one yet');
  memory.roomBytes = Infinity;
  await pass(200);
  assert.deepEqual(events, ['a1', 'b', 'a2', 'a3']);
});

test('a small body is read back as soon as it fits', async () => {
  const { memory, pass, events, upload } = spoolWorld();
  const [large, small] = [upload('large'), upload('small')];
  await large.send(1.9 * MB);
  await small.send(0.4 * MB);
  assert.notEqual(small.body.file, null);
  memory.roomBytes = 0.5 * MB;
  void small.finish();
  await pass(100);
  assert.deepEqual(events, ['small']);
});

for (const [name, fail] of Object.entries<(disk: FakeDisk) => unknown>({
  'is short': (disk) => (disk.capacityBytes = 0),
  'has no descriptor': (disk) => (disk.fault = 'open'),
  'is full': (disk) => (disk.fault = 'write'),
})) {
  test(`if the disk ${name}, the bodies of a vhost take turns, and other vhosts go on`, async () => {
    const { broker, disk, warnings, pass, events, upload } = spoolWorld();
    fail(disk);
    const [first, second, other] = [upload('first'), upload('second'), upload('other', 'other')];
    for (const one of [first, first, second, other]) {
      await one.send(one === first ? 2.1 * MB : 0.5 * MB);
      await pass(50);
    }
    assert.deepEqual(
      [first, second, other].map(({ body }) => body.state),
      ['arriving', 'waiting', 'arriving'],
    );
    assert.ok(first.body.bytes > 4 * MB);
    for (const one of [other, first, second]) await Promise.all([one.finish(), pass(100)]);
    assert.deepEqual([events, disk.files.size, broker.clientMemory.bytes], [['other', 'first', 'second'], 0, 0]);
    assert.equal(warnings.length, disk.fault === null ? 0 : 1);
  });
}

test('without a disk, a silent client is closed only if others wait for it', async () => {
  const { disk, pass, events, upload } = spoolWorld();
  disk.capacityBytes = 0;
  const [silent, next] = [upload('silent'), upload('next')];
  await silent.send(3 * MB);
  await pass(2 * PROGRESS_MS);
  await next.send(MB);
  await pass(PROGRESS_MS - 100);
  assert.deepEqual([events, next.body.state], [[], 'waiting']);
  await pass(300);
  assert.match(events.join(), /^silent: a message grew by less than 131072 bytes in 10000 ms/);
  assert.equal(next.body.state, 'arriving');
});

test('the files of a vhost take at most half of the spare space, and are given up if only they cause the alarm', async () => {
  const { broker, disk, pass, events, upload } = spoolWorld();
  disk.capacityBytes = 20 * MB;
  const [greedy, other] = [upload('greedy'), upload('other', 'other')];
  await greedy.send(11 * MB);
  await other.send(2 * MB);
  const [greedyBytes, otherBytes] = [greedy, other].map(({ body }) => body.holder.file);
  assert.ok(greedyBytes! > 7 * MB && greedyBytes! <= 10 * MB && otherBytes! > 0, `${greedyBytes}, ${otherBytes}`);
  broker.alarms.raise('low on disk');
  disk.capacityBytes = -1;
  await pass(5000);
  assert.deepEqual(events, [], 'the alarm would stay without them');
  disk.capacityBytes = 7 * MB;
  await pass(5000);
  assert.match(events.join('\n'), /^greedy: the disk alarm does not end.*$/);
});

test('files that keep a partial disk alarm raised cost no connection during a memory alarm', async () => {
  const { broker, disk, pass, events, upload } = spoolWorld();
  await upload('one').send(3 * MB);
  broker.alarms.raise('low on memory');
  disk.capacityBytes = MB;
  await pass(5000);
  assert.deepEqual(events, []);
});

test('bodies with unknown queues go on while memory is spare, and its rest is for those that have passed before', async () => {
  const { broker, memory, pass, events, upload } = spoolWorld();
  Object.assign(broker.waitingMemory, { isFull: true, blockedCount: 1 });
  const [worker, newcomer] = [upload('worker'), upload('newcomer')];
  await worker.send(MB);
  await worker.finish();
  memory.roomBytes = 5 * MB;
  await pass(50);
  for (const one of [worker, newcomer]) await one.send(0.5 * MB);
  assert.deepEqual([events, worker.body.state, newcomer.body.state], [['worker'], 'arriving', 'held']);
  memory.collectEarly = () => {
    memory.roomBytes = Infinity;
    return 1;
  };
  await pass(1500);
  assert.equal(newcomer.body.state, 'arriving');
});

test('a complete body is held in its file like an unfinished one', async () => {
  const { broker, memory, pass, events, upload } = spoolWorld();
  const one = upload('one');
  await one.send(3 * MB);
  Object.assign(broker.waitingMemory, { isFull: true, blockedCount: 1 });
  memory.roomBytes = 5 * MB;
  void one.finish();
  await pass(5000);
  assert.deepEqual([events, one.body.state], [[], 'held']);
  Object.assign(broker.waitingMemory, { blockedCount: 0 });
  memory.roomBytes = Infinity;
  await pass(300);
  assert.deepEqual(events, ['one']);
});

test('a damaged file is not published', async () => {
  const { disk, pass, events, upload } = spoolWorld();
  const one = upload('one');
  await one.send(3 * MB);
  for (const { content } of disk.files) content[9]! ^= 1;
  await Promise.all([one.finish(), pass(50)]);
  assert.deepEqual(events, ['one: the temporary file of a large message cannot be read: its checksum is wrong']);
});

test('a temporary file has no name', async () => {
  const folder = temporaryFolder('spool');
  const handle = await openNameless(folder);
  await handle.writev([Buffer.from('secret')], 0);
  assert.deepEqual(readdirSync(folder), []);
  await handle.close();
});

test('interleaved messages of many channels pass through files unchanged, and keep their order', async () => {
  const disk = new FakeDisk();
  const host = {
    disk,
    memory: { roomBytes: Infinity },
    open: () => disk.open(),
    warn: assert.fail,
  } as unknown as SpoolHost;
  const client = new TestClient({}, { spool: new Spool(host) });
  const { broker, timers } = client;
  Object.assign(host, { broker, timers });
  await withChannels(client);
  const numbers = Array.from({ length: channels }, (_, i) => i + 1);
  const pieces = (channel: number) => [...'abcdefghij'].map((letter) => `${channel}${letter}`.padEnd(99_999, letter));
  for (const channel of numbers) client.raw(begun(channel, pieces(channel).join('').length));
  for (let i = 0; i < 10; i++) for (const channel of numbers) client.raw(bodyFrame(channel, pieces(channel)[i]!));
  for (const channel of numbers) client.publish(channel, 'after');
  let filesMax = 0;
  for (let i = 0; i < 500; i++) {
    await client.settle();
    timers.advance(1);
    filesMax = Math.max(filesMax, disk.files.size);
  }
  for (const [i, { published }] of client.session.publishers.entries()) {
    assert.deepEqual(
      published.map(({ message }) => message.body().toString()),
      [pieces(i + 1).join(''), 'after'],
    );
    assert.equal(published[0]!.message.properties().subarray(3).toString(), String(i + 1));
  }
  assert.deepEqual([filesMax > 10, disk.files.size, broker.clientMemory.bytes], [true, 0, 0]);
});

test('without a disk, one connection may exceed the limit by one message, and is closed with 506 beyond that', async () => {
  const client = await withChannels();
  for (let channel = 1; channel <= channels; channel++) client.raw(begun(channel, messageBytesMax));
  for (let sent = 0; sent < 60; sent++) {
    client.raw(bodyFrame(1 + (sent % channels), piece));
    await client.settle();
  }
  const { replyCode, replyText } = await client.one('connection.close');
  assert.equal(replyCode, 506);
  assert.match(
    replyText,
    /^RESOURCE_ERROR - connections hold 50\d{5} bytes on this node, at most 5000000 are possible/,
  );
  assert.equal(client.broker.clientMemory.bytes, 0);
});

test('the transactions of all channels share the limit, and stop counting when they end', async () => {
  const client = await withChannels();
  const unfinished = client.broker.clientMemory;
  const fill = async (channel: number, count: number): Promise<void> => {
    client.send(channel, { name: 'tx.select' });
    for (let i = 0; i < count; i++) {
      client.publish(channel, piece);
      await client.settle();
    }
  };
  await fill(1, 25);
  await fill(2, 10);
  await fill(3, 10);
  const closes = (await client.look()).filter((frame) => 'method' in frame && frame.method.name === 'channel.close');
  assert.deepEqual(
    closes.map(({ channel }) => channel),
    [1],
  );
  assert.match(
    JSON.stringify(closes),
    /PRECONDITION_FAILED - open transactions and unread replies hold 40\d{5} bytes on this node/,
  );
  await fill(4, 10);
  client.send(2, { name: 'tx.commit' });
  client.send(3, { name: 'tx.rollback' });
  client.send(4, { name: 'channel.close', replyCode: 200, replyText: '', classId: 0, methodId: 0 });
  await client.settle();
  assert.equal(unfinished.bytes, 0);
});

test('complete messages, discarded messages and those of a closed connection are not counted', async () => {
  const client = await openClient();
  const unfinished = client.broker.clientMemory;
  client.publish(1, piece);
  client.raw(publishFrames(1, piece).subarray(0, 50_000));
  await client.settle();
  client.raw(publishFrames(1, piece).subarray(50_000));
  await client.settle();
  assert.equal(unfinished.bytes, 0);
  client.raw(begun(1, messageBytesMax + 1));
  client.raw(bodyFrame(1, piece));
  await client.settle();
  assert.equal(unfinished.bytes, 0, 'above max_message_size');
  await client.openChannel(2);
  client.raw(begun(2, 150_000));
  client.raw(bodyFrame(2, piece));
  await client.settle();
  assert.ok(unfinished.bytes >= piece.length);
  client.raw(bodyFrame(2, piece));
  await client.settle();
  assert.equal(unfinished.bytes, 0, 'longer than announced');
  await client.openChannel(3);
  client.raw(begun(3, 150_000));
  client.raw(bodyFrame(3, piece));
  await client.settle();
  assert.ok(unfinished.bytes >= piece.length);
  client.socket.destroy();
  await client.settle();
  assert.equal(unfinished.bytes, 0, 'the connection is gone');
});
