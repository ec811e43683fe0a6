/**
 * Goal: a node names every file of its data directory that an incomplete copy has lost, cut or left outdated.
 *
 * Method: a node runs twice, so that each database has tables, a write-ahead log and a MANIFEST. Copies are taken after
 * the first run, twice during the second one, and after it. Each case harms one file of a copy, and starts a node on it.
 */
import assert from 'node:assert/strict';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { startNode } from '../../node/index.ts';
import { readCommitNote } from '../../storage/directory/last-commits.ts';
import type { RawChannel } from '../support/raw-client/channel.ts';
import { connect } from '../support/raw-client/connect.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';

const PER_QUEUE = 20;
const QUEUES = ['first', 'second', 'third'];
const skip = process.platform === 'linux' ? false : 'only Linux has a journal';
const folder = temporaryFolder('lost-files');
const copyOf = (moment: 'firstRun' | 'earlier' | 'crashed' | 'stopped'): string => join(folder, moment);

const HARMS = {
  deleted: (file: string) => rmSync(file, { recursive: true }),
  emptied: (file: string) => truncateSync(file),
  zeroed: (file: string) => writeFileSync(file, Buffer.alloc(statSync(file).size)),
  halved: (file: string) => truncateSync(file, Math.floor(statSync(file).size / 2)),
  outdated: (file: string, older: string) => {
    rmSync(file, { recursive: true });
    cpSync(older, file, { recursive: true });
  },
};
type Harm = keyof typeof HARMS;
const LOST: readonly Harm[] = ['deleted', 'emptied', 'zeroed', 'halved'];
const ALL: readonly Harm[] = [...LOST, 'outdated'];

interface Row {
  /** Matches paths in the data directory. */
  readonly files: RegExp;
  readonly harms: readonly Harm[];
  /** `warned` and `harmless`: the node starts and has all messages. */
  readonly result: 'refused' | 'warned' | 'harmless';
  /** Also run after a crash. */
  readonly afterCrash?: true;
}

const ROWS: readonly Row[] = [
  { files: /^messages\/journal$/, harms: ALL, result: 'refused', afterCrash: true },
  { files: /^(messages|raft)\/\d+\.log$/, harms: LOST, result: 'refused', afterCrash: true },
  { files: /^raft\/\d+\.log$/, harms: ['outdated'], result: 'refused', afterCrash: true },
  { files: /^(messages|raft)\/(\d+\.ldb|MANIFEST-\d+|CURRENT)$/, harms: LOST, result: 'refused' },
  { files: /^(messages|raft)\/CURRENT$/, harms: ['outdated'], result: 'refused' },
  { files: /^(messages|raft)$/, harms: ['deleted', 'outdated'], result: 'refused', afterCrash: true },
  { files: /^streams$/, harms: ['deleted'], result: 'refused' },
  { files: /^(last-commits|disk-id|streams\/list)$/, harms: LOST, result: 'refused' },
  { files: /^(last-commits|incarnation)$/, harms: ['outdated'], result: 'refused' },
  { files: /^(version|incarnation)$/, harms: ['deleted', 'emptied', 'zeroed'], result: 'refused' }, // one digit each
  { files: /^(node-name|message-time)$/, harms: LOST, result: 'warned' },
  { files: /^(lock|last-scrub|\w+\/(LOCK|LOG|LOG\.old))$/, harms: ['deleted'], result: 'harmless' },
];

before(async () => {
  if (skip !== false) return;
  const dataDir = copyOf('stopped');
  const copy = (to: string): void => cpSync(dataDir, to, { recursive: true, filter: (path) => !/reserve$/.test(path) });
  await withNode(dataDir, false, (channel) => fill(channel, 'first'));
  copy(copyOf('firstRun'));
  await withNode(dataDir, false, async (channel) => {
    await fill(channel, 'second');
    copy(copyOf('earlier'));
    const noted = (await readCommitNote(dataDir))!;
    await fill(channel, 'third');
    // A commit is noted shortly after its sync. The copy of a crash must not come sooner.
    for (let i = 0; i < PER_QUEUE; i++) await channel.declareQueue({ queue: `empty ${i}`, durable: true });
    await eventually(true, async () => {
      const { raft, messages } = (await readCommitNote(dataDir))!;
      return raft >= noted.raft + PER_QUEUE && messages >= noted.messages + PER_QUEUE;
    });
    copy(copyOf('crashed'));
  });
  rmSync(join(dataDir, 'reserve'), { force: true });
});

