// Measures a load that runs in this process, with the same warm-up and the same names of figures as amqpbench.
import { setTimeout as sleep } from 'node:timers/promises';
import { processorSeconds } from '../soak/sampler.mjs';
import { warmupSecondsOf } from './scenarios.mjs';

/** @param countDelivered returns the number of messages that the consumer has received so far */
export async function sampleLoad(pids, seconds, countDelivered) {
  const sample = () => [performance.now(), countDelivered(), pids.reduce((sum, pid) => sum + processorSeconds(pid), 0)];
  await sleep(warmupSecondsOf(seconds) * 1000);
  const before = sample();
  await sleep(seconds * 1000);
  const [elapsedMs, count, cpuSeconds] = sample().map((value, index) => value - before[index]);
  if (Number.isNaN(cpuSeconds)) throw new Error(`one of the processes ${pids.join(', ')} has ended`);
  if (count === 0) throw new Error(`no message was delivered in ${seconds} s`);
  return { consumed_per_s: (count * 1000) / elapsedMs, broker_cpu_us_per_msg: (cpuSeconds * 1e6) / count };
}
