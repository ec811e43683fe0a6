/**
 * Limits the memory and time of all stream readers on a node. Each reader fetches a window of data in advance. The window
 * is small, and grows only while the node has room. A reader borrows the memory for a larger chunk (loans.ts).
 */

import type { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import { Loans, type LoansHost } from '../base/loans.ts';
import { Share } from '../base/shares.ts';
import type { QueueContext } from '../queue/context.ts';
import { ConsumerTurns } from './consumer-turns.ts';
import type { Fetched } from './questions.ts';

export const WINDOW_BYTES_MIN = 32 * 1024;
const WINDOW_BYTES_MAX = 4 * 1024 * 1024;

export class ReadBudget {
  readonly chunks: Loans<Fetched>;
  /** Unpacked sub-entries. They have their own room, because a reader keeps its chunk while it waits for one. */
  readonly subEntries: Loans<Buffer>;
  readonly turns: ConsumerTurns;
  /** All windows, without their minimum. */
  private readonly windows: Share;

  constructor(host: LoansHost, transit: Share, turn: TurnQueue) {
    this.windows = new Share(transit);
    this.turns = new ConsumerTurns(turn);
    this.chunks = new Loans(host);
    this.subEntries = new Loans(host);
  }

  /** Returns the new size of a window. It grows by at most a quarter of the room, so some remains for later readers. */
  resize(bytes: number, wanted: number): number {
    const next = Math.min(Math.max(wanted, WINDOW_BYTES_MIN), WINDOW_BYTES_MAX);
    if (next > bytes && 4 * (next - bytes) > this.windows.roomBytes) return bytes;
    this.windows.add(next - bytes);
    return next;
  }
}

export type StreamContext = QueueContext & { readonly streamReads: ReadBudget };
