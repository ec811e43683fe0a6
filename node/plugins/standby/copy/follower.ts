/**
 * Stores the blocks of one connection in the copy. Messages are stored at once. Definitions and removals wait for a round
 * that is complete: the first site has heard all leaders, and the copy had no gap when the round began.
 *
 * A new connection or a new leader begins with a comparison of the queue, so nothing here outlives the connection.
 *
 * Source: docs/decisions/0051-standby-site.md.
 */
import type { QueueDefinition } from '../../../../cluster/metadata/definitions.ts';
import {
  type Block,
  LAST_PLACE,
  type QueueName,
  type RoundEnd,
  type RoundHead,
  type ScanRequest,
  type TapNews,
} from '../../../../proto/standby/blocks.ts';
import { type Entry, splitEntries } from '../../../../proto/standby/entries.ts';
import type { IsCopied } from '../copied.ts';
import { type Copy, queueIn, rowName } from './copy.ts';
import { QueueProgress } from './queue-progress.ts';

/** Each round stores the changed cursors if they are few. Otherwise, one in so many rounds does. */
const FEW_CURSORS = 500;
const ROUNDS_PER_SAVE = 20;
const AWAITED_MAX = 5;

type HeadOf<Type extends RoundHead['type']> = Extract<RoundHead, { readonly type: Type }>;
/** `removed` has triples of lane, position and epoch. */
type Removals = readonly (readonly [queue: number, tap: number, removed: readonly number[]])[];

export interface FollowerEvents {
  requestScans(requests: readonly ScanRequest[]): void;
  /** @param awaited some of the queues that have kept the round from being complete */
  onRound(end: RoundEnd, isComplete: boolean, awaited: readonly QueueName[]): void;
}

export class Follower {
  private readonly copy: Copy;
  private readonly isCopied: IsCopied;
  private readonly events: FollowerEvents;
  private readonly progress = new Map<number, QueueProgress>();
  /** The queues that have had a gap since the round began. */
  private readonly incomplete = new Set<QueueProgress>();
  private requests: ScanRequest[] = [];
  /** The streams and the copied queues according to the latest rows, by id. */
  private readonly queues = new Map<number, QueueDefinition>();
  /** These three wait for a complete round. The first rows of a connection replace all stored ones. */
  private readonly rows: Map<string, object | null>;
  private readonly streams = new Map<number, HeadOf<'stream'>>();
  private readonly removals = { first: 0, next: 0 };
  private roundCount = 0;

  private constructor(copy: Copy, isCopied: IsCopied, events: FollowerEvents) {
    this.copy = copy;
    this.isCopied = isCopied;
    this.events = events;
    this.rows = new Map(copy.rows.keys().map((name) => [name, null]));
  }

  static async start(copy: Copy, isCopied: IsCopied, events: FollowerEvents): Promise<Follower> {
    for await (const [name] of copy.store.entries('removals')) {
      copy.store.put('removals', name, null);
      await copy.store.flushIfFull();
    }
    await copy.store.flush();
    return new Follower(copy, isCopied, events);
  }

  /** Call it for one block after the other. @throws an error of the database; the copy must then be opened again */
  async onBlock({ head, body }: Block<RoundHead>): Promise<void> {
    if (head.type === 'begin') {
      for (const progress of this.incomplete) if (progress.isComplete) this.incomplete.delete(progress);
    } else if (head.type === 'taps') for (const news of head.taps) this.onTap(news);
    else if (head.type === 'changes') this.onChanges(head, splitEntries(body));
    else if (head.type === 'scan') await this.onScan(head, splitEntries(body));
    else if (head.type === 'rows') this.onRows(head);
    else if (head.type === 'chunks') this.onChunks(head, body);
    else if (head.type === 'stream') this.streams.set(head.queue, head);
    else if (head.type === 'rewind') await this.copy.deleteQueue(head.queue);
    else await this.onEnd(head);
    if (this.requests.length > 0) this.events.requestScans(this.requests.splice(0));
    await this.copy.store.flushIfFull();
  }

