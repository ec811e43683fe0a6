/** The lines of the log that a node keeps in memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LINE_LENGTH_MAX, LINES_MAX, type LogFilter, RecentLog } from '../../../../node/logging/recent-log.ts';

const newLog = (): RecentLog => new RecentLog({ wallMs: () => 0 });

function textsOf(log: RecentLog, filter: Partial<LogFilter> = {}): readonly string[] {
  return log.read({ level: 'debug', text: '', count: LINES_MAX, ...filter }).map(({ text }) => text);
}

test('lines are read in order, by level, text and count', () => {
  const log = newLog();
  log.error('Disk full');
  log.info('disk free');
  log.warn('slow');
  for (const [filter, texts] of [
    [{}, ['Disk full', 'disk free', 'slow']],
    [{ level: 'warning' }, ['Disk full', 'slow']],
    [{ text: 'DISK' }, ['Disk full', 'disk free']],
    [{ text: 'disk', count: 1 }, ['disk free']],
  ] as const) {
    assert.deepEqual(textsOf(log, filter), texts);
  }
});

test('new lines evict the oldest ones, but do not evict warnings', () => {
  const log = newLog();
  log.warn('early warning');
  log.info('early note');
  for (let i = 0; i < LINES_MAX; i++) log.info('connected');
  assert.deepEqual(textsOf(log, { text: 'early' }), ['early warning']);
});

test('a line has no secrets and a limited length', () => {
  const log = newLog();
  log.info('amqp://ann:pw@host', { password: 'pw' });
  log.info('x'.repeat(10 * LINE_LENGTH_MAX));
  assert.deepEqual(textsOf(log), ['amqp://***@host  password=[hidden]', `${'x'.repeat(LINE_LENGTH_MAX - 1)}…`]);
});
