/**
 * Limits the sessions that a node opens in the metadata at the same time.
 *
 * The metadata log serves its commands in order. If a whole fleet were let in, each device would wait there until it gives
 * up, and its record would still be written and closed. Here, a device that has left costs nothing.
 */
import type { Clock } from '../../../../proto/base/clock.ts';
import { NotSent, RequestSlots } from '../../../access/request-slots.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import type { SessionClient } from '../interfaces/sessions.ts';
import { waitAtMost } from './context.ts';

/** Enough to fill the commits of the metadata log, which applies this many within about a second. */
export const OPENING_MAX = 128;
/** A slower session stops counting. It may wait for a node or a queue that the others do not need. */
export const COUNTED_MS_MAX = 2000;
const WAIT_MS_MAX = 60_000;

export class Admission {
  private readonly slots: RequestSlots;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.slots = new RequestSlots(clock, { count: OPENING_MAX, waitMsMax: WAIT_MS_MAX });
  }

  /** Calls `open` when it is the client's turn. @throws Refusal unavailable if that turn does not come */
  async admit<T>(client: Pick<SessionClient, 'hasLeft'>, open: () => Promise<T>): Promise<T> {
    try {
      await this.slots.take({ hasLeft: () => client.hasLeft });
    } catch (error) {
      throw error instanceof NotSent
        ? new Refusal('unavailable', `the session was not opened: ${error.message}`)
        : error;
    }
    const opened = open();
    void waitAtMost(COUNTED_MS_MAX, Promise.allSettled([opened])).then(() => this.slots.release());
    return opened;
  }
}
