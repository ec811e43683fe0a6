// Preload it into a node to record its long steps: the processor time of the main thread between two timers. Each one is
// appended as "END_MS STEP_MS" to a file in the folder that STEPS names. It begins with the first connection of the node.
import { subscribe } from 'node:diagnostics_channel';
import { appendFileSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

const tickMs = 5;
const recordedMsMin = 10;
const statistics = openSync('/proc/thread-self/schedstat');
const bytes = Buffer.alloc(64);
let lastMs = null;

function processorMs() {
  return Number.parseInt(bytes.toString('latin1', 0, readSync(statistics, bytes, 0, bytes.length, 0)), 10) / 1e6;
}

function look() {
  const stepMs = processorMs() - lastMs;
  lastMs += stepMs;
  if (stepMs >= recordedMsMin) appendFileSync(join(process.env.STEPS, `${process.pid}`), `${Date.now()} ${stepMs}\n`);
}

subscribe('net.server.socket', () => {
  if (lastMs !== null || !isMainThread) return;
  lastMs = processorMs();
  setInterval(look, tickMs).unref();
});
