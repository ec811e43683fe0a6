/**
 * Collects work and runs it once at the end of each turn of the event loop, instead of once per message.
 *
 * A turn ends in six stages, always in this order:
 *
 * 1. queues deliver ready messages
 * 2. stores and replication pass on their results
 * 3. confirms are written
 * 4. sockets are flushed
 * 5. the disk gets its next commit
 * 6. connections that exceeded their share of input continue to read
 *
 * So answers are sent before a busy connection gets its next share, and deliveries before a commit is put
 * together. A stage may mark items of a later stage dirty; they are flushed in the same turn. Items of the
 * same or an earlier stage wait for the next turn, so a turn always ends.
 *
 * In production `schedule` is `setImmediate`; in the simulator it adds to the simulated event list.
 */
import { RingQueue } from '../collections/ring-queue.ts';
import { StepWatch } from './step-watch.ts';

export const TurnStage = { queues: 0, stores: 1, confirms: 2, sockets: 3, disk: 4, input: 5 } as const;
export type TurnStage = (typeof TurnStage)[keyof typeof TurnStage];

/** The deferrable items that one stage flushes in a turn. */
export const DEFERRABLE_PER_TURN_MAX = 1000;

const STAGE_NAMES = ['work of a queue', 'work of a store', 'confirms', 'output', 'a commit', 'input of a client'];

export interface Flushable {
  readonly turnStage: TurnStage;
  /** Owned by TurnQueue: true from `markDirty` to the flush. Starts as false. */
  isDirty: boolean;
  /** True if the flush may be put off to a later turn when thousands of items are dirty at once. */
  readonly isDeferrable?: true;
  /** Describes `flush` in the log if it takes long. */
  readonly workText?: string;
  /** Must not throw: an exception here is a bug and ends the process. */
  flush(): void;
}

export class TurnQueue {
  readonly steps = new StepWatch(() => this.requestEnd());
  /** Called after each turn, for checks that a resting node does not need. */
  afterEnd = (): void => {};
  private readonly schedule: (run: () => void) => void;
  private readonly dirty = STAGE_NAMES.map(() => new RingQueue<Flushable>());
  private isScheduled = false;
  private isEnding = false;

  constructor(schedule: (run: () => void) => void) {
    this.schedule = schedule;
  }

  /**
   * Schedules `item` for the end of the turn. Cheap enough to call per message: it creates neither a closure
   * nor a promise.
   */
  markDirty(item: Flushable): void {
    if (item.isDirty) return;
    item.isDirty = true;
    this.dirty[item.turnStage]!.push(item);
    this.requestEnd();
  }

  private requestEnd(): void {
    if (!this.isScheduled && !this.isEnding) this.scheduleEnd();
  }

  private scheduleEnd(): void {
    this.isScheduled = true;
    this.steps.begin();
    this.schedule(this.endTurn);
  }

  private readonly endTurn = (): void => {
    this.isScheduled = false;
    this.isEnding = true;
    for (let stage = 0; stage < this.dirty.length; stage++) this.flushStage(stage);
    this.isEnding = false;
    this.steps.end();
    if (this.dirty.some(hasItems)) this.scheduleEnd();
    this.afterEnd();
  };

  private flushStage(stage: number): void {
    const items = this.dirty[stage]!;
    // Items that a flush marks dirty in its own stage wait for the next turn.
    let count = items.length > DEFERRABLE_PER_TURN_MAX ? putSurplusLast(items) : items.length;
    for (; count > 0; count--) {
      const item = items.shift()!;
      item.isDirty = false;
      const sinceMs = this.steps.nowMs();
      item.flush();
      if (this.steps.isLongest(sinceMs)) this.steps.part = item.workText ?? STAGE_NAMES[stage]!;
    }
  }
}

function hasItems(items: RingQueue<Flushable>): boolean {
  return items.length > 0;
}

/** Returns the number of items before the surplus. Both parts keep their order. */
function putSurplusLast(items: RingQueue<Flushable>): number {
  const surplus: Flushable[] = [];
  let deferrableCount = 0;
  for (let count = items.length; count > 0; count--) {
    const item = items.shift()!;
    if (item.isDeferrable === true && ++deferrableCount > DEFERRABLE_PER_TURN_MAX) surplus.push(item);
    else items.push(item);
  }
  for (const item of surplus) items.push(item);
  return items.length - surplus.length;
}
