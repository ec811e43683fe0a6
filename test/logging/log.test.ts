/** The log when its output fails or is not read. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createLog } from '../../node/logging/log.ts';

/** A stream that completes each write immediately. */
class Disk {
  readonly lines: string[] = [];
  writableLength = 0;
  fault: Error | null = null;

  write(text: string, onWritten: (error?: Error | null) => void): void {
    if (this.fault === null) this.lines.push(String(JSON.parse(text).msg) + String(JSON.parse(text).lines ?? ''));
    onWritten(this.fault);
  }
}

test('the log says how many lines were lost on a full disk, once there is space again', async () => {
  const disk = new Disk();
  const log = await createLog({ level: 'info', format: 'json', stream: disk });
  log.info('a');
  disk.fault = new Error('ENOSPC: no space left on device');
  log.info('b');
  log.info('c');
  disk.fault = null;
  log.info('d');
  log.info('e');
  assert.deepEqual(disk.lines, ['a', 'd', 'lines of this log were lost2', 'e']);
});

test('a reader that does not keep up loses lines, and the node buffers at most 1 MiB', async () => {
  const disk = new Disk();
  const log = await createLog({ level: 'info', format: 'json', stream: disk });
  disk.writableLength = 1024 * 1024;
  log.info('a');
  disk.writableLength++;
  log.info('b');
  disk.writableLength = 0;
  log.info('c');
  assert.deepEqual(disk.lines, ['a', 'c', 'lines of this log were lost1']);
});
