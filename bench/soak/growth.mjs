// Decides whether a sampled figure keeps growing. Pure.
//
// Memory in use rises during the warm-up, so the first third is ignored. Garbage and the backlog come and go, so only
// the lowest value of each cycle counts. The result is the median of the slopes between all pairs of cycles (Theil-Sen
// estimator). An outlier or a temporary step does not change it, but a leak does.
import { percentile } from './sampler.mjs';

export const warmUpShare = 1 / 3;
/** In megabytes. A leak of twice this size is found, and the noise of half an hour's figures stays below it. */
export const grownPerMinute = 0.5;
/** With fewer cycles there is no result. */
const cyclesMin = 4;

/**
 * @param samples `{ minute, value }` in order of time; NaN is ignored
 * @param cycleMinutes duration of one cycle of the work
 * @returns growth per minute after the warm-up; NaN if there are too few samples
 */
export function growthPerMinute(samples, cycleMinutes) {
  const known = samples.filter(({ value }) => !Number.isNaN(value));
  if (known.length === 0) return Number.NaN;
  const from = known.at(-1).minute * warmUpShare;
  const points = cyclesOf(
    known.filter(({ minute }) => minute >= from),
    cycleMinutes,
  );
  return points.length < cyclesMin ? Number.NaN : medianSlope(points);
}

/** Returns one point per cycle, counted back from the end. An incomplete first cycle is dropped. */
function cyclesOf(samples, cycleMinutes) {
  const cycles = new Map();
  const end = samples.at(-1).minute;
  const whole = Math.floor((end - samples[0].minute) / cycleMinutes + 0.01);
  for (const { minute, value } of samples) {
    const back = Math.floor((end - minute) / cycleMinutes + 1e-6);
    if (back >= whole) continue;
    const values = cycles.get(back) ?? [];
    values.push(value);
    cycles.set(back, values);
  }
  return [...cycles].map(([back, values]) => ({ minute: -back * cycleMinutes, value: Math.min(...values) }));
}

function medianSlope(points) {
  const slopes = [];
  for (const [index, one] of points.entries()) {
    for (const other of points.slice(index + 1)) {
      slopes.push((other.value - one.value) / (other.minute - one.minute));
    }
  }
  return percentile(slopes, 0.5);
}
