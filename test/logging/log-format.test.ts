/** The format of log lines, and the values that they hide. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createLog, plainLine, redact } from '../../node/logging/log.ts';

test('passwords, secrets and bytes never get into a log, at any depth', () => {
  const hidden = redact({
    password: 'p',
    default_pass: 'p',
    nested: { token: 't', list: [{ cookie: 'c' }] },
    bytes: Buffer.from('body'),
    messageBody: 'b',
    bodyBytes: 12,
    user: 'guest',
  });
  assert.deepEqual(hidden, {
    password: '[hidden]',
    default_pass: '[hidden]',
    nested: { token: '[hidden]', list: [{ cookie: '[hidden]' }] },
    bytes: '[4 bytes]',
    messageBody: '[hidden]',
    bodyBytes: 12,
    user: 'guest',
  });
});

test('log lines are JSON for machines and plain for a terminal', async () => {
  const lines: string[] = [];
  const write = (text: string): void => void lines.push(text);
  const machine = await createLog({ level: 'info', format: null, stream: { write } });
  machine.debug('not shown');
  machine.warn('disk is low', { freeBytes: 5, password: 'x' });
  const line: unknown = JSON.parse(lines[0]!);
  assert.deepEqual(
    { ...Object(line), time: 0 },
    { level: 'warn', time: 0, freeBytes: 5, password: '[hidden]', msg: 'disk is low' },
  );
  const terminal = await createLog({ level: 'info', format: null, stream: { isTTY: true, write } });
  terminal.info('up', { port: 5 });
  assert.match(lines[1]!, /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} info {2}up {2}port=5\n$/);
  assert.equal(lines.length, 2);
});

test('plain lines quote values that contain spaces', () => {
  const line = plainLine('{"level":"error","time":0,"msg":"m","a":"b c","d":{"e":1}}', false);
  assert.equal(line, '1970-01-01 00:00:00.000 error m  a="b c"  d={"e":1}\n');
});
