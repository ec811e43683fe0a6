/** When a node collects garbage to return memory. Also checks that V8 still obeys the flags, which is undocumented. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { COLLECTIONS, QUIET_LOOKS, QuietRule } from '../../node/host/quiet-collections.ts';

const MEBIBYTE = 1024 * 1024;

type Phase = readonly [looks: number, load: number, v8Mebibytes: number, neededMebibytes: number];

/** Returns the number of collections in each phase. */
function collectionsOf(phases: readonly Phase[]): number[] {
  const rule = new QuietRule(20 * MEBIBYTE);
  return phases.map(([looks, load, v8, needed]) => {
    const look = { load, v8Bytes: v8 * MEBIBYTE, neededBytes: needed * MEBIBYTE };
    return Array.from({ length: looks }, () => rule.look(look)).filter(Boolean).length;
  });
}

const busy: Phase = [3, 0.9, 150, 1];
const pause: Phase = [QUIET_LOOKS, 0, 150, 1];
const backlog: Phase = [1000, 0.01, 200, 800];

const cases: readonly (readonly [string, readonly Phase[], readonly number[]])[] = [
  ['collects once after a load', [busy, [1000, 0.01, 150, 1]], [0, COLLECTIONS]],
  [
    'collects once when a light load follows a heavy one',
    [busy, [20, 0.2, 150, 1], [1000, 0.2, 190, 1]],
    [0, COLLECTIONS, 0],
  ],
  [
    'finishes the collections although the first one has freed much',
    [busy, [QUIET_LOOKS + 1, 0, 150, 1], [99, 0, 20, 1]],
    [0, 1, COLLECTIONS - 1],
  ],
  ['does not collect under a steady load', [[1000, 0.3, 150, 1]], [0]],
  ['does not collect in short pauses', [busy, pause, busy, pause], [0, 0, 0, 0]],
  [
    'does not collect after a load that took little memory',
    [
      [3, 0.9, 30, 1],
      [1000, 0, 30, 1],
    ],
    [0, 0],
  ],
  [
    'does not collect after a little work at rest',
    [
      [1, 0.2, 150, 1],
      [1000, 0.01, 150, 1],
    ],
    [0, 0],
  ],
  [
    'collects once beside a backlog, and again after its purge',
    [busy, backlog, [1000, 0.01, 200, 1]],
    [0, COLLECTIONS, COLLECTIONS],
  ],
  [
    'does not collect while a backlog is drained at full speed',
    [
      [1, 0.9, 900, 800],
      [1000, 0.9, 900, 1],
    ],
    [0, 0],
  ],
  [
    'collects after 20,000 devices have connected',
    [
      [6, 0.9, 700, 400],
      [1000, 0.01, 700, 400],
    ],
    [0, COLLECTIONS],
  ],
  ['does not collect while it needs a large heap', [busy, [1000, 0, 900, 800], [1000, 0, 900, 1]], [0, 0, COLLECTIONS]],
];

for (const [name, phases, expected] of cases) {
  test(`a node ${name}`, () => assert.deepEqual(collectionsOf(phases), expected));
}

const url = (path: string): string => JSON.stringify(new URL(`../../node/${path}.ts`, import.meta.url).href);

/** Runs a module in a new process, and parses its output. */
function resultOf(script: string, ...flags: readonly string[]): unknown {
  const words = [...flags, '--input-type=module', '-e', script];
  const { stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' });
  assert.equal(stderr, '');
  return JSON.parse(stdout);
}

test('the collection runs in later turns, and shrinks both generations', () => {
  const script = `
    import { setTimeout } from 'node:timers/promises';
    import { getHeapSpaceStatistics } from 'node:v8';
    import { garbageCollector } from ${url('base/garbage-collector')};
    import { startShrinking } from ${url('host/quiet-collections')};
    const sizes = () => ['new_space', 'old_space'].map(
      (name) => getHeapSpaceStatistics().find(({ space_name }) => space_name === name).space_size / 2 ** 20);
    const collector = garbageCollector();
    let objects = Array.from({ length: 2_000_000 }, (_, count) => ({ count }));
    collector.collectAll();
    // Every page keeps some objects, so that only a compaction can free it.
    globalThis.kept = objects.filter(({ count }) => count % 100 === 0);
    objects = null;
    const before = sizes();
    startShrinking(collector);
    const atOnce = sizes();
    const isSmall = () => sizes().every((size, index) => size < before[index] / 4);
    // V8 starts collections of its own after 8 s. The garbage keeps it from considering the process idle.
    for (let turn = 1; turn < 500 && !isSmall(); turn++) {
      globalThis.garbage = Array.from({ length: 5000 }, () => ({}));
      await setTimeout(10);
      if (turn % 20 === 0) startShrinking(collector);
    }
    console.log(JSON.stringify({ isDeferred: atOnce[1] >= before[1], isSmall: isSmall() }));`;
  assert.deepEqual(resultOf(script), { isDeferred: true, isSmall: true });
});

test('a compaction is worth its pause only if the pages of the old generation have much unused room', () => {
  const script = `
    import { isWorthCompacting } from ${url('host/quiet-collections')};
    let objects = Array.from({ length: 2_000_000 }, (_, count) => ({ count }));
    const isWorthAfterCollections = () => (gc(), gc(), isWorthCompacting());
    const isWorthWhenFull = isWorthAfterCollections();
    objects = objects.filter(({ count }) => count % 100 === 0);
    console.log(JSON.stringify([isWorthWhenFull, isWorthAfterCollections(), objects.length]));`;
  assert.deepEqual(resultOf(script, '--expose-gc', '--no-compact'), [false, true, 20_000]);
});

const hasGlibc = 'glibcVersionRuntime' in (process.report.getReport() as { header: object }).header;

test('free memory between used blocks returns to the system, without a warning', {
  skip: !hasGlibc && 'only glibc keeps it',
}, () => {
  const script = `
    import { trimFreeMemory } from ${url('host/free-memory')};
    let buffers = Array.from({ length: 2000 }, () => Buffer.allocUnsafeSlow(50_000).fill(1));
    buffers = buffers.filter((_, index) => index % 10 === 9);
    gc(), gc();
    const before = process.memoryUsage.rss();
    const isTrimmed = trimFreeMemory();
    console.log(JSON.stringify([isTrimmed, before - process.memoryUsage.rss() > 60e6, buffers.length]));`;
  assert.deepEqual(resultOf(script, '--expose-gc'), [true, true, 200]);
  assert.deepEqual(resultOf(script, '--expose-gc', '--no-experimental-ffi'), [false, false, 200]);
});
