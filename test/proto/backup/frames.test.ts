/** The frames of a backup file: every split, cut and changed byte. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BadBackup } from '../../../proto/backup/frames.ts';
import { FRAMES, read, written } from './samples.ts';

const PARTS = written(FRAMES);
const FILE = Buffer.concat(PARTS);

test('a backup is read in parts of any size, and its format is fixed', () => {
  for (let at = 0; at <= FILE.length; at++) assert.deepEqual(read(FILE.subarray(0, at), FILE.subarray(at)), FRAMES);
  assert.deepEqual(read(...Array.from(FILE, (byte) => Buffer.of(byte))), FRAMES);
  assert.equal(FILE.toString('hex', 0, 29), '57415252454e424b0000000101000000000000000000000002a3a6bf43');
});

test('a cut is named with its place', () => {
  for (let at = 0; at < FILE.length; at++) {
    assert.throws(() => read(FILE.subarray(0, at)), new RegExp(`is cut off at byte ${at},`));
  }
});

test('a changed byte is named with the place of its frame', () => {
  let start = 0;
  for (const part of PARTS) {
    for (let at = Math.max(12, start); at < start + part.length; at++) {
      const changed = Buffer.from(FILE);
      changed[at]! ^= 0x10;
      assert.throws(() => read(changed), new RegExp(`is damaged at byte ${Math.max(12, start)}:`));
    }
    start += part.length;
  }
});

test('missing frames, further bytes and other formats are refused', () => {
  for (const index of PARTS.keys()) assert.throws(() => read(...PARTS.toSpliced(index, 1)), BadBackup);
  assert.throws(() => read(...written(FRAMES.slice(1))), /unexpected frame/);
  assert.throws(() => read(FILE, Buffer.of(0)), /data follows the end/);
  assert.throws(() => read(Buffer.from('{"users": [], "queues": []}')), /is not a backup/);
  assert.throws(() => read(Buffer.from('WARRENBK\0\0\0\x02')), /has format 2, and this version reads format 1/);
});
