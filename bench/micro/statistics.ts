/**
 * Measures one pass of the sampler over 10,000 queues that are never used, in use, or idle. Prints the processor time
 * of a pass, the duration of one slice, and the memory of the samples. A slice is the part of a pass that runs without
 * yielding to the event loop. Run the built file: `node dist/bench/micro/statistics.js`.
 */
import { performance } from 'node:perf_hooks';
import { Sampler } from '../../node/admin/statistics/sampler.ts';
import { FakeBroker, type FakeQueue } from '../../test/admin/statistics/fake-broker.ts';
import { answerHelp } from './usage.ts';

answerHelp('', 'Measures one pass of the sampler over 10,000 queues.');

const QUEUES = 10_000;
const PASSES = 100;
const INTERVAL_MS = 5000;

const broker = new FakeBroker();
const queues = Array.from({ length: QUEUES }, (_, i) => broker.addQueue('/', `queue ${i}`));
const sampler = new Sampler(broker, {
  intervalMs: INTERVAL_MS,
  viewedHistoryMs: 600_000,
  retention: [{ ageSeconds: 600, intervalSeconds: 5 }],
});
let nowMs = Date.now();

function measure(name: string, use: (queue: FakeQueue) => void): void {
  let usedMicroseconds = 0;
  const slices: number[] = [];
  for (let i = 0; i < PASSES; i++) {
    for (const queue of queues) use(queue);
    nowMs += INTERVAL_MS;
    const before = process.cpuUsage();
    let sliceAt = performance.now();
    const pass = sampler.pass(nowMs, false);
    for (let isDone = false; !isDone; ) {
      isDone = pass.next().done === true;
      slices.push(performance.now() - sliceAt);
      sliceAt = performance.now();
    }
    const { user, system } = process.cpuUsage(before);
    usedMicroseconds += user + system;
  }
  const perPass = (usedMicroseconds / PASSES / 1000).toFixed(2);
  const median = slices.sort((a, b) => a - b)[Math.floor(slices.length / 2)]!.toFixed(2);
  const mebibytes = (sampler.queues.bytes / 1024 / 1024).toFixed(1);
  console.log(`${name}: ${perPass} ms per pass, ${median} ms per slice, ${mebibytes} MiB`);
}

measure('never used', () => {});
measure('in use', ({ counters }) => {
  counters.publish += 3;
  counters.ack += 3;
});
measure('idle', () => {});