  private onTap(news: TapNews): void {
    const { queue, tap, epoch, gap } = news;
    let progress = this.progress.get(queue);
    if (progress !== undefined && epoch < progress.epoch) return; // a leader that does not know of its successor yet
    if (progress?.tap !== tap) {
      if (progress !== undefined) this.incomplete.delete(progress);
      progress = new QueueProgress(news, !this.copy.cursors.has(queue));
      this.progress.set(queue, progress);
      if (progress.isBlank) this.copy.setCursor(queue, { epoch, end: 0, lanes: {} });
    } else progress.isBlank = false;
    if (gap === null) return;
    progress.onGap(...gap);
    this.incomplete.add(progress);
    this.request(progress);
  }

  private request(progress: QueueProgress): void {
    const request = progress.nextRequest(this.copy.cursors.get(progress.queue)!);
    if (request !== null) this.requests.push(request);
  }

  /** Returns null if the queue has another tap, whose comparison replaces all that this one reports. */
  private progressOf(queue: number, tap: number): QueueProgress | null {
    const progress = this.progress.get(queue);
    return progress?.tap === tap ? progress : null;
  }

  private onChanges({ queues }: HeadOf<'changes'>, entries: readonly Entry[]): void {
    let at = 0;
    for (const [queue, tap, addedCount] of queues) {
      const added = entries.slice(at, (at += addedCount));
      const progress = this.progressOf(queue, tap);
      if (progress === null || addedCount === 0) continue;
      for (const entry of added) this.copy.store.putMessage(queue, entry, entry.parts);
      progress.addedEnd = added.at(-1)!.position + 1;
      if (progress.isComplete) this.copy.setCursor(queue, { epoch: progress.epoch, end: progress.addedEnd, lanes: {} });
    }
    this.removeLater(queues.filter((row) => row[3].length > 0).map(([queue, tap, , removed]) => [queue, tap, removed]));
  }

  private async onScan(head: HeadOf<'scan'>, entries: readonly Entry[]): Promise<void> {
    const { copy } = this;
    const { queue, tap, to } = head;
    const progress = this.progressOf(queue, tap);
    if (progress === null || progress.scan === null) return;
    if (progress.scan.isCompared && !progress.isBlank) await this.compare(progress, head, entries);
    for (const entry of entries) copy.store.putMessage(queue, entry, entry.parts);
    const cursor = copy.cursors.get(queue)!;
    copy.setCursor(queue, to[0] === LAST_PLACE[0] ? progress.afterScan(cursor) : progress.afterSlice(cursor, to));
    this.request(progress);
  }

  /** Finds the stored messages that have left the queue, and the live ones that the copy lacks. */
  private async compare(progress: QueueProgress, head: HeadOf<'scan'>, entries: readonly Entry[]): Promise<void> {
    const { queue, tap, from, to, live } = head;
    const sent = new Map(entries.map(({ position, epoch }) => [position, epoch]));
    const unseen = new Map<number, number>();
    for (let i = 0; i < live.length; i += 2) unseen.set(live[i]!, live[i + 1]!);
    for await (const ids of this.copy.store.ids(queue, from, to)) {
      const removed: number[] = [];
      for (const { lane, position, epoch } of ids) {
        const isTapped = epoch === progress.epoch && position >= progress.scan!.until;
        if (unseen.get(position) === epoch) unseen.delete(position);
        else if (!isTapped && sent.get(position) !== epoch) removed.push(lane, position, epoch);
      }
      if (removed.length > 0) this.removeLater([[queue, tap, removed]]);
      await this.copy.store.flushIfFull();
    }
    for (const position of unseen.keys()) progress.onLacking(position);
  }

  private removeLater(removals: Removals): void {
    if (removals.length > 0) this.copy.store.put('removals', this.removals.next++, removals);
  }

