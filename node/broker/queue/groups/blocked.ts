/**
 * The messages that wait for a slot of their group. Each group has one line of them for each lane.
 *
 *   lane -> blocked (in SetAside) -> offered (in its lane again) -> delivered, or blocked again
 *
 * A free slot is offered to each line of the group. The message that its lane shows first gets the slot, so priorities
 * apply as usual. This class keeps the order; `Groups` decides about the slots.
 */
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { Cell, PositionList } from '../collections/position-list.ts';
import type { ReadyLane } from '../lanes/ready-lane.ts';
import type { ReadyLanes } from '../lanes/ready-lanes.ts';
import type { SetAside } from '../set-aside/set-aside.ts';

/** A group reads ahead within this many positions, because one read returns about that many messages. */
const AHEAD_POSITIONS_MAX = 128;

/** The two places of a message that waits for a slot. Reading `setAside` creates it. */
export interface BlockedOwner {
  readonly lanes: ReadyLanes;
  readonly setAside: SetAside;
}

export class Group {
  readonly hash: number;
  /** Slots in use. Claims, stored retries and a lowered concurrency can make this exceed the concurrency. */
  takenCount = 0;
  /** The message that has taken a slot last. */
  takerPosition = -1;
  blockedCount = 0;
  offeredCount = 0;
  /** Null until a message is blocked, like `key`. */
  lines: Line[] | null = null;
  key: string | null = null;
  /** True while the group is on the list of those with slots to offer. */
  isListed = false;

  constructor(hash: number) {
    this.hash = hash;
  }

  lineOf(lane: number): Line | null {
    if (this.lines !== null) for (const line of this.lines) if (line.lane === lane) return line;
    return null;
  }
}

export class Line extends PositionList {
  readonly group: Group;
  readonly lane: number;
  offeredCount = 0;

  constructor(group: Group, lane: number) {
    super();
    this.group = group;
    this.lane = lane;
  }
}

/** A message in the list of its lane. */
class Waiting extends Cell {
  readonly line: Line;
  /** Null while the message is offered. */
  inLine: Cell | null = null;

  constructor(item: QueuedMessage, line: Line) {
    super(item);
    this.line = line;
  }
}

export class Blocked {
  /** Blocked messages, without the offered ones. */
  count = 0;
  private readonly contents: BlockedOwner;
  private readonly byPosition = new Map<number, Waiting>();
  /** The blocked and offered messages of all groups. */
  private readonly byLane = new Map<number, PositionList>();
  /** The parts of `count`, by lane. */
  private counts: number[] = [];

  constructor(contents: BlockedOwner) {
    this.contents = contents;
  }

  countIn(lane: number): number {
    return this.counts[lane] ?? 0;
  }

  groupOf({ position }: QueuedMessage): Group | null {
    return this.byPosition.get(position)?.line.group ?? null;
  }

  /** Blocks a message that has just left its lane. */
  add(item: QueuedMessage, group: Group): void {
    const waiting = this.byPosition.get(item.position) ?? this.enter(item, group);
    this.tally(waiting, -1);
    waiting.inLine = waiting.line.insert(new Cell(item));
    this.tally(waiting, 1);
    item.dueAtMs = 0;
    this.contents.setAside.add(item);
    item.message?.own(); // it may outlast all the messages that were read with it
    if (waiting.inLine.previous === null) this.readAhead(waiting.line);
  }

  private enter(item: QueuedMessage, group: Group): Waiting {
    let line = group.lineOf(item.lane);
    if (line === null) {
      line = new Line(group, item.lane);
      group.lines = [...(group.lines ?? []), line];
    }
    if (!this.byLane.has(item.lane)) this.byLane.set(item.lane, new PositionList());
    const waiting = this.byLane.get(item.lane)!.insert(new Waiting(item, line));
    this.byPosition.set(item.position, waiting);
    this.tally(waiting, 1);
    return waiting;
  }

  private tally({ line, inLine }: Waiting, by: 1 | -1): void {
    if (inLine === null) {
      line.offeredCount += by;
      line.group.offeredCount += by;
    } else {
      line.group.blockedCount += by;
      this.count += by;
      this.counts[line.lane] = this.countIn(line.lane) + by;
    }
  }

  /** Returns a blocked message to its lane. */
  offer(item: QueuedMessage): void {
    const waiting = this.byPosition.get(item.position)!;
    if (waiting.inLine === null) return;
    this.tally(waiting, -1);
    waiting.line.remove(waiting.inLine);
    waiting.inLine = null;
    this.tally(waiting, 1);
    this.contents.setAside.remove(item);
    this.contents.lanes.requeue(item, true);
  }

  /** Forgets a message that has left its lane or `SetAside`. Returns its group, or null if it did not wait. */
  forget(item: QueuedMessage): Group | null {
    const waiting = this.byPosition.get(item.position);
    if (waiting === undefined) return null;
    this.byPosition.delete(item.position);
    this.tally(waiting, -1);
    if (waiting.inLine !== null) waiting.line.remove(waiting.inLine);
    const inLane = this.byLane.get(item.lane)!;
    inLane.remove(waiting);
    if (inLane.first === null) this.byLane.delete(item.lane);
    return waiting.line.group;
  }

  clear(): void {
    this.byPosition.clear();
    this.byLane.clear();
    this.count = 0;
    this.counts = [];
  }

  /** Requests the content of the next messages of a line. A message without content would stop its whole lane. */
  readAhead({ first }: Line): void {
    if (first === null || first.item.message !== null) return;
    const until = first.item.position + AHEAD_POSITIONS_MAX;
    for (let cell: Cell | null = first; cell !== null && cell.item.position < until; cell = cell.next) {
      if (cell.item.message === null) this.contents.setAside.fetch(cell.item);
    }
  }

  /** Returns the oldest blocked or offered message of a lane. */
  oldest(lane: number): QueuedMessage | null {
    return this.byLane.get(lane)?.first?.item ?? null;
  }

  /** Like `ReadyLanes.lowest`, but blocked messages count. */
  lowestLane(): ReadyLane | null {
    return this.contents.lanes.all().findLast(({ isEmpty, lane }) => !isEmpty || this.byLane.has(lane)) ?? null;
  }

  /** Takes a blocked message out of `SetAside` if it is older than the next message in its lane. It must then die. */
  takeIfOldest(lane: ReadyLane): QueuedMessage | null {
    const item = this.oldest(lane.lane);
    if (item === null || item.position >= (lane.peek()?.position ?? Number.POSITIVE_INFINITY)) return null;
    this.contents.setAside.remove(item);
    return item;
  }

  /** Returns the oldest blocked or offered message of any lane. */
  any(): QueuedMessage | null {
    return this.byLane.values().next().value?.first?.item ?? null;
  }
}
