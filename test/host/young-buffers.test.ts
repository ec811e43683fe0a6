/**
 * The rule that triggers collections for external buffers. Also checks that V8's undocumented `gc` function frees them.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { BufferRule } from '../../node/host/young-buffers.ts';

const MEBIBYTE = 1024 * 1024;

/** Passes the sizes in MiB to the rule, and returns those that trigger a collection. */
function collectedAt(rule: BufferRule, mebibytes: readonly number[]): number[] {
  return mebibytes.filter((bytes) => rule.look(bytes * MEBIBYTE, 0));
}

test('a collection is triggered when buffers have grown by 6 MiB from their minimum', () => {
  assert.deepEqual(collectedAt(new BufferRule(), [10, 15, 16, 21, 3, 8, 9, 4, 10]), [16, 9, 10]);
});

test('the threshold doubles while collections free nothing, and is reset when one frees memory', () => {
  const rule = new BufferRule();
  const growing = Array.from({ length: 100 }, (_, i) => i);
  assert.deepEqual(collectedAt(rule, growing), [6, 12, 24, 48, 80]);
  assert.deepEqual(collectedAt(rule, [90, 80, 70, 101, 102, 94, 100]), [102, 100]);
});

test('a high threshold is also reset when V8 itself frees much', () => {
  const rule = new BufferRule();
  assert.deepEqual(collectedAt(rule, [0, 6, 12, 24, 48]), [6, 12, 24, 48]);
  assert.deepEqual(collectedAt(rule, [70, 48, 53, 54]), [54]);
});

test('no collection is triggered while many messages wait for the disk', () => {
  const rule = new BufferRule();
  rule.look(0, 0);
  assert.deepEqual([rule.look(20 * MEBIBYTE, 2 * MEBIBYTE), rule.look(20 * MEBIBYTE, 1000)], [false, true]);
});

test('the check runs every 5 ms while buffers change, and less often when idle', () => {
  const rule = new BufferRule();
  const waits = [1, 2, 2, 2, 2, 2, 2, 3].map((mebibytes) => {
    rule.look(mebibytes * MEBIBYTE, 0);
    return rule.waitMs;
  });
  assert.deepEqual(waits, [5, 5, 10, 20, 40, 50, 50, 5]);
});

test('a young collection frees new buffers, and a full collection frees old ones', () => {
  const module = new URL('../../node/base/garbage-collector.js', import.meta.url).href;
  const script = `
    import { setTimeout } from 'node:timers/promises';
    import { garbageCollector } from ${JSON.stringify(module)};
    const collector = garbageCollector();
    const mebibytes = () => Math.round(process.memoryUsage().arrayBuffers / ${MEBIBYTE});
    /** Waits until the buffers are freed, which another thread does. Returns the remaining MiB. */
    const freed = async () => {
      for (let i = 0; i < 500 && mebibytes() > 1; i++) await setTimeout(10);
      return mebibytes();
    };
    let buffers = [];
    const make = () => {
      for (let i = 0; i < 105; i++) buffers.push(Buffer.allocUnsafeSlow(100_000));
    };
    make();
    buffers = [];
    const young = [mebibytes()];
    collector.collectYoung();
    young.push(await freed());
    make();
    for (let i = 0; i < 3; i++) collector.collectYoung();
    const old = [mebibytes()];
    buffers = [];
    collector.collectAll();
    old.push(await freed());
    console.log(JSON.stringify({ young, old }));`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  assert.equal(stderr, '');
  assert.deepEqual(JSON.parse(stdout), { young: [10, 0], old: [10, 0] });
});