  private onRows({ rows }: HeadOf<'rows'>): void {
    for (const [table, key, row] of rows) {
      const name = rowName(table, key);
      const before = queueIn(name, this.rows.has(name) ? this.rows.get(name) : this.copy.rows.get(name));
      const after = queueIn(name, row);
      if (before !== null) this.queues.delete(before.id);
      if (after !== null && (after.type === 'stream' || this.isCopied(after))) this.queues.set(after.id, after);
      if (row === null && !this.copy.rows.has(name)) this.rows.delete(name);
      else this.rows.set(name, row);
    }
  }

  private onChunks({ queue, nextOffset, count }: HeadOf<'chunks'>, body: Buffer): void {
    const { copy } = this;
    const prefix = Buffer.allocUnsafe(4);
    prefix.writeUInt32BE(count);
    const cursor = { epoch: 0, end: nextOffset, lanes: {} };
    copy.store.putMessage(queue, { lane: 0, position: nextOffset, epoch: 0 }, [prefix, body]);
    copy.setCursor(queue, cursor);
    copy.store.put('cursors', queue, cursor); // no comparison would find chunks that were stored twice
  }

  private async onEnd(end: RoundEnd): Promise<void> {
    const { copy } = this;
    const skipped = new Set(end.skipped.map(({ id }) => id));
    const gaps = this.incomplete.values().filter(({ queue }) => this.queues.has(queue) && !skipped.has(queue));
    const behind = [...gaps.take(AWAITED_MAX)].map(({ queue }) => this.queues.get(queue)!);
    if (++this.roundCount % ROUNDS_PER_SAVE === 0 || copy.changedCursors.size <= FEW_CURSORS) copy.saveCursors();
    const isComplete = end.isWhole && behind.length === 0 && (await copy.unlessRead(() => this.apply(end)));
    await copy.store.flush();
    const awaited = [...end.awaited, ...behind].map(({ id, vhost, name }) => ({ id, vhost, name }));
    this.events.onRound(end, isComplete, awaited);
  }

  private async apply({ timeMs, standbyTimeMs, lastQueueId, skipped, bytes }: RoundEnd): Promise<void> {
    const { copy } = this;
    const { store } = copy;
    for (const [name, row] of this.rows) store.put('rows', name, row);
    for (const { queue, tracking, firstOffset } of this.streams.values())
      if (this.queues.has(queue)) store.put('tracking', queue, { ...tracking, firstOffset });
    await store.flush();
    for (const [name, row] of this.rows) {
      if (row === null) copy.rows.delete(name);
      else copy.rows.set(name, row);
    }
    this.rows.clear();
    await this.applyRemovals();
    for (const { queue, firstOffset } of this.streams.values()) {
      if (firstOffset > 0) await copy.deleteMessages(queue, firstOffset);
      if (!copy.cursors.has(queue)) copy.setCursor(queue, { epoch: 0, end: 0, lanes: {} });
    }
    this.streams.clear();
    for (const queue of copy.cursors.keys()) {
      if (queue > lastQueueId || this.queues.has(queue)) continue;
      this.incomplete.delete(this.progress.get(queue)!);
      this.progress.delete(queue);
      await copy.deleteQueue(queue);
    }
    await copy.setState({ ...copy.state!, round: { timeMs, standbyTimeMs, skipped, bytes } });
  }

  private async applyRemovals(): Promise<void> {
    const { store } = this.copy;
    if (this.removals.first === this.removals.next) return;
    for await (const [name, removals] of store.entries<Removals>('removals', this.removals.first)) {
      for (const [queue, tap, removed] of removals) {
        if (this.progressOf(queue, tap) === null) continue;
        for (let i = 0; i < removed.length; i += 3)
          store.deleteMessage(queue, removed[i]!, removed[i + 1]!, removed[i + 2]!);
      }
      store.put('removals', name, null);
      await store.flushIfFull();
    }
    this.removals.first = this.removals.next;
  }
}
