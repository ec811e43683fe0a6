/** Warnings in `status` and in the log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Warnings } from '../../node/alarms/warnings.ts';
import { silentLog } from '../../node/logging/log.ts';

test('a warning is shown until it is cleared, and logged once when it appears and once when it is over', () => {
  const lines: string[] = [];
  const warnings = new Warnings({
    ...silentLog,
    warn: (text) => void lines.push(`warn ${text}`),
    info: (text, fields) => void lines.push(`info ${text}: ${String(fields?.['warning'])}`),
  });
  warnings.raise('clock', 'the clock is late by 2 s');
  warnings.raise('clock', 'the clock is late by 2 s');
  warnings.raise('user', 'the default user exists');
  warnings.raise('clock', 'the clock is late by 3 s');
  assert.deepEqual(warnings.list(), ['the clock is late by 3 s', 'the default user exists']);
  warnings.clear('clock');
  warnings.clear('clock');
  assert.deepEqual(warnings.list(), ['the default user exists']);
  assert.deepEqual(lines, [
    'warn the clock is late by 2 s',
    'warn the default user exists',
    'warn the clock is late by 3 s',
    'info a warning no longer applies: clock',
  ]);
});
