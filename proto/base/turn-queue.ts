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
  private readonly schedule: (run: () => void) => void;
  private readonly dirty: Flushable[][] = [[], [], [], [], [], []];
  private spare: Flushable[] = [];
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
    const isMore = this.dirty.some((items) => items.length > 0);
    if (isMore) this.scheduleEnd();
  };

  private flushStage(stage: number): void {
    const items = this.dirty[stage]!;
    if (items.length === 0) return;
    this.dirty[stage] = this.spare; // items that a flush marks dirty in its own stage wait for the next turn
    if (items.length > DEFERRABLE_PER_TURN_MAX) moveSurplus(items, this.spare);
    for (let i = 0; i < items.length; i++) {
      const item = items[i]!;
      item.isDirty = false;
      const sinceMs = this.steps.nowMs();
      item.flush();
      if (this.steps.isLongest(sinceMs)) this.steps.part = item.workText ?? STAGE_NAMES[stage]!;
    }
    items.length = 0;
    this.spare = items;
  }
}

/** Keeps the order in both lists. */
function moveSurplus(items: Flushable[], later: Flushable[]): void {
  let keptCount = 0;
  let deferrableCount = 0;
  for (const item of items) {
    if (item.isDeferrable === true && ++deferrableCount > DEFERRABLE_PER_TURN_MAX) later.push(item);
    else items[keptCount++] = item;
  }
  items.length = keptCount;
}
