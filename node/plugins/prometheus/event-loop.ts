/**
 * Measures the event loop. Busy time divided by turns is the mean time of a turn. Long turns are detected by the delay
 * of the node's periodic timer. That delay is how long input from a client would have waited at the same moment.
 */
import { performance } from 'node:perf_hooks';
import { Histogram } from '../../../proto/base/collections/histogram.ts';
import { bucketSamples, counter, histogram } from '../../base/metric.ts';
import { sharedTimer } from '../../base/repeaters.ts';
import type { Metric } from '../../plugin-api/metric.ts';

/** Timers have a resolution of 1 ms, so smaller buckets would show noise. */
const DELAY_BOUNDS_MS = [2, 5, 10, 25, 50, 100, 250, 500, 1000, 5000];

export class EventLoopProbe {
  private readonly delayMs = new Histogram(DELAY_BOUNDS_MS);
  readonly stop = sharedTimer.watchDelay((delayMs) => this.delayMs.observe(Math.round(delayMs)));

  metrics(): Metric[] {
    const { loopCount } = performance.nodeTiming.uvMetricsInfo;
    const busySeconds = performance.eventLoopUtilization().active / 1000;
    return [
      counter('warren_event_loop_turns_total', 'Turns of the event loop', loopCount),
      counter('warren_event_loop_busy_seconds_total', 'Time in which the event loop did not wait', busySeconds),
      histogram('warren_event_loop_delay_seconds', 'Delay of a periodic timer', bucketSamples(this.delayMs, 'ms')),
    ];
  }
}
