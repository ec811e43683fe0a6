/**
 * Reads the ready, delayed and scheduled messages of a queue without delivering them, and removes
 * chosen ones from the middle of the queue. Operators use it to peek, copy, move and delete.
 * A backup reads the log through it instead.
 *
 * A request returns one slice of one lane, and the place where the next slice begins.
 * No state is kept between requests, so the caller can continue with another leader.
 */
import type { Message } from '../../../../proto/entry/message.ts';
import type { QueuedMessage } from '../../../../proto/entry/queued-message.ts';
import { byPosition } from '../collections/ordered-ring.ts';
import type { Contents } from '../contents/contents.ts';
import type { ContentsOwner, LogRequest } from '../contents-owner.ts';
import type { ReadyLane } from '../lanes/ready-lane.ts';
import { type Range, READ_COUNT_MAX, type Read } from '../pager/lane-reads.ts';

/** A slice ends with the message that reaches this size. */
export const SLICE_BYTES_MAX = 1024 * 1024;

/** A place in the order of delivery: higher priorities come first, then lower positions. */
export interface Place {
  readonly lane: number;
  readonly position: number;
}

export interface BrowsedMessage {
  readonly item: QueuedMessage;
  readonly message: Message;
  /** The redelivered flag that the message's next delivery would have. */
  readonly isRedelivered: boolean;
}

export interface Slice {
  /** May be empty although more messages follow. */
  readonly messages: readonly BrowsedMessage[];
  /** Null at the end of the queue. */
  readonly next: Place | null;
}

export interface BrowseRequest {
  readonly from: Place;
  /** Messages at or after this position are left out. */
  readonly until: number;
  readonly countMax: number;
  /** True to leave out the messages that are set aside. */
  readonly isLanesOnly?: boolean;
  /** How removed messages are counted. The default is `removed`. */
  readonly dropName?: 'purged';
  /** Chooses the messages of the slice that are removed from the queue. */
  shouldRemove(item: QueuedMessage, message: Message): boolean;
  /**
   * Receives the result.
   * @param slice null if the queue was deleted or has another leader
   */
  done(slice: Slice | null): void;
}

export class Browser {
  private readonly contents: Contents;
  private readonly queue: ContentsOwner;
  private readonly requests: (BrowseRequest | LogRequest)[] = [];
  private isReading = false;

  constructor(contents: Contents, queue: ContentsOwner) {
    this.contents = contents;
    this.queue = queue;
  }

  add(request: BrowseRequest | LogRequest): void {
    this.requests.push(request);
    this.queue.wake();
  }

  /** Works on the oldest request. The queue calls this at the end of a turn, before its lanes read. */
  step(): void {
    const request = this.requests[0];
    if (this.isReading || request === undefined) return;
    if (!('range' in request)) this.serve(request);
    else this.read(request.lane, request.range, READ_COUNT_MAX, (items, next) => this.answer(request, { items, next }));
  }

  /** Answers all requests with null. */
  end(): void {
    for (const request of this.requests.splice(0)) request.done(null);
  }

  private read(lane: ReadyLane, range: Range, countMax: number, then: Read['done']): void {
    this.isReading = true;
    const done: Read['done'] = (items, next) => {
      this.isReading = false;
      then(items, next);
    };
    lane.reads.scan({ ...range, countMax, bytesMax: SLICE_BYTES_MAX, done });
  }

  private mayHave(lane: ReadyLane): boolean {
    return !lane.isEmpty || (lane.scheduled?.count ?? 0) + (this.contents.delayed?.count ?? 0) > 0;
  }

  /** Like `ReadyLane.list`, but includes the lane's messages that are set aside. */
  private list(request: BrowseRequest, lane: ReadyLane, from: number): QueuedMessage[] {
    const countMax = request.countMax + 1;
    const delayed = request.isLanesOnly === true ? null : this.contents.delayed;
    const aside = delayed?.list(from, countMax, (item) => item.lane === lane.lane) ?? [];
    return lane.list(from, countMax).concat(aside).sort(byPosition).slice(0, countMax);
  }

