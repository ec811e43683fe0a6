/**
 * One node's part in the rounds of the first site. It taps the queues that the node leads, and hands out their changes
 * and scans as the bytes of blocks.
 *
 * No question can be repeated. After a lost answer, `Rounds` begins a new feed, whose queues the standby compares again.
 */
import { encodeMessages } from '../../../../proto/backup/contents.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import {
  type Block,
  encodeBlock,
  NO_BODY,
  type RoundHead,
  type ScanRequest,
  type TapNews,
} from '../../../../proto/standby/blocks.ts';
import type { Broker } from '../../../broker/broker.ts';
import { REMOVAL_BYTES, Tap, type TapChanges, type TapOwner } from '../../../broker/queue/contents/tap.ts';
import type { LocalQueue } from '../../../broker/queue/local-queue.ts';
import { ledQueueOf } from '../../../broker/stored/internal-queues.ts';
import type { IsCopied } from '../copied.ts';
import { Scanner, type ScannerParts } from './scanner.ts';

/** The number of a tap is that of its feed times this, plus a count. */
export const TAPS_PER_FEED = 2 ** 32;
/** The epoch of a queue's first leader. */
export const FIRST_EPOCH = 1;

/** Sizes of an answer and of a block. The last message may exceed that of a block. */
const PIECE_BYTES = 2 * 1024 * 1024;
const BLOCK_BYTES = 512 * 1024;
const ROWS_PER_BLOCK = 4096;

export interface FeedParts extends ScannerParts {
  readonly broker: Broker;
  /** The memory for the changes of all queues. */
  readonly keptBytesMax: number;
}

export interface Piece {
  readonly attachment: Buffer;
  /** True if the cut has further bytes, or a block is unfinished. */
  readonly hasMore: boolean;
  readonly isScanning: boolean;
}

class QueueTap extends Tap {
  readonly led: LocalQueue;
  readonly number: number;
  isAnnounced = false;

  constructor(owner: TapOwner, led: LocalQueue, number: number) {
    super(owner, led.inspector);
    this.led = led;
    this.number = number;
  }
}

type Taken = TapChanges & { readonly tap: QueueTap };

export class Feed implements TapOwner {
  isMarked = false;
  readonly freeBytes: TapOwner['freeBytes'];
  changed: QueueTap[] = [];
  private readonly broker: Broker;
  private readonly isCopied: IsCopied;
  private readonly scanner: Scanner;
  private readonly taps = new Map<number, QueueTap>();
  private lastTap: number;
  /** The changes of the last cut, and their blocks, until all are encoded. */
  private taken: readonly Taken[] = [];
  private blocks: Iterator<Block<RoundHead>, undefined> | null = null;
  /** The rest of the block that is being handed out. */
  private unsent: Buffer[] = [];

  constructor(parts: FeedParts, number: number, isCopied: IsCopied) {
    const { broker, keptBytesMax } = parts;
    this.broker = broker;
    this.isCopied = isCopied;
    this.scanner = new Scanner(parts);
    this.lastTap = number * TAPS_PER_FEED;
    this.freeBytes = { additions: keptBytesMax * (3 / 4), removals: keptBytesMax / 8 }; // the rest is for scans
    for (const { queue } of broker.topology.queuesById.values()) {
      const led = ledQueueOf(queue);
      if (led !== null && !led.isDeleted) this.attach(led, false);
    }
    broker.internalQueues.everyQueueListener = (queue) =>
      this.attach(queue, queue.definition.epoch === FIRST_EPOCH && !this.taps.has(queue.id));
  }

  stop(): void {
    this.broker.internalQueues.everyQueueListener = null;
    this.scanner.stop();
    for (const { led } of this.taps.values()) led.inspector.setTap(null);
  }

  private attach(queue: LocalQueue, isNew: boolean): void {
    if (!this.isCopied(queue.definition)) return;
    const tap = new QueueTap(this, queue, ++this.lastTap);
    if (!isNew || queue.inspector.persistent.count > 0) tap.forget();
    queue.inspector.setTap(tap);
    this.taps.set(queue.id, tap);
  }

