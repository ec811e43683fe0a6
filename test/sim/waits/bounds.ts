/** What a life may use, and what must be gone at its end. The bounds follow from the ledger, not from the broker's counts. */
import { READ_BYTES } from '../support/sim-socket.ts';
import { FAULT_MS_MAX, type Job, type JobQueue } from './job-ledger.ts';
import { WATERMARK_SHARE } from './sim-host.ts';
import { BASE_BYTES, KIB, MIB } from './sizes.ts';
import type { WaitWorld } from './wait-world.ts';

/** What the disk needs for a job beside its body, including its confirm and its settle. */
const OVERHEAD_BYTES = 500;
/** Reads or writes of a job, for each time that it enters or leaves a queue, and for each fault. */
const TRAFFIC_FACTOR = 3;
/** Disk space for each byte of the jobs that are not done. */
const SPACE_FACTOR = 4;
const SLACK_BYTES = MIB;
/** The jobs by which a circle of queues may exceed twice the sum of its limits, for its workers and letters in flight. */
const SLACK_COUNT = 20;

const sumOf = <T>(items: Iterable<T>, of: (item: T) => number): number =>
  [...items].reduce((sum, item) => sum + of(item), 0);
const sizeOf = ({ bytes }: Job): number => bytes + OVERHEAD_BYTES;
const owedOf = ({ jobs }: JobQueue): Job[] => [...jobs].filter(({ isConfirmed }) => isConfirmed);
/** To read one body that is stored in parts, a replica also reads the following ones. */
const readFactorOf = ({ bytes }: Job): number => (bytes > 64 * KIB ? 3 : 1);
const text = (bytes: number): string => `${Math.round(bytes / KIB)} KiB`;

/** The size of the dead letters without a target that a node may keep: as many as a length limit and its disk allow. */
function abandonedBytesMax({ queues, sizes }: WaitWorld): number {
  const largestOf = ({ abandoned, policy }: JobQueue): Job[] =>
    [...abandoned].sort((a, b) => b.bytes - a.bytes).slice(0, Number(policy['max-length'] ?? Infinity));
  return Math.min(sumOf(queues.flatMap(largestOf), sizeOf), sizes.diskBytes);
}

export function checkBounds(world: WaitWorld): void {
  const { jobs, queues, sizes, ledger } = world;
  const faultsOf = ({ sentAtMs, doneAtMs }: Job): number =>
    ledger.faultsAtMs.filter((atMs) => atMs > sentAtMs - FAULT_MS_MAX && atMs < doneAtMs).length;
  const passesOf = (job: Job): number => 1 + job.deliveryCount + job.deathCount + faultsOf(job);
  const trafficBytes = sumOf(jobs.jobs.flat(), (job) => sizeOf(job) * passesOf(job));
  const readBytes = sumOf(jobs.jobs.flat(), (job) => sizeOf(job) * passesOf(job) * readFactorOf(job));
  // A worker may hold the repetition of a job that is done.
  const live = queues.flatMap((queue) => [
    ...queue.jobs,
    ...queue.workers.flatMap(({ held }) => held.map(({ job }) => job)),
  ]);
  const liveBytes = sumOf(new Set(live), sizeOf);
  for (const { part, drive, peakBytes } of world.servingHosts) {
    for (const [what, bytes, bytesMax] of [
      ['memory', BASE_BYTES + peakBytes, sizes.memoryBytes / WATERMARK_SHARE],
      ['reads', drive.readBytes, TRAFFIC_FACTOR * readBytes + SLACK_BYTES],
      ['writes', drive.writtenBytes, TRAFFIC_FACTOR * trafficBytes + SLACK_BYTES],
      ['disk space', drive.usedBytes, SPACE_FACTOR * liveBytes + abandonedBytesMax(world) + SLACK_BYTES],
    ] as const) {
      const finding = `growth: ${part.process.machine.name} has used ${text(bytes)} of ${what}, instead of at most ${text(bytesMax)}`;
      if (bytes > bytesMax) jobs.standstills.getOrInsert(what, finding);
    }
  }
}

/** Checks the queues that have a length limit, together with those that exchange dead letters with them. */
export function checkLengths({ jobs, queues }: WaitWorld): void {
  for (const queue of queues.filter(({ policy }) => 'max-length' in policy)) {
    const family = new Set([queue]);
    for (const { targets } of family) for (const target of targets) family.add(target);
    const isFed = queues.some((other) => !family.has(other) && other.targets.includes(queue));
    const countMax = 2 * sumOf(family, ({ policy }) => Number(policy['max-length'] ?? Infinity)) + SLACK_COUNT;
    const count = sumOf(family, (member) => owedOf(member).filter((job) => !isFed || job.deathCount === 0).length);
    if (count > countMax)
      jobs.report('growth', queue, `and its targets have ${count} jobs, instead of at most ${countMax}`);
  }
}

/** Describes what keeps a life from being drained. */
export function leftOver(world: WaitWorld): readonly string[] {
  const owed = world.queues.filter((queue) => owedOf(queue).length > 0);
  if (owed.length > 0) return owed.map((queue) => `${owedOf(queue).length} jobs of ${queue.name} are stuck or lost`);
  const requests = [...world.jobs.requests].map(({ what, queue }) => `a ${what} for ${queue.name} has no answer`);
  if (requests.length > 0) return [...new Set(requests)];
  const abandonedBytes = abandonedBytesMax(world);
  const cachedBytes = Math.min(abandonedBytes, world.sizes.windowsBytesMax);
  return world.servingHosts.flatMap((host) => {
    const { part, drive } = host;
    const { reason } = part.broker!.alarms;
    host.collect();
    const keptBytesMax = 2 * SLACK_BYTES + READ_BYTES * host.sockets.filter(({ isDestroyed }) => !isDestroyed).length;
    return [
      ...(reason === null ? [] : [`is ${reason}`]),
      ...(host.keptBytes > keptBytesMax + cachedBytes ? [`keeps ${text(host.keptBytes)} in memory`] : []),
      ...(drive.usedBytes > SLACK_BYTES + abandonedBytes ? [`keeps ${text(drive.usedBytes)} on disk`] : []),
    ].map((what) => `${part.process.machine.name} ${what}`);
  });
}
