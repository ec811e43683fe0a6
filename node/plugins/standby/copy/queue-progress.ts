/** What a standby still lacks of one queue, since its present tap began. Pure. */
import type { Cursor, Place, ScanRequest, TapNews } from '../../../../proto/standby/blocks.ts';

/** Lacking messages that are at most this far apart are fetched by one scan. */
const NEAR_POSITIONS = 4096;

/** A comparison also finds the messages that have left the queue unreported. */
type Gap = { readonly from: number; readonly until: number; readonly isCompared: boolean };

export class QueueProgress {
  readonly queue: number;
  readonly tap: number;
  readonly epoch: number;
  /** The gap that the first site is reading. */
  scan: Gap | null = null;
  /** True while the copy has nothing to compare, because it has had no message of this queue before the tap. */
  isBlank: boolean;
  /** The position after the last message that the tap has sent. */
  addedEnd = 0;
  private gaps: Gap[] = [];

  constructor({ queue, tap, epoch }: TapNews, isBlank: boolean) {
    this.queue = queue;
    this.tap = tap;
    this.epoch = epoch;
    this.isBlank = isBlank;
  }

  get isComplete(): boolean {
    return this.scan === null && this.gaps.length === 0;
  }

  onGap(from: number, until: number): void {
    const last = this.gaps.pop();
    if (from === 0) this.gaps = [];
    const start = Math.min(from, last?.from ?? from);
    this.gaps.push({ from: start, until, isCompared: from === 0 || last?.isCompared === true });
  }

  /** Notes a message that is live again, because its removal was lost with a former leader. */
  onLacking(position: number): void {
    const [first] = this.gaps;
    if (first !== undefined && first.from <= position && position <= first.until + NEAR_POSITIONS) {
      this.gaps[0] = { ...first, until: Math.max(first.until, position + 1) };
    } else this.gaps.unshift({ from: position, until: position + 1, isCompared: false });
  }

  /** Returns the next scan, unless one is running. */
  nextRequest(cursor: Cursor): ScanRequest | null {
    if (this.scan !== null) return null;
    this.scan = this.gaps.shift() ?? null;
    if (this.scan === null) return null;
    const { from, until, isCompared } = this.scan;
    return { queue: this.queue, tap: this.tap, from, until, cursor: isCompared ? cursor : null };
  }

  /** Returns the cursor after a part of the scan. It never passes a gap. */
  afterSlice(cursor: Cursor, [lane, position]: Place): Cursor {
    const reached = Math.max(cursor.lanes[lane] ?? 0, this.beforeGaps(position));
    return { ...cursor, lanes: { ...cursor.lanes, [lane]: reached } };
  }

  /** Ends the scan, and returns the cursor, which includes the messages that the tap has sent meanwhile. */
  afterScan(cursor: Cursor): Cursor {
    const reached = this.beforeGaps(Math.max(this.scan!.until, this.addedEnd));
    this.scan = null;
    this.isBlank = false;
    return { epoch: this.epoch, end: cursor.epoch === this.epoch ? Math.max(cursor.end, reached) : reached, lanes: {} };
  }

  private beforeGaps(position: number): number {
    return this.gaps.reduce((min, { from }) => Math.min(min, from), position);
  }
}