  /** Returns the size of the messages in the tapped queues. */
  mark(): number {
    this.isMarked = true;
    for (const tap of this.changed) tap.mark();
    const { queuesById } = this.broker.topology;
    let bytes = 0;
    for (const { led } of this.taps.values()) {
      if (!led.isDeleted) bytes += led.inspector.persistent.bytes;
      else if (queuesById.get(led.id)?.queue.definition.epoch !== led.inspector.epoch) this.taps.delete(led.id);
    }
    return bytes;
  }

  cut(): void {
    const { changed } = this;
    this.changed = [];
    this.isMarked = false;
    this.taken = changed.map((tap) => ({ tap, ...tap.cut() }));
    this.blocks = this.blocksOf(this.taken);
  }

  scan(requests: readonly ScanRequest[]): void {
    for (const request of requests) {
      const tap = this.taps.get(request.queue);
      if (tap?.number === request.tap) this.scanner.add(tap.led, request);
    }
  }

  /** Returns the next bytes of the cut. @param withScans adds the blocks of scans if there is room */
  take(withScans: boolean): Piece {
    const parts: Buffer[] = [];
    for (let left = PIECE_BYTES; left > 0 && this.refill(withScans);) {
      const part = this.unsent.shift()!;
      if (part.length > left) this.unsent.unshift(part.subarray(left));
      parts.push(part.subarray(0, left));
      left -= part.length;
    }
    return { attachment: Buffer.concat(parts), hasMore: this.refill(false), isScanning: this.scanner.isBusy };
  }

  /** Copies the kept messages out of the buffers in which they arrived. Call it while rounds are slow. */
  compact(): void {
    for (const { added } of [...this.changed, ...this.taken]) for (const { message } of added.values()) message?.own();
  }

  private refill(withScans: boolean): boolean {
    if (this.unsent.length > 0) return true;
    const block = this.blocks?.next().value ?? (withScans ? this.scanner.take() : null);
    if (block !== null) this.unsent = encodeBlock(block);
    return block !== null;
  }

  private *blocksOf(taken: readonly Taken[]): Generator<Block<RoundHead>, undefined> {
    const news = taken.filter(({ tap, gap }) => gap !== null || !tap.isAnnounced);
    for (let at = 0; at < news.length; at += ROWS_PER_BLOCK) {
      yield { head: { type: 'taps', taps: news.slice(at, at + ROWS_PER_BLOCK).map(announce) }, body: NO_BODY };
    }
    let queues: [number, number, number, readonly number[]][] = [];
    let items: QueuedMessage[] = [];
    let bytes = 0;
    const finish = (): Block<RoundHead> => {
      const block = { head: { type: 'changes', queues } as const, body: encodeMessages(items) };
      for (const item of items) {
        this.freeBytes.additions += item.message!.memoryBytes;
        item.message = null;
      }
      [queues, items, bytes] = [[], [], 0];
      return block;
    };
    for (const { tap, added, removed } of taken) {
      for (let [a, r] = [0, 0]; a < added.length || r < removed.length;) {
        const [first, some] = [a, removed.slice(r, r + 3 * ROWS_PER_BLOCK)];
        for (; a < added.length && bytes < BLOCK_BYTES; a++) {
          items.push(added[a]!);
          bytes += added[a]!.message!.memoryBytes;
        }
        queues.push([tap.led.id, tap.number, a - first, some]);
        r += some.length;
        bytes += (some.length / 3) * REMOVAL_BYTES;
        this.freeBytes.removals += (some.length / 3) * REMOVAL_BYTES;
        if (bytes >= BLOCK_BYTES) yield finish();
      }
    }
    if (queues.length > 0) yield finish();
    this.taken = [];
  }
}

function announce({ tap, gap }: Taken): TapNews {
  tap.isAnnounced = true;
  return { queue: tap.led.id, tap: tap.number, epoch: tap.led.inspector.epoch, gap };
}
