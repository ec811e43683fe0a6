/**
 * Reads the counters of this node's live objects into samples, whose columns are those of `layouts.ts`.
 *
 * The counters are plain fields that the data plane increments, so sampling adds no work per message. A queue is
 * counted on the node that leads it. An exchange is counted on the nodes of its publishers.
 */
import type { ExchangeCounters } from '../../broker/exchange/exchange.ts';
import type { ChannelCounters, ConnectionCounters } from '../../broker/front-end/front-end.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';

/** One number per column. */
export type Row = Float64Array;

export function readQueue(queue: LiveQueue, row: Row): void {
  const { counters } = queue;
  row[0] = counters.publish;
  row[1] = counters.deliver;
  row[2] = counters.deliverNoAck;
  row[3] = counters.get;
  row[4] = counters.getNoAck;
  row[5] = counters.getEmpty;
  row[6] = counters.redeliver;
  row[7] = counters.ack;
  row[8] = counters.diskReads;
  row[9] = counters.diskWrites;
  row[10] = queue.readyCount;
  row[11] = queue.unsettledCount;
  row[12] = queue.delayedCount ?? 0;
}

export function readExchange(counters: ExchangeCounters, row: Row): void {
  row[0] = counters.publishIn;
  row[1] = counters.publishOut;
}

export function readConnection(counters: ConnectionCounters, row: Row): void {
  row[0] = counters.receivedBytes;
  row[1] = counters.sentBytes;
  row[2] = counters.receivedFrames;
  row[3] = counters.sentFrames;
}

export function readChannel(counters: ChannelCounters, row: Row): void {
  row[0] = counters.publish;
  row[1] = counters.confirm;
  row[2] = counters.returned;
  row[3] = counters.dropped;
  row[4] = counters.deliver;
  row[5] = counters.deliverNoAck;
  row[6] = counters.get;
  row[7] = counters.getNoAck;
  row[8] = counters.getEmpty;
  row[9] = counters.redeliver;
  row[10] = counters.ack;
}
