/** Rotation of a log file, and its faults. */
import assert from 'node:assert/strict';
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { nextRotationMs, rotationSchedule } from '../../node/config/rotation-schedule.ts';
import type { RotationSettings } from '../../node/config/settings/log.ts';
import { LogFile } from '../../node/logging/log-file.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';

const DAY_MS = 86_400_000;
const TUESDAY_MS = Date.parse('2026-02-10T12:40');

function newFile(rotation: RotationSettings = {}) {
  const folder = temporaryFolder('log-file');
  const clock = { nowMs: TUESDAY_MS, wallMs: () => clock.nowMs, monotonicMs: () => clock.nowMs };
  const faults: string[] = [];
  const file = new LogFile(join(folder, 'log'), rotation, clock, (text) => void faults.push(text));
  after(() => file.close());
  const write = (...lines: readonly string[]): void => {
    for (const line of lines) file.write(line, () => {});
  };
  const read = (name: string): string => {
    const bytes = readFileSync(join(folder, name));
    return String(name.endsWith('.gz') ? gunzipSync(bytes) : bytes);
  };
  const contents = () => Object.fromEntries(readdirSync(folder).map((name) => [name, read(name)]));
  return { file, clock, faults, write, read, contents };
}

test('other users of the machine cannot read a log file', () => {
  const { file, write } = newFile();
  write('line\n');
  assert.equal(statSync(file.path).mode & 0o007, 0);
});

test('a schedule names the next local time', () => {
  for (const [text, next] of [
    ['$D0', '02-11T00:00'],
    ['$D23H5', '02-10T23:05'],
    ['$H40', '02-10T13:40'],
    ['$W0D23', '02-15T23:00'],
    ['$M1', '03-01T00:00'],
    ['$MLD6', '02-28T06:00'],
    ['$M31D0', '02-28T00:00'],
  ] as const) {
    assert.equal(nextRotationMs(rotationSchedule.parse(text)!, TUESDAY_MS), Date.parse(`2026-${next}`), text);
  }
  for (const text of ['$', 'D0', '$D24', '$W7', '$M0', '$H60']) assert.equal(rotationSchedule.parse(text), null, text);
});

test('rotation by size keeps the configured number of archives', () => {
  for (const [count, expected] of [
    [0, { log: 'g' }],
    [2, { log: 'g', 'log.0': 'ef', 'log.1': 'cd' }],
  ] as const) {
    const { write, contents } = newFile({ 'rotation.size': 2, 'rotation.count': count });
    write(...'abcdefg');
    assert.deepEqual(contents(), expected);
  }
});

test('rotation by date also archives the file of an earlier run', () => {
  const { file, clock, write, contents } = newFile({
    'rotation.date': rotationSchedule.parse('$D0')!,
    'rotation.count': 5,
  });
  writeFileSync(file.path, 'old');
  utimesSync(file.path, 0, new Date(TUESDAY_MS - DAY_MS));
  write('a', 'b');
  clock.nowMs += DAY_MS;
  write('c');
  assert.deepEqual(contents(), { log: 'c', 'log.0': 'ab', 'log.1': 'old' });
});

test('no line is lost while an archive is compressed', async () => {
  const { file, write, contents } = newFile({ 'rotation.size': 2, 'rotation.count': 5, 'rotation.compress': true });
  write(...'abcdefg');
  await file.rotate();
  assert.deepEqual(contents(), { log: '', 'log.0.gz': 'cdefg', 'log.1.gz': 'ab' });
});

test('a requested rotation keeps the file if there are no archives', async () => {
  const { file, write, contents } = newFile();
  write('a');
  await file.rotate();
  assert.deepEqual(contents(), { log: 'a' });
});

test('a file that another program has moved is created again after a second', () => {
  const { file, clock, write, contents } = newFile();
  write('a', 'b');
  renameSync(file.path, `${file.path}.moved`);
  clock.nowMs += 1000;
  write('c');
  assert.deepEqual(contents(), { log: 'c', 'log.moved': 'ab' });
});

test('a symbolic link is not rotated', () => {
  const { file, write, contents } = newFile({ 'rotation.size': 1 });
  symlinkSync('target', file.path);
  write('a', 'b');
  assert.deepEqual(contents(), { log: 'ab', target: 'ab' });
});

test('an unwritable file is reported once, and used as soon as it works', () => {
  const { file, faults, write, contents } = newFile();
  mkdirSync(file.path);
  write('a', 'b');
  rmdirSync(file.path);
  write('c');
  assert.deepEqual(contents(), { log: 'c' });
  assert.match(faults.join('\n'), /^log file .* cannot be written: EISDIR.*$/);
});

test('a failed rotation is reported once and loses no line', () => {
  const { file, faults, write, read } = newFile({ 'rotation.size': 1, 'rotation.count': 1 });
  mkdirSync(`${file.path}.0`);
  write(...'abc');
  assert.equal(read('log'), 'abc');
  assert.match(faults.join('\n'), /^log file .* cannot be rotated: .*$/);
});
