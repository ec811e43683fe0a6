/**
 * What the budgets of memory may add up to. Their sum exceeds the watermark on purpose: a load rarely fills more than one,
 * and budgets that all fitted below it would be too small for honest clients. If several fill, the memory alarm blocks
 * publishers. But consumers can still fill theirs then, so the sum must fit into the memory that the node really has.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cacheBytesMax, memoryLimits } from '../../node/alarms/memory-monitor.ts';
import { BASE_BYTES } from '../../node/broker/base/limits.ts';
import { Share } from '../../node/broker/base/shares.ts';
import { Budgets } from '../../node/broker/budgets.ts';
import { limitSettings } from '../../node/config/settings/limits.ts';
import { CacheBudget } from '../../proto/base/collections/cache-budget.ts';
import { limitsAt, NO_TIME } from '../support/limits.ts';

const MIB = 2 ** 20;

/** Returns the size of each budget under the default watermark. A heap limit below the watermark only makes them smaller. */
function budgetsAt(totalBytes: number): { watermarkBytes: number; sizes: Map<string, number> } {
  const watermarkBytes = memoryLimits(limitSettings.memoryWatermark.default, totalBytes).limitBytes;
  const limits = limitsAt(watermarkBytes);
  const parts = { ...NO_TIME, limits, caches: new CacheBudget(), store: { unwrittenBytes: 0 }, onNote() {} };
  const budgets = new Budgets({ ...parts, connections: { all: () => [].values() } });
  const sizes = new Map<string, number>();
  for (const [name, budget] of Object.entries(budgets)) if (budget instanceof Share) sizes.set(name, budget.roomBytes);
  sizes.set('windows', limits.windowsBytesMax);
  sizes.set('caches', 2 * cacheBytesMax(watermarkBytes, watermarkBytes));
  // These two holders have a part of the account even if others have taken all of it.
  budgets.shares.add(budgets.shares.roomBytes);
  sizes.set('waiting publishes', budgets.waitingMemory.bytesMax);
  sizes.set('connections', budgets.clientMemory.bytesMax);
  return { watermarkBytes, sizes };
}

for (const totalMib of [512, 1024, 2048, 4096, 8192, 65_536]) {
  const { watermarkBytes, sizes } = budgetsAt(totalMib * MIB);

  test(`on a node of ${totalMib} MiB, no full budget raises the memory alarm by itself`, () => {
    for (const [name, bytes] of sizes) assert.ok(BASE_BYTES + bytes < watermarkBytes, `${name}: ${bytes / MIB} MiB`);
  });

  test(`on a node of ${totalMib} MiB, all budgets can be full at once without exceeding its memory`, () => {
    const sumBytes = sizes.values().reduce((sum, bytes) => sum + bytes, BASE_BYTES);
    assert.ok(sumBytes < totalMib * MIB, `${sumBytes / MIB} MiB`);
  });
}
