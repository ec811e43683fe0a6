/**
 * Reads the messages that taps have not recorded from the logs of their queues. It works beside the rounds, and leaves
 * most of the node's time to its clients.
 *
 * A scan needs no consistent view. The tap reports every removal since the gap was closed, and the standby completes no
 * round before the scan has ended.
 */
import { encodeMessages } from '../../../../proto/backup/contents.ts';
import {
  type Block,
  isBehind,
  LAST_PLACE,
  NO_BODY,
  type Place,
  type RoundHead,
  type ScanRequest,
} from '../../../../proto/standby/blocks.ts';
import { readLog } from '../../../admin/messages/leader-reads.ts';
import { delay, type Timers } from '../../../base/timers.ts';
import { SLICE_BYTES_MAX } from '../../../broker/queue/inspection/browser.ts';
import type { LocalQueue } from '../../../broker/queue/local-queue.ts';

/** Limits of the reads that run together, and of the blocks that wait for the link. */
const READS_MAX = 64;
const READ_BYTES_MAX = 2 * SLICE_BYTES_MAX;
const WAITING_BYTES_MAX = 4 * SLICE_BYTES_MAX;
const BLOCK_OVERHEAD_BYTES = 200;
const RETRY_MS = 20;

export interface ScannerParts {
  readonly timers: Timers;
  /** Runs reads, and then waits as long as the node's clients need. */
  paced(read: () => Promise<unknown>): Promise<void>;
}

interface Scan {
  readonly queue: LocalQueue;
  readonly request: ScanRequest;
  place: Place;
  /** A read finds only what is stored, and also messages whose removal is not. So a barrier comes first. */
  state: 'new' | 'storing' | 'reading';
}

export class Scanner {
  private readonly parts: ScannerParts;
  private readonly scans = new Set<Scan>();
  private readonly blocks: { readonly block: Block<RoundHead>; readonly bytes: number }[] = [];
  private waitingBytes = 0;
  private isRunning = false;

  constructor(parts: ScannerParts) {
    this.parts = parts;
  }

  get isBusy(): boolean {
    return this.scans.size + this.blocks.length > 0;
  }

  add(queue: LocalQueue, request: ScanRequest): void {
    this.scans.add({ queue, request, place: [0, 0], state: 'new' });
    if (!this.isRunning) void this.run();
  }

  take(): Block<RoundHead> | null {
    const first = this.blocks.shift();
    this.waitingBytes -= first?.bytes ?? 0;
    return first?.block ?? null;
  }

  stop(): void {
    this.scans.clear();
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    while (this.scans.size > 0) {
      const due = this.waitingBytes < WAITING_BYTES_MAX ? this.choose() : [];
      if (due.length === 0) await delay(this.parts.timers, RETRY_MS);
      else await this.parts.paced(() => Promise.all(due.map((scan) => this.read(scan))));
    }
    this.isRunning = false;
  }

  /** Returns the scans that read next, and prepares the others. */
  private choose(): Scan[] {
    const due: Scan[] = [];
    let bytes = 0;
    for (const scan of this.scans) {
      const { queue } = scan;
      if (queue.isDeleted) this.scans.delete(scan);
      else if (queue.inspector.persistent.count === 0) this.emit(scan, LAST_PLACE, [], NO_BODY);
      else if (scan.state === 'new' && !queue.isOpening && !queue.inspector.isPurging) {
        scan.state = 'storing';
        queue.barrier(
          { onQueueReply: (_queue, _token, { type }) => (scan.state = type === 'stored' ? 'reading' : 'new') },
          0,
        );
      } else if (scan.state === 'reading') {
        due.push(scan);
        bytes += Math.min(queue.inspector.persistent.bytes, SLICE_BYTES_MAX);
        if (due.length === READS_MAX || bytes >= READ_BYTES_MAX) break;
      }
    }
    return due;
  }

  private async read(scan: Scan): Promise<void> {
    const { queue, request, place } = scan;
    const { cursor, until } = request;
    const lanes = queue.inspector.lanes.map(({ lane }) => lane);
    const lane = Math.min(...lanes.filter((one) => one > place[0] || (one === place[0] && place[1] < until)));
    if (lane === Number.POSITIVE_INFINITY) return this.emit(scan, LAST_PLACE, [], NO_BODY);
    const slice = await readLog(queue, lane, { from: Math.max(request.from, lane === place[0] ? place[1] : 0), until });
    if (slice === null || queue.isDeleted) return;
    // A takeover would make a letter without a route ready, and consumers would get all that they have ever rejected.
    const items = slice.items.filter((it) => it.isPersistent && !queue.inspector.leadsNowhere(it));
    const { known = [], lacking = [] } = Object.groupBy(items, (item) =>
      cursor !== null && isBehind(cursor, item) ? 'known' : 'lacking',
    );
    const live = known.flatMap(({ position, epoch }) => [position, epoch]);
    this.emit(scan, [lane, slice.next], live, lacking.length === 0 ? NO_BODY : encodeMessages(lacking));
  }

  private emit(scan: Scan, to: Place, live: readonly number[], body: Buffer): void {
    const { queue, tap } = scan.request;
    const bytes = BLOCK_OVERHEAD_BYTES + 8 * live.length + body.length;
    this.blocks.push({ block: { head: { type: 'scan', queue, tap, from: scan.place, to, live }, body }, bytes });
    this.waitingBytes += bytes;
    scan.place = to;
    if (to === LAST_PLACE) this.scans.delete(scan);
  }
}
