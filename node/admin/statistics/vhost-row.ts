/**
 * Defines the columns in a sample of a vhost or of the node. Each is the sum of a column of its queues, connections or
 * channels.
 */
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import { columnOf, layouts } from './layouts.ts';
import type { Row } from './live-objects.ts';

const ready = columnOf('vhosts', 'messages_ready');

export const vhostColumns = {
  /** The first column of each group: channel counters, connection counters, and disk reads and writes. */
  channelCounters: 0,
  connectionCounters: columnOf('vhosts', 'recv_oct'),
  diskCounters: columnOf('vhosts', 'disk_reads'),
  ready,
  unacknowledged: ready + 1,
  delayed: ready + 2,
  inStreams: columnOf('vhosts', 'messages_in_streams'),
  connections: columnOf('vhosts', 'connections'),
  channels: columnOf('vhosts', 'channels'),
  consumers: columnOf('vhosts', 'consumers'),
} as const;

/** Columns that are levels, such as queue lengths. Each pass computes them from zero. */
export const levelColumns = [
  vhostColumns.ready,
  vhostColumns.unacknowledged,
  vhostColumns.delayed,
  vhostColumns.inStreams,
  vhostColumns.connections,
  vhostColumns.channels,
  vhostColumns.consumers,
] as const;

const queueDisk = columnOf('queues', 'disk_reads');
const queueReady = columnOf('queues', 'messages_ready');

export function newVhostRow(): Row {
  return new Float64Array(layouts.vhosts.columns.length);
}

/** Adds `change` to the columns from `first` on. */
export function addChange(row: Row, first: number, change: Row): void {
  for (let i = 0; i < change.length; i++) row[first + i]! += change[i]!;
}

export function addDiskChange(row: Row, queueChange: Row): void {
  row[vhostColumns.diskCounters]! += queueChange[queueDisk]!;
  row[vhostColumns.diskCounters + 1]! += queueChange[queueDisk + 1]!;
}

export function addQueueLevels(row: Row, queueRow: Row, queue: LiveQueue): void {
  row[vhostColumns.ready]! += queueRow[queueReady]!;
  row[vhostColumns.unacknowledged]! += queueRow[queueReady + 1]!;
  row[vhostColumns.delayed]! += queueRow[queueReady + 2]!;
  if (queue.definition.type === 'stream') row[vhostColumns.inStreams]! += queueRow[queueReady]!;
  row[vhostColumns.consumers]! += queue.consumerCount;
}
