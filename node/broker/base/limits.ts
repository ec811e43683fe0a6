/**
 * The table of the limits at which messages or clients wait. The broker gets it from its owner, so the simulator can
 * shrink each limit until a few messages reach it (test/sim/waits/sizes.ts).
 *
 * A new limit of this kind belongs here. The size of a step, such as the work of one turn, stays in its own file.
 */

export interface Limits {
  /** The content of one queue's ready messages in memory, at head and tail together. */
  readonly windowBytesMax: number;
  /** The windows of all queues together. */
  readonly windowsBytesMax: number;
  /** Publishers are paused when this many bytes wait for the disk. */
  readonly unwrittenBytesMax: number;
  /** The account of the memory that cannot be read again (shares.ts). */
  readonly sharedBytesMax: number;
  /** What connections may hold (client-memory.ts). With 0, the room in the account decides. */
  readonly clientBytesMax: number;
  /** Input may exceed that by one message of this size. */
  readonly messageBytesMax: number;
  /** The publishes that wait for stalled queues. It is far below the memory alarm, which would block all publishers. */
  readonly keptBytesMax: number;
  /** The delayed messages of one queue. The table of returns must have room for this many rows (`RETURN_ROWS_MAX`). */
  readonly queueAsideMax: number;
  /** Every queue may have this many deliveries, delayed messages and groups, whatever the others do. They take far less than its window. */
  readonly ownAsideMax: number;
  /** The rests of one queue's groups. Each replica keeps their rows in memory, and a new one gets them at once. */
  readonly restsMax: number;
  /** The keys of one queue with deduplication. A larger table would take too long to grow. */
  readonly keysMax: number;
  /** The dead letters of one queue in flight, and per turn: about 20 ms of work. */
  readonly deadLettersMax: number;
  readonly deadLetterBytesMax: number;
}

export interface LimitSettings extends Pick<Limits, 'windowBytesMax' | 'unwrittenBytesMax'> {
  /** The memory in use that raises the alarm. */
  readonly alarmBytes: number;
  /** The limit of V8's heap, and the size of the heap that raises the alarm. */
  readonly heapBytes: number;
  readonly heapAlarmBytes: number;
  /** `warren.unfinished_content_bytes` and `max_message_size`. */
  readonly clientBytes?: number;
  readonly messageBytesMax?: number;
}

const MIB = 2 ** 20;
/** Heap memory of a delivery, a delayed message or a group, without contents and positions. */
export const ENTRY_BYTES = 400;
/** The memory of a group's rest, in the queue and in its log. */
export const REST_BYTES = 100;
/** The memory that a working node needs without delayed messages and groups. */
export const BASE_BYTES = 128 * MIB;

/** The lower bounds apply if the memory limit is tiny, as when an operator sets it to 0 to block publishers. */
export function limitsOf(settings: LimitSettings): Limits {
  const { windowBytesMax, unwrittenBytesMax, alarmBytes, heapBytes, heapAlarmBytes } = settings;
  const { clientBytes = 0, messageBytesMax = 128 * MIB } = settings;
  const memoryBytes = Math.min(alarmBytes, heapBytes);
  const spareBytes = Math.min(alarmBytes, heapAlarmBytes) - BASE_BYTES;
  return {
    windowBytesMax,
    windowsBytesMax: Math.max(16 * MIB, 2 * windowBytesMax, alarmBytes * 0.15),
    unwrittenBytesMax,
    sharedBytesMax: Math.max(32 * MIB, Math.min(spareBytes * 0.72, 1200 * MIB)), // more would make collections long
    clientBytesMax: clientBytes && Math.max(clientBytes, messageBytesMax),
    messageBytesMax,
    keptBytesMax: Math.min(128 * MIB, memoryBytes / 8),
    queueAsideMax: 1_500_000,
    ownAsideMax: 100,
    restsMax: 1_500_000,
    keysMax: 2_000_000,
    deadLettersMax: 2048,
    deadLetterBytesMax: 8 * MIB,
  };
}
