/** Answers the questions of `Rounds` on one node. A node has one feed at most, which ends if the questions stop. */
import type { ScanRequest } from '../../../../proto/standby/blocks.ts';
import { every, type TimerHandle } from '../../../base/timers.ts';
import { copiedQueues } from '../copied.ts';
import { Feed, type FeedParts, type Piece } from './feed.ts';

const TICK_MS = 2000;
/** A feed ends after a minute without a question. */
const SILENT_TICKS_MAX = 30;

export type FeedStep =
  /** Replaces the node's feed. */
  | { readonly step: 'open'; readonly number: number; readonly exclude: string | null }
  | { readonly step: 'mark' | 'cut' | 'end' }
  | { readonly step: 'take'; readonly withScans: boolean }
  | { readonly step: 'scan'; readonly requests: readonly ScanRequest[] };

export type FeedQuestion = FeedStep & { readonly feed: string };

/** The answer to `take` is a `Piece`, and that to `mark` has `bytes`. */
export type FeedAnswer = Partial<Piece & { readonly bytes: number }>;

export class Feeds {
  private readonly parts: FeedParts;
  private current: { readonly id: string; readonly feed: Feed; readonly timer: TimerHandle } | null = null;
  private ticksSinceQuestion = 0;
  private ticksSinceCut = 0;

  constructor(parts: FeedParts) {
    this.parts = parts;
  }

  /** Returns null if the feed has ended. */
  answer(question: FeedQuestion): FeedAnswer | null {
    if (question.step === 'open') {
      this.stop();
      const feed = new Feed(this.parts, question.number, copiedQueues(question.exclude));
      this.current = { id: question.feed, feed, timer: every(this.parts.timers, TICK_MS, () => this.tick(feed)) };
    }
    if (this.current?.id !== question.feed) return null;
    const { feed } = this.current;
    this.ticksSinceQuestion = 0;
    if (question.step === 'mark') return { bytes: feed.mark() };
    if (question.step === 'take') return feed.take(question.withScans);
    if (question.step === 'scan') feed.scan(question.requests);
    if (question.step === 'end') this.stop();
    if (question.step === 'cut') {
      this.ticksSinceCut = 0;
      feed.cut();
    }
    return {};
  }

  stop(): void {
    this.current?.timer.cancel();
    this.current?.feed.stop();
    this.current = null;
  }

  private tick(feed: Feed): void {
    if (++this.ticksSinceQuestion > SILENT_TICKS_MAX) this.stop();
    else if (++this.ticksSinceCut > 1) feed.compact();
  }
}