  private serve(request: BrowseRequest): void {
    const { lanes } = this.contents;
    const lane = lanes
      .all()
      .find((one) => lanes.rankOf(one.lane) <= lanes.rankOf(request.from.lane) && this.mayHave(one));
    if (lane === undefined) {
      this.answer(request, { messages: [], next: null });
      return;
    }
    const from = lane.lane === request.from.lane ? request.from.position : 0;
    const items = this.list(request, lane, from);
    const range = lane.firstRangeOnDisk(from, items);
    if (range === null || range.from >= request.until || items.some(({ position }) => position < range.from)) {
      this.complete(request, lane, items, new Map(), range?.from ?? request.until);
      return;
    }
    this.read(lane, range, request.countMax, (read, next) => {
      lane.listed?.onRead(range.from, read, next);
      this.onRead(request, lane, from, read, next);
    });
  }

  /**
   * Handles the result of a read. Keeps only messages that are still ready, because the log also returns unsettled
   * ones, and the lane may have changed.
   */
  private onRead(request: BrowseRequest, lane: ReadyLane, from: number, read: QueuedMessage[], until: number): void {
    const inGap = read.filter(({ position }) => lane.arrivals.gap.has(position));
    const knownUntil = Math.min(until, lane.listed?.firstOnDisk(from) ?? until);
    const items = [...this.list(request, lane, from), ...inGap].sort(byPosition);
    this.complete(request, lane, items, new Map(read.map((item) => [item.position, item.message])), knownUntil);
  }

  /**
   * Completes a request with the messages that were found.
   * @param knownUntil ready messages at or after this position may be missing in `items`
   */
  private complete(
    request: BrowseRequest,
    lane: ReadyLane,
    items: readonly QueuedMessage[],
    contentByPosition: ReadonlyMap<number, Message | null>,
    knownUntil: number,
  ): void {
    const messages: BrowsedMessage[] = [];
    let position = Math.min(knownUntil, request.until);
    let bytes = 0;
    for (const item of items) {
      if (item.position >= position) break;
      const message = item.message ?? contentByPosition.get(item.position) ?? null;
      if (message === null || messages.length === request.countMax || bytes >= SLICE_BYTES_MAX) {
        position = item.position;
        break;
      }
      bytes += message.memoryBytes;
      messages.push({ item, message, isRedelivered: item.isRedelivered });
    }
    const removed = messages.filter(({ item, message }) => request.shouldRemove(item, message));
    for (const { item, message } of removed) this.contents.backupWatches?.keep(item, message);
    this.remove(
      lane,
      removed.map(({ item }) => item),
    );
    this.contents.meters.onDrop(this.queue, request.dropName ?? 'removed', removed.length);
    const next = position < request.until ? { lane: lane.lane, position } : this.laneAfter(lane);
    this.answer(request, { messages, next });
  }

  private remove(lane: ReadyLane, items: readonly QueuedMessage[]): void {
    const { contents } = this;
    const isAside = (item: QueuedMessage): boolean => contents.delayed?.has(item) === true;
    const ready = items.filter((item) => !isAside(item));
    if (ready.length > 0) lane.remove(ready);
    contents.removeAside(items.filter(isAside));
    for (const item of ready) contents.finish(item);
  }

  private laneAfter({ lane }: ReadyLane): Place | null {
    const { lanes } = this.contents;
    const next = lanes.all().find((one) => lanes.rankOf(one.lane) < lanes.rankOf(lane) && this.mayHave(one));
    return next === undefined ? null : { lane: next.lane, position: 0 };
  }

  private answer<Result>(request: { done(result: Result): void }, result: Result): void {
    if (this.requests.shift() !== undefined) request.done(result);
    this.queue.wake();
  }
}