async function fill(channel: RawChannel, queue: string): Promise<void> {
  await channel.declareQueue({ queue, durable: true });
  const confirming = await channel.connection.openChannel();
  await confirming.call('confirm.select');
  for (let i = 1; i <= PER_QUEUE; i++) {
    confirming.publish({ routingKey: queue, properties: { deliveryMode: 2 }, body: `message ${i}` });
    await confirming.expectAcks(i);
  }
}

/** Returns the warnings and errors of the node. */
async function withNode(dataDir: string, accepts: boolean, use: (channel: RawChannel) => Promise<void>) {
  const lines: string[] = [];
  const note = (text: string): void => void lines.push(text);
  const log = { debug() {}, info() {}, warn: note, error: note };
  const node = await startNode({ dataDir, log, config: { 'warren.accept_damage': accepts } });
  try {
    const connection = await connect({ host: '127.0.0.1', port: node.ports.amqp });
    await use(await connection.openChannel());
    await connection.close();
  } finally {
    await node.stop();
  }
  return lines.join('\n');
}

async function hasAllMessages(channel: RawChannel): Promise<void> {
  for (const queue of QUEUES) assert.equal((await channel.inspect(queue)).messages, PER_QUEUE, queue);
}

function filesOf(dataDir: string): string[] {
  return readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).filter((name) => !name.startsWith('lock/'));
}

/** Returns a copy of `original` with one harmed file. */
function harmed(original: string, name: string, harm: Harm): string {
  const dataDir = join(folder, 'harmed');
  rmSync(dataDir, { recursive: true, force: true });
  cpSync(original, dataDir, { recursive: true });
  const isOfOneRun = /journal$|\.log$/.test(name);
  HARMS[harm](join(dataDir, name), join(copyOf(isOfOneRun ? 'earlier' : 'firstRun'), name));
  return dataDir;
}

test('every file of a data directory has a row in the table', { skip }, () => {
  const unlisted = filesOf(copyOf('stopped')).filter((name) => !ROWS.some(({ files }) => files.test(name)));
  assert.deepEqual(unlisted, []);
});

for (const { files, harms, result, afterCrash } of ROWS) {
  for (const moment of afterCrash ? (['stopped', 'crashed'] as const) : (['stopped'] as const)) {
    test(`${files.source} of a ${moment} node, ${harms.join(', ')}: ${result}`, { skip }, async () => {
      const names = filesOf(copyOf(moment)).filter((name) => files.test(name));
      assert.notDeepEqual(names, []);
      for (const [name, harm] of names.flatMap((one) => harms.map((kind) => [one, kind] as const))) {
        const dataDir = harmed(copyOf(moment), name, harm);
        const said = await withNode(dataDir, false, hasAllMessages).catch((error: Error) => error);
        const what = `${name} ${harm}: ${said}`;
        assert.equal(said instanceof Error && said.name === 'StartError', result === 'refused', what);
        if (result === 'harmless') assert.doesNotMatch(String(said), /Error|harmed/, what);
        else assert.match(String(said), new RegExp(`(harmed/|but no )${name.split('/')[0]}`), what);
      }
    });
  }
}

for (const [name, harm] of [
  ['messages/journal', 'halved'],
  ['messages', 'outdated'],
  ['raft', 'outdated'],
  ['last-commits', 'outdated'],
  ['incarnation', 'outdated'],
] as const) {
  test(`${name} ${harm}: every start is refused until the loss is accepted once`, { skip }, async () => {
    const dataDir = harmed(copyOf('stopped'), name, harm);
    const hasFirstQueue = async (channel: RawChannel) => assert.equal((await channel.drain('first')).length, PER_QUEUE);
    for (let i = 0; i < 3; i++) await assert.rejects(withNode(dataDir, false, hasFirstQueue), /--accept-damage/);
    assert.match(await withNode(dataDir, true, async () => {}), /damage accepted: .*harmed/);
    assert.doesNotMatch(await withNode(dataDir, false, hasFirstQueue), /damage/);
  });
}

test('a node starts after a crash, also if a power failure has torn the first slot of last-commits', {
  skip,
}, async () => {
  const dataDir = harmed(copyOf('crashed'), 'lock', 'deleted');
  const file = join(dataDir, 'last-commits');
  writeFileSync(file, readFileSync(file).fill(0, 50, 4096));
  assert.doesNotMatch(await withNode(dataDir, false, hasAllMessages), /harmed/);
});

test('a directory of format 8 needs no last-commits, and may have been used by a release without it', {
  skip,
}, async () => {
  for (const harm of ['deleted', 'outdated'] as const) {
    const dataDir = harmed(copyOf('stopped'), 'last-commits', harm);
    writeFileSync(join(dataDir, 'version'), '8\n');
    await withNode(dataDir, false, hasAllMessages);
    assert.ok(existsSync(join(dataDir, 'last-commits')));
  }
});
