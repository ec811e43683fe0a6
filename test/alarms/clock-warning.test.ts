/** The warning about nodes whose clocks differ. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClockWarning } from '../../node/alarms/clock-warning.ts';
import { Warnings } from '../../node/alarms/warnings.ts';
import { silentLog } from '../../node/logging/log.ts';

test('nodes with wrong clocks are named in a warning until their clocks are right', () => {
  const logged: string[] = [];
  const warnings = new Warnings({ ...silentLog, warn: (text) => void logged.push(text) });
  const warning = new ClockWarning(warnings, (nodeId) => `rabbit@${nodeId}`);
  warning.show([]);
  assert.deepEqual(warnings.list(), []);
  warning.show([{ nodeId: 'b', aheadMs: 3_600_020 }]);
  warning.show([{ nodeId: 'b', aheadMs: 3_600_070 }]);
  const text = 'the clocks of the nodes differ: rabbit@b +3600.0 s; check the time synchronization (NTP)';
  assert.deepEqual(warnings.list(), [text]);
  assert.deepEqual(logged, [text], 'small changes are not logged');
  warning.show([
    { nodeId: 'a', aheadMs: -2500 },
    { nodeId: 'b', aheadMs: 3_600_000 },
  ]);
  assert.deepEqual(warnings.faults(), [
    { node: 'rabbit@b', cause: 'clock', text },
    { node: 'rabbit@a', cause: 'clock', text: text.replace('b +3600.0', 'a -2.5') },
  ]);
  warning.show([]);
  assert.deepEqual(warnings.list(), []);
});
