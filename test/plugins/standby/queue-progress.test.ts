/** The cursor of a queue's copy after a scan. `rejoin` saves the messages beyond it, and deletes the others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { QueueProgress } from '../../../node/plugins/standby/copy/queue-progress.ts';

test('the cursor includes the messages that arrive during a scan, but never passes a gap', () => {
  const start = { epoch: 1, end: 0, lanes: {} };
  const progress = new QueueProgress({ queue: 1, tap: 1, epoch: 1, gap: null }, true);
  progress.onGap(0, 10);
  progress.nextRequest(start);
  progress.onGap(15, 20);
  progress.addedEnd = 25;
  const middle = progress.afterScan(start);
  assert.equal(middle.end, 15);
  progress.nextRequest(middle);
  assert.equal(progress.afterScan(middle).end, 25);
});
