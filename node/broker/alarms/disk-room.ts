/**
 * Shares the free space of a disk, so that its alarm stops only the large holders.
 *
 *   disk_free_limit   the alarm begins. Small queues go on
 *   7/8 of it         of a large vhost, only the nearly empty queues go on. Many small ones cannot take their room
 *   3/4 of it         only the small vhosts go on
 *   1/2 of it         everything is blocked
 *
 * A holder is small if it holds less than its room, which is half of the space above its line. Each node divides its own
 * disk, because it knows the sizes of its logs, and reports the result. Source: docs/internals/waits.md.
 */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { DiskRoom } from '../../../proto/peer/member-frames.ts';
import type { Queue } from '../queue/queue.ts';

/** Limits each shared quarter, so that an operator can block all publishers with a huge limit. */
const QUARTER_BYTES_MAX = 512 * 1024 * 1024;
/** A nearly empty queue holds less than this fraction of its vhost's room. */
const NEARLY_EMPTY_SHARE = 1 / 64;
/** The vhosts that a report names, and its queues. Large queues that do not fit share the room of their vhost. */
export const LISTED_MAX = 10_000;

export interface DiskSpace {
  /** Without the bytes that wait to be written. */
  readonly freeBytes: number;
  readonly limitBytes: number;
  readonly isLow: boolean;
  /** Asks for a new reading. */
  check(): void;
}

export type Holder = Pick<QueueDefinition, 'id' | 'vhost'> & { readonly bytes: number };

/** Returns null if everything is blocked. @param holders called only during an alarm */
export function shareDisk({ freeBytes, limitBytes, isLow }: DiskSpace, holders: () => Holder[]): DiskRoom | null {
  const quarter = Math.min(limitBytes / 4, QUARTER_BYTES_MAX);
  const roomAbove = (quarters: number): number => {
    const bytes = freeBytes - limitBytes + quarters * quarter;
    return Math.floor(Math.max(0, bytes / 2, bytes - quarter));
  };
  const [ofLarge, ofSmall] = [roomAbove(1), roomAbove(2)];
  if (!isLow) return { bytes: ofLarge, largeVhosts: [], largeQueues: [] };
  if (ofSmall === 0) return null;
  const vhosts = [...Map.groupBy(holders(), ({ vhost }) => vhost)]
    .map(([name, queues]) => ({ name, queues, bytes: queues.reduce((sum, { bytes }) => sum + bytes, 0) }))
    .filter(({ bytes }) => bytes >= ofSmall)
    .sort((a, b) => a.bytes - b.bytes);
  const largeBytes = Math.max(roomAbove(1 / 2), NEARLY_EMPTY_SHARE * ofLarge);
  const largeQueues: number[] = [];
  const largeVhosts = vhosts.slice(-LISTED_MAX).map(({ name, queues }) => {
    const large = queues.filter(({ bytes }) => ofLarge > 0 && bytes >= largeBytes).sort((a, b) => b.bytes - a.bytes);
    largeQueues.push(...large.slice(0, LISTED_MAX - largeQueues.length).map(({ id }) => id));
    return { name, bytes: ofLarge };
  });
  return { bytes: ofSmall, largeVhosts, largeQueues };
}

/** The room on the disk of one node, less what this node has sent there and the last report may lack. */
export class DiskAccount {
  private readonly read: () => DiskRoom | null;
  private readonly check: () => void;
  private room: DiskRoom | null = null;
  private largeQueues = new Set<number>();
  private chargedBytes = 0;
  /** The charged queues, until they have answered. */
  private readonly charged = new Set<Queue>();

  constructor(read: DiskAccount['read'], check = (): void => {}) {
    this.read = read;
    this.check = check;
  }

  /**
   * Returns the room for a queue, or null without a report.
   * @param isMove true if the message frees as much as it takes, so that even a large queue may take it
   */
  roomFor({ definition }: Queue, isMove: boolean): number | null {
    const room = this.latest();
    if (room === null) return null;
    if (!isMove && this.largeQueues.has(definition.id)) return 0;
    let { bytes, largeVhosts } = room;
    for (let i = 0; i < largeVhosts.length; i++)
      if (largeVhosts[i]!.name === definition.vhost) ({ bytes } = largeVhosts[i]!);
    return bytes - this.chargedBytes;
  }

  charge(queue: Queue, bytes: number): void {
    const room = this.latest();
    if (room === null) return;
    this.chargedBytes += bytes;
    if (queue.unansweredBytes !== undefined) this.charged.add(queue);
    if (this.chargedBytes > room.bytes / 4) this.check(); // messages that are never written cause no reading
  }

  private latest(): DiskRoom | null {
    const room = this.read();
    if (room === this.room) return room;
    this.room = room;
    this.largeQueues = new Set(room?.largeQueues);
    this.chargedBytes = 0;
    for (const queue of this.charged) {
      this.chargedBytes += queue.unansweredBytes!;
      if (queue.unansweredBytes === 0) this.charged.delete(queue);
    }
    return room;
  }
}
