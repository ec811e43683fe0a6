/**
 * Sends followers the missing messages that they request. It reads one range at a time, and `SyncPace` limits the rate.
 *
 * An answer omits messages that were settled or that the leader has lost. In both cases, the follower also receives a
 * settle through the log (rules 28 and 31).
 */
import { encodeFrame, ReplicationKind } from '../../proto/peer/replication-frames.ts';
import type { FollowerSession } from './follower-session.ts';
import type { LogReads } from './log-reads.ts';
import type { SyncPace } from './sync-pace.ts';

/** Maximum number of unanswered ranges that a follower may have requested. */
export const FETCH_RANGES_MAX = 1024;
/** Approximate maximum size of one answer. */
const BODIES_BYTES_MAX = 256 * 1024;

export class BodySender {
  private readonly reads: LogReads;
  private readonly pace: SyncPace;
  private readonly send: (session: FollowerSession, frame: Buffer) => boolean;
  private throttled: FollowerSession[] = [];
  private readsUnderWay = 0;

  /** @param send returns false if the session has ended */
  constructor(reads: LogReads, pace: SyncPace, send: (session: FollowerSession, frame: Buffer) => boolean) {
    this.reads = reads;
    this.pace = pace;
    this.send = send;
  }

  /** True while a transfer is throttled or a read is running. `advance` must still be called then. */
  get isOwing(): boolean {
    return this.throttled.length > 0 || this.readsUnderWay > 0;
  }

  /**
   * Continues the transfers that were throttled. Call this periodically.
   * @param isUsed whether clients have used the queue since the last call
   */
  advance(nowMs: number, isUsed: boolean): void {
    this.pace.advance(nowMs, isUsed);
    const sessions = this.throttled;
    this.throttled = [];
    for (const session of sessions) this.readNext(session);
  }

  /**
   * Adds ranges that a follower requests.
   * @param ranges pairs of first and last position
   * @returns false if there are too many
   */
  fetch(session: FollowerSession, ranges: readonly number[]): boolean {
    const { fetches } = session;
    if (fetches.length + ranges.length > 2 * FETCH_RANGES_MAX) return false;
    const isReading = fetches.length > 0;
    fetches.push(...ranges);
    if (!isReading) this.readNext(session);
    return true;
  }

  private readNext(session: FollowerSession): void {
    const { fetches } = session;
    if (fetches.length === 0) return;
    if (!this.pace.maySend) {
      this.throttled.push(session);
      return;
    }
    const reader = {
      onRead: (first: number, last: number, entries: Parameters<LogReads['onRead']>[2]): void => {
        this.readsUnderWay--;
        const { queueId, epoch, session: number } = session;
        const kind = ReplicationKind.bodies;
        const frame = encodeFrame({ kind, queueId, epoch, session: number, first, last, entries });
        this.pace.sent(frame.length);
        if (!this.send(session, frame)) return;
        session.fetched = last;
        if (last >= fetches[1]!) fetches.splice(0, 2);
        else fetches[0] = last + 1;
        this.readNext(session);
      },
    };
    this.readsUnderWay++;
    this.reads.add(reader, fetches[0]!, fetches[1]!, BODIES_BYTES_MAX, null);
  }
}
