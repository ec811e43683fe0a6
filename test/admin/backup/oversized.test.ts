/** Backups with correct checksums, and definitions, that would not fit into the heap of the node. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FrameKind } from '../../../proto/backup/frames.ts';
import type { LocalNode } from '../../clustered/support/local-cluster.ts';
import { written } from '../../proto/backup/samples.ts';
import { WarrenProcess } from '../../support/broker/warren-process.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { restore, restored, run } from './support.ts';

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
  await restored(node, fileOf(header('0')));
});
