// Measures the restart of a node that keeps running. The node is paused for a moment while its data directory is copied,
// so the copy is what a crash would leave. Another process starts on the copy, and is ended when it has loaded the data
// and waits for its peers. Out: the figures of that start, and the sizes of the key ranges in the copy.
import { copyFileSync, linkSync, mkdirSync, renameSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Level } from 'level';
import { WarrenNode } from '../support/broker-node.mjs';
import { findFreePort, waitUntilListening } from '../support/serving.mjs';
import { collect } from '../support/workshop.mjs';
import { filesIn, memoryOf, processorSeconds, stateOf } from './sampler.mjs';

const cutOff = new URL('cut-off.mjs', import.meta.url).href;
const startMsMax = 120_000;
/** The start does not read these large files. */
const notCopied = /^(reserve|traces\/.*)$/;

/** @throws Error if the copy does not start */
export async function measureRestart({ workshop, program }, node) {
  const copy = Object.assign(new WarrenNode(workshop), { program, nodeFlags: ['--import', cutOff] });
  try {
    copyData(node, copy.dataDir);
    return {
      ...(await start(copy)),
      ...(await keyRanges(copy.dataDir, 'messages')),
      ...(await keyRanges(copy.dataDir, 'raft')),
    };
  } finally {
    await copy.discard();
  }
}

function copyData({ pid, dataDir }, target) {
  const tables = [];
  process.kill(pid, 'SIGSTOP');
  try {
    while (/^[RSD]$/.test(stateOf(pid))); // the signal takes effect when the node gets a processor
    for (const name of filesIn(dataDir).keys()) {
      if (notCopied.test(name)) continue;
      const [from, to] = [join(dataDir, name), join(target, name)];
      mkdirSync(dirname(to), { recursive: true, mode: 0o700 });
      try {
        // A finished table never changes, so a link keeps it until the pause is over.
        if (name.endsWith('.ldb') && statSync(from).dev === statSync(target).dev) {
          linkSync(from, to);
          tables.push(to);
        } else copyFileSync(from, to);
      } catch (error) {
        if (error.code !== 'ENOENT') throw error; // a deletion that had begun before the pause
      }
    }
  } finally {
    process.kill(pid, 'SIGCONT');
  }
  // The copy must not share a file with the node.
  for (const table of tables) {
    copyFileSync(table, `${table}.own`);
    renameSync(`${table}.own`, table);
  }
}

async function start(copy) {
  const peerPort = await findFreePort();
  copy.settings = [`cluster.port=${peerPort}`, 'cluster.interface=127.0.0.1'];
  const { command, args } = copy.launch();
  const startMs = performance.now();
  const child = copy.workshop.start(command, args, { detached: true });
  const ended = collect(child, startMsMax).then(({ status, stderr }) => {
    throw new Error(`the copy of a data directory did not start, and ended with ${status}: ${stderr}`);
  });
  try {
    await Promise.race([waitUntilListening(peerPort, startMsMax / 100), ended]);
    return {
      'restart, seconds': (performance.now() - startMs) / 1000,
      'restart, processor seconds': processorSeconds(child.pid),
      'restart, private bytes': memoryOf(child.pid),
    };
  } finally {
    await copy.workshop.stop(child, 'SIGKILL');
  }
}

/** A range has the keys with the same first letter. Each table of the metadata is a range of its own. */
async function keyRanges(dataDir, name) {
  const database = new Level(join(dataDir, name), {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    createIfMissing: false,
  });
  const figures = {};
  for await (const [key, value] of database.iterator({ highWaterMarkBytes: 1024 * 1024 })) {
    const isTable = name === 'raft' && key.toString('latin1', 0, 1) === 'r';
    const range = `range ${name}/${key.toString('latin1', 0, isTable ? key.indexOf(0) : 1).replace(/^r(?=.)/, 'r/')}`;
    figures[`${range}, keys`] = (figures[`${range}, keys`] ?? 0) + 1;
    figures[`${range}, live bytes`] = (figures[`${range}, live bytes`] ?? 0) + key.length + value.length;
  }
  // This size includes deleted keys and former values.
  for (const letter of 'abcdefghijklmnopqrstuvwxyz') {
    const first = letter.charCodeAt(0);
    const bytes = await database.approximateSize(Buffer.of(first), Buffer.of(first + 1));
    if (bytes > 0) figures[`range ${name}/${letter}, stored bytes`] = bytes;
  }
  await database.close();
  return figures;
}
