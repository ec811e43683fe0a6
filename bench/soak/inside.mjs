// Loaded into the nodes of a soak test (`--import`). SOAK has `{ folder, pid, clockEdgesMs }` as JSON.
//
// - It sets the monotonic clock to two minutes before the node's edge, if there is one.
// - It writes to `folder` how much memory V8 reports as used by objects and buffers, at the lowest moment between two
//   collections. It starts these itself, because the garbage of a minute would hide a leak. Other processes can only see
//   the total, which includes memory that malloc and V8 keep for later.
// - It writes the exit code there, and ends the node if the process `pid` of the test is gone.
import { existsSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PerformanceEntry } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';

const lookMs = 250;
const looksPerWrite = 60;
const beforeEdgeMs = 120_000;

const { folder, pid, clockEdgesMs } = JSON.parse(process.env.SOAK);
/** Undefined in the script that starts the nodes. */
const [, name, number] = / --node-name (warren(\d))@/.exec(process.argv.join(' ')) ?? [];
let lowest = Number.POSITIVE_INFINITY;
let looks = 0;
let collect = null;

function setClock(offsetMs) {
  const now = performance.now.bind(performance);
  performance.now = () => now() + offsetMs;
  // The node compares the times of garbage collections with that clock.
  const { get } = Object.getOwnPropertyDescriptor(PerformanceEntry.prototype, 'startTime');
  Object.defineProperty(PerformanceEntry.prototype, 'startTime', {
    get() {
      return get.call(this) + offsetMs;
    },
  });
}

function look() {
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  lowest = Math.min(lowest, heapUsed + arrayBuffers);
  if (++looks % looksPerWrite !== 0) return;
  if (existsSync('/proc/self') && !existsSync(`/proc/${pid}`)) process.exit(1);
  write('in-use', lowest);
  lowest = Number.POSITIVE_INFINITY;
  collect ??= collector();
  collect();
}

/** V8 exposes `gc` only in contexts that are created while the flag is set. */
function collector() {
  setFlagsFromString('--expose-gc');
  const found = runInNewContext('gc');
  setFlagsFromString('--no-expose-gc');
  return found;
}

function write(kind, value) {
  const file = join(folder, `${name}.${kind}`);
  writeFileSync(`${file}.new`, String(value));
  renameSync(`${file}.new`, file); // atomic: a reader sees the old file or the new one
}

if (name !== undefined && isMainThread) {
  if (clockEdgesMs.length > 0) setClock(clockEdgesMs[number - 1] - beforeEdgeMs);
  setInterval(look, lookMs).unref();
  process.on('exit', (code) => write('exit', code));
}
