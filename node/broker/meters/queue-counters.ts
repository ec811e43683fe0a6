/** The counters of one queue. */
import type { Histogram } from '../../../proto/base/collections/histogram.ts';

/** Counters that the data plane increments. Management, warrenctl and metrics read them. */
export class QueueCounters {
  publish = 0;
  deliver = 0;
  deliverNoAck = 0;
  get = 0;
  getNoAck = 0;
  getEmpty = 0;
  redeliver = 0;
  ack = 0;
  /** Deliveries that have ended without an acknowledgement. */
  returned = 0;
  confirm = 0;
  expired = 0;
  deadLettered = 0;
  /** Dead letters that were dropped because of a missing exchange or queue, a cycle or a limit. */
  deadLettersLost = 0;
  /** Messages that a length limit has removed or refused. Like `expired`, this includes dead letters. */
  dropped = 0;
  /** See `DROPS`. */
  droppedAtLimit = 0;
  droppedRejected = 0;
  droppedExpired = 0;
  droppedHead = 0;
  droppedRefused = 0;
  droppedDuplicate = 0;
  droppedPurged = 0;
  droppedRemoved = 0;
  droppedUnused = 0;
  droppedDeleted = 0;
  /** Messages that the queue had when its leader started. */
  recovered = 0;
  diskReads = 0;
  diskWrites = 0;
  /** Time until the first delivery. Null unless metrics have asked for the percentiles of this queue. */
  waitMs: Histogram | null = null;
}
