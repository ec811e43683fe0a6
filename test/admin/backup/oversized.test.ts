/** Backups with correct checksums, and definitions, that would not fit into the heap of the node. */
import assert from 'node:assert/strict';
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { getHeapStatistics } from 'node:v8';
import { checkAnnounced } from '../../../node/admin/backup/json-payload.ts';
import { checkHeap, withinHeap } from '../../../node/admin/definitions/heap-guard.ts';
import { garbageCollector } from '../../../node/base/garbage-collector.ts';
import { FrameKind } from '../../../proto/backup/frames.ts';
import { control, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { written } from '../../proto/backup/samples.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { numbers, restore, restored, run, startNode } from './support.ts';

const MIB = 2 ** 20;
const START = '{"id":1,"definitions":{},"parameters":[],"sessions":[],"queues":[],"more":';
const header = (value: string) => [FrameKind.header, `${START}${value}}`] as const;

function fileOf(...frames: readonly (readonly [kind: number, text: string])[]): Buffer {
  return Buffer.concat(
    written(frames.map(([kind, text]) => ({ kind, queue: 0, count: 0, payload: Buffer.from(text) }))),
  );
}

test('a node refuses a backup or definitions that its heap cannot hold, and continues', async (context) => {
  const environment = { NODE_OPTIONS: '--max-old-space-size=128' };
  const process = await WarrenProcess.start({ dataDir: temporaryFolder('backup'), environment });
  context.after(() => process.kill());
  const node = process.ready as LocalNode;
  const objects = `[${'{},'.repeat(3 * MIB)}{}]`;
  const tooLarge = /do not fit into the heap of 128 MiB: they need \d+ MiB .* --max-old-space-size/;
  for (const [frames, expected] of [
    [[header(objects)], tooLarge],
    [[header(`"${'x'.repeat(130 * MIB)}"`)], tooLarge],
    [[header('0'), [FrameKind.queue, objects]], tooLarge],
    [[header('{')], /the backup is damaged: a frame is not JSON/],
  ] as const) {
    const { code, errors } = await restore(node, fileOf(...frames));
    assert.notEqual(code, 0);
    assert.match(errors, expected);
  }
  // The same bytes in a string take little memory.
  await restored(node, fileOf(header(`"\\"${objects}"`)));

  const path = join(temporaryFolder('backup'), 'definitions.json');
  const table = `{"a":[${'{},'.repeat(10_000)}{}]}`;
  const queues = Array.from({ length: 400 }, (_, i) => `{"vhost":"/","name":"q${i}","arguments":${table}}`);
  writeFileSync(path, `{"queues":[${queues}]}`);
  assert.match((await run(node, ['import_definitions', path])).errors, /the definitions do not fit into the heap/);

  // Each of these queues is small in the file, and large in the node.
  const plain = (count: number) => JSON.stringify(numbers(count).map((name) => ({ vhost: '/', name })));
  writeFileSync(path, `{"queues":${plain(25_000)}}`);
  assert.match((await run(node, ['import_definitions', path])).errors, tooLarge);
  const manyQueues = `${START.replace('{}', `{"queues":${plain(25_000)}}`)}0}`;
  assert.match((await restore(node, fileOf([FrameKind.header, manyQueues]))).errors, tooLarge);
  writeFileSync(path, `{"queues":${plain(3000)}}`);
  assert.deepEqual(await run(node, ['import_definitions', '--quiet', path]), { code: 0, errors: '', output: '' });
  await restored(node, fileOf(header('0')));

  truncateSync(path, 400 * MIB);
  const settings = { load_definitions: path };
  await assert.rejects(WarrenProcess.start({ dataDir: temporaryFolder('backup'), environment, settings }), tooLarge);
});

test('definitions that exceed one batch of the metadata are restored, also beyond max-queues', async (context) => {
  const node = await startNode(context);
  const queues = numbers(560).map((name) => ({ vhost: '/', name, arguments: { note: 'x'.repeat(120_000) } }));
  const definitions = JSON.stringify({ vhosts: [{ name: '/', limits: [{ name: 'max-queues', value: 1 }] }], queues });
  await restored(node, fileOf([FrameKind.header, `${START.replace('{}', definitions)}0}`]));
  assert.equal((await control(node, 'list_queues', 'name')).match(/^\d+$/gm)?.length, queues.length);
  assert.match(await control(node, 'list_vhost_limits'), /"max-queues":1/);
});

test('a frame of messages is refused if it does not fit into the memory of the node', () => {
  const announce = (totalBytes: number) => () => checkAnnounced(FrameKind.messages, 1024 * MIB, () => totalBytes);
  assert.throws(announce(2048 * MIB), /has a frame that needs 3072 MiB of memory, and this node has \d+ MiB left/);
  assert.doesNotThrow(announce(16_384 * MIB));
});

/** Each element has 8 bytes. */
const filling = (mebibytes: number) => new Array((mebibytes * MIB) / 8).fill(0.5);

function* reading(mebibytes: number) {
  const read = filling(mebibytes);
  yield;
  return read.length;
}

for (const [name, work] of [
  ['an estimate', () => checkHeap(40 * MIB)],
  ['the reading of definitions', () => [...withinHeap(reading(40))]],
] as const) {
  test(`${name} is refused because of live objects, and not because of garbage`, () => {
    const { env } = process;
    garbageCollector().collectAll();
    const limit = Math.round((getHeapStatistics().used_heap_size / MIB + 200) / 0.8);
    process.env = { ...env, NODE_OPTIONS: `--max-old-space-size=${limit}` };
    try {
      const held = [filling(180)];
      garbageCollector().collectAll();
      assert.throws(work, /do not fit into the heap/);
      garbageCollector().collectAll(); // V8 has no reason for another collection soon
      held.pop();
      assert.doesNotThrow(work);
    } finally {
      process.env = env;
    }
  });
}
