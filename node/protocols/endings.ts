/**
 * Releases the channels and consumers of ended connections, a limited number per turn. Releasing 20,470 channels at
 * once blocks the event loop for 270 ms. A small connection is released immediately if no other one is waiting.
 *
 * The consumers of all ended connections are stopped before anything is released, so that a requeued message is not
 * delivered to another ended connection. Knows no protocol and no broker.
 */
import { type Flushable, type TurnQueue, TurnStage } from '../../proto/base/turn-queue.ts';

/** Channels and consumers stopped or released per turn, of all connections together: some 4 ms. */
export const ENDED_PER_TURN_MAX = 64;
/** ...of one connection while others wait as well. */
const SHARE_MAX = 16;

/** A connection that has ended: nothing comes in from it any more. */
export interface Ending {
  /** Channels and consumers it has. */
  readonly remaining: number;
  /** Has about `countMax` of them take no more. @returns how many; 0 when all are stopped */
  stopSome(countMax: number): number;
  /** Gives back what about `countMax` of them hold. @returns how many; 0 when nothing remains */
  releaseSome(countMax: number): number;
}

interface Waiting {
  readonly ending: Ending;
  readonly onReleased: () => void;
}

export class Endings implements Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private readonly turn: TurnQueue;
  private readonly stopping: Waiting[] = [];
  private readonly releasing: Waiting[] = [];
  private left = ENDED_PER_TURN_MAX;

  constructor(turn: TurnQueue) {
    this.turn = turn;
  }

  /** Connections of which something remains. */
  get count(): number {
    return this.stopping.length + this.releasing.length;
  }

  /** @param onReleased nothing remains; may be called before `begin` returns */
  begin(ending: Ending, onReleased: () => void): void {
    const { remaining } = ending;
    if (remaining > 0) this.turn.markDirty(this);
    if (remaining > 0 && (this.count > 0 || remaining > this.left)) {
      this.stopping.push({ ending, onReleased });
      return;
    }
    this.left -= remaining;
    while (ending.releaseSome(ENDED_PER_TURN_MAX) > 0) {
      // there is little of it
    }
    onReleased();
  }

  flush(): void {
    this.left = ENDED_PER_TURN_MAX;
    this.stopSome();
    while (this.stopping.length === 0 && this.releasing.length > 0 && this.left > 0) this.releaseShare();
    if (this.left < ENDED_PER_TURN_MAX) this.turn.markDirty(this); // for the rest, or for a new share
  }

  private stopSome(): void {
    for (let first = this.stopping[0]; first !== undefined && this.left > 0; first = this.stopping[0]) {
      const count = first.ending.stopSome(this.left);
      this.left -= count;
      if (count > 0) continue;
      this.stopping.shift();
      this.releasing.push(first);
    }
  }

  private releaseShare(): void {
    const first = this.releasing.shift()!;
    const count = first.ending.releaseSome(Math.min(SHARE_MAX, this.left));
    this.left -= count;
    if (count > 0) this.releasing.push(first);
    else first.onReleased();
  }
}
