/**
 * Goal: an operator with damaged data is told what is damaged and what to do, and the advice works. With
 * `--accept-damage` the node starts, reports every loss and serves the rest. If it can't start, it says so
 * and suggests something else.
 *
 * Method: a node with two queues is stopped normally. The test damages its files as a bad disk or a careless operator
 * would. Then it starts the node three times: without `--accept-damage`, with the flag, and without it again.
 */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { WarrenProcess } from '../support/broker/warren-process.ts';
import { sampleOf } from '../support/case-count.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import { flipText, intoTables } from '../support/storage/table-files.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const MESSAGES = 500;
const RESTORE = /the node cannot start without this data: replace the whole directory with a backup/;

const LATEST_COMMITS = process.platform === 'linux' ? 'journal' : '.log';

const whyNot = process.env['WARREN_ORACLE'] === '1' ? 'the files of the original are not ours to damage' : false;
const original = join(temporaryFolder('hurt'), 'original');

before(async () => {
  if (whyNot !== false) return;
  const warren = await start(original, false);
  const channel = await channelOf(warren);
  for (const queue of ['orders', 'bills']) await channel.declareQueue({ queue, durable: true });
  await channel.bind('bills', 'amq.direct', 'bill');
  await channel.call('confirm.select');
  for (let i = 1; i <= MESSAGES; i++) {
    channel.publish({ routingKey: 'orders', properties: { deliveryMode: 2 }, body: Buffer.alloc(1000, `order ${i} `) });
    if (i % 50 === 0) await channel.expectAcks(i);
  }
  await channel.connection.close();
  assert.equal(await warren.stop(), 0);
});

function start(dataDir: string, acceptDamage: boolean): Promise<WarrenProcess> {
  return WarrenProcess.start({ dataDir, settings: { 'warren.accept_damage': String(acceptDamage) } });
}

async function channelOf(warren: WarrenProcess): Promise<RawChannel> {
  return (await connect(warren.address)).openChannel();
}

function flip(path: string, kind: string, where: (bytes: Buffer) => number): void {
  for (const name of readdirSync(path).filter((name) => name.endsWith(kind))) {
    const bytes = readFileSync(join(path, name));
    const at = where(bytes);
    if (at < 0) continue;
    bytes[at]! ^= 0x10;
    writeFileSync(join(path, name), bytes);
    return;
  }
  throw new Error(`no ${kind} file in ${path} to damage`);
}

const CASES: readonly {
  readonly name: string;
  readonly damage: (data: string) => void | Promise<void>;
  /** The error without `--accept-damage`; null if the damage is found only when the queue is read. */
  readonly refused: RegExp | null;
  /** The log lines with `--accept-damage`; null if the node does not start with it either. */
  readonly accepted: readonly RegExp[] | null;
  /** Expected number of remaining messages, or -1 if an unknown part of them remains. */
  readonly orders: number;
  readonly hasBills: boolean;
}[] = [
  {
    name: 'a flipped byte in a message',
    damage: async (data) => {
      await intoTables(join(data, 'messages'));
      flipText(join(data, 'messages'), 'order 120 ');
    },
    refused: null,
    accepted: [
      /damage accepted: queue \d+: \d+ of 500 messages on this node are lost, even if they were confirmed \(positions \d+ to \d+; damaged record 6d[0-9a-f]+\) \(queue 'orders' in vhost '\/'\)/,
    ],
    orders: -1,
    hasBills: true,
  },
  {
    name: 'a flipped byte in the latest commits',
    damage: (data) => flip(join(data, 'messages'), LATEST_COMMITS, (bytes) => bytes.indexOf('order 120 ')),
    refused:
      /the synced commits? .* missing; confirmed messages may be lost; --accept-damage starts the node without the lost data/,
    accepted: [
      /damage accepted: .*the synced commits? .* missing; confirmed messages may be lost/,
      /damage accepted: queue \d+: \d+ of 500 messages on this node are lost, .*'orders'/,
    ],
    orders: -1,
    hasBills: true,
  },
  {
    name: 'disk-id, incarnation and version are gone',
    damage: (data) => {
      for (const name of ['disk-id', 'incarnation', 'version']) rmSync(join(data, name));
    },
    refused: /holds raft, messages, node-name.* but no disk-id, incarnation, version; --accept-damage starts the node/,
    accepted: [/the databases have the disk id [0-9a-f]{32}/, /the count continues from \d{10}/],
    orders: MESSAGES,
    hasBills: true,
  },
  {
    name: 'messages/ is gone',
    damage: (data) => rmSync(join(data, 'messages'), { recursive: true }),
    refused:
      /but no messages: the messages of all queues on this node are lost; --accept-damage starts the node without the lost data/,
    accepted: [/damage accepted: .*the messages of all queues on this node are lost/],
    orders: 0,
    hasBills: true,
  },
  {
    name: 'a table of messages is gone',
    damage: async (data) => {
      await intoTables(join(data, 'messages'));
      for (const name of readdirSync(join(data, 'messages'))) {
        if (name.endsWith('.ldb')) rmSync(join(data, 'messages', name));
      }
    },
    refused: /table \d+ of .*messages is missing.*; --accept-damage starts the node without the lost data/,
    accepted: [/damage accepted: table \d+ of .*messages is missing/],
    orders: 0,
    hasBills: true,
  },
  {
    name: 'a flipped byte in the row of a queue',
    damage: async (data) => {
      await intoTables(join(data, 'raft'));
      flip(join(data, 'raft'), '.ldb', (bytes) => bytes.lastIndexOf('"name":"bills"'));
    },
    refused:
      /raft\/\d+\.ldb is damaged: .*; --accept-damage starts the node without the lost data, if enough metadata is left/,
    accepted: [
      /the row \[.*bills.*\] of queues has a wrong checksum/,
      /the row .*of bindings is deleted too: its queue 'bills' in vhost '\/' is lost/,
    ],
    orders: MESSAGES,
    hasBills: false,
  },
  {
    name: 'raft/ is gone',
    damage: (data) => rmSync(join(data, 'raft'), { recursive: true }),
    refused: RESTORE,
    accepted: null,
    orders: 0,
    hasBills: false,
  },
];

for (const { name, damage, refused, accepted, orders, hasBills } of sampleOf(CASES, 2)) {
  test(`${name}: ${accepted === null ? 'the start is refused' : 'reported, accepted once, and not reported again'}`, {
    skip: whyNot,
  }, async () => {
    const data = temporaryFolder('data');
    cpSync(original, data, { recursive: true });
    await damage(data);
    if (refused !== null) await assert.rejects(start(data, false), refused);
    if (accepted === null) {
      await assert.rejects(start(data, true), RESTORE);
      return;
    }
    const warren = await start(data, true);
    assert.equal(await warren.stop(), 0);
    for (const text of accepted) assert.match(warren.output, text);
    const later = await start(data, false);
    assert.doesNotMatch(later.output, /damage/);
    const channel = await channelOf(later);
    const { messages } = await channel.inspect('orders');
    assert.ok(orders < 0 ? messages > 300 && messages < MESSAGES : messages === orders, `${messages} are left`);
    assert.equal((await channel.drain('orders')).length, messages);
    if (hasBills) await channel.inspect('bills');
    else await assert.rejects(channel.inspect('bills'), /404|NOT_FOUND/);
    await channel.connection.close();
    assert.equal(await later.stop(), 0);
  });
}
