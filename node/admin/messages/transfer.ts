/**
 * One running copy, move or delete. It works in batches:
 *
 *   read a slice of the source -> publish the copies -> wait for their confirms -> remove the confirmed originals
 *
 * An original stays ready until its copy is confirmed. A crash at any step can therefore duplicate one batch, but
 * cannot lose a message. Messages that arrive after its dry run, or else after its start, are left alone (objects/mark.ts),
 * so a transfer ends even if the copies are routed back to the source.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { whenDecided } from '../../access/access.ts';
import { Slices } from '../../base/slices.ts';
import { within } from '../../base/within.ts';
import { count } from '../../base/words.ts';
import type { AlarmBoard } from '../../broker/alarms/alarm-board.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';
import { isMarked, type Mark, markText, parseMark } from '../objects/mark.ts';
import { CHUNK_BYTES, HEAD, RUNNING, type ScanAnswer, SLICE_COUNT_MAX } from './leader-reads.ts';
import type { PeekedMessage, Selection, TransferRequest } from './message-operations.ts';
import { hasFilter, identityOf, isEverything, placeOf } from './selection.ts';
import type { SourceQueue } from './source-queue.ts';
import type { TransferStatus } from './transfer-status.ts';
import type { Copy, TransferTarget } from './transfer-target.ts';
import { ANSWER_MS, RETRY_MS, unavailable } from './waiting.ts';

/** With a rate limit, the messages of one second are spread over this many batches. */
const BATCHES_PER_SECOND = 10;

export class Transfer {
  readonly status: { -readonly [Key in keyof TransferStatus]: TransferStatus[Key] };
  private readonly request: TransferRequest;
  private readonly source: SourceQueue;
  private readonly target: TransferTarget | null;
  private readonly alarms: AlarmBoard;
  /** Null until the queue has answered. */
  private mark: Mark | null;
  /** The identities of the named messages that were found. */
  private readonly found = new Set<string>();
  private isCancelled = false;

  /** @throws Refusal */
  constructor(
    origin: Pick<TransferStatus, 'id' | 'node' | 'user' | 'vhost'>,
    request: TransferRequest,
    source: SourceQueue,
    target: TransferTarget | null,
    alarms: AlarmBoard,
  ) {
    const { queue, action, isDryRun } = request;
    const counts = { examined: 0, matched: 0, unroutable: 0, readdressed: 0, published: 0, removed: 0, targets: [] };
    this.status = { ...origin, queue, action, isDryRun, state: 'running', reason: '', ...counts, until: '' };
    this.mark = request.until === null ? null : parseMark(source.definition, request.until);
    this.request = request;
    this.source = source;
    this.target = target;
    this.alarms = alarms;
  }

  cancel(): void {
    this.isCancelled = true;
  }

  /** Resolves at the end; `status` then has the result. */
  async run(): Promise<void> {
    try {
      const state = await this.runRounds();
      const reason = state === 'finished' ? await this.finish() : '';
      Object.assign(this.status, { state, reason });
    } catch (error) {
      // A refusal or a bug ends this transfer only. The reason is logged with the status.
      this.status.state = 'failed';
      this.status.reason = error instanceof Refusal ? error.message : `internal error: ${String(error)}`;
    }
    this.target?.close();
  }

  /** Without a count of its own, it takes no more than its dry run has counted. */
  private get totalMax(): number {
    return this.request.countMax ?? this.mark?.count ?? Number.POSITIVE_INFINITY;
  }

  /** A message can return or become due behind the place that a round has reached. So further rounds look for missing ones. */
  private async runRounds(): Promise<'finished' | 'cancelled'> {
    const { status, found } = this;
    const { selection, action, isDryRun, until } = this.request;
    const expectedCount = this.mark?.count ?? 0;
    let state = await this.runRound(selection);
    const ids = selection.ids?.filter((id) => !found.has(identityOf(id))) ?? [];
    if (state === 'finished' && until !== null && ids.length > 0)
      state = await this.runRound({ ...selection, ids }, true);
    if (isDryRun || action === 'copy' || expectedCount > this.totalMax) return state;
    for (let before = -1; state === 'finished' && status.removed > before && status.removed < expectedCount;) {
      if (action === 'move' && status.removed < status.matched) break; // it would publish some messages twice
      before = status.matched = status.removed;
      await pause(RETRY_MS);
      state = await this.runRound(selection);
    }
    return state;
  }

  /** @param haveMoved see `ScanQuestion` */
  private async runRound(selection: Selection, haveMoved = false): Promise<'finished' | 'cancelled'> {
    const { status, totalMax } = this;
    const { isDryRun } = this.request;
    const rate = (isDryRun ? null : this.request.ratePerSecond) ?? Number.POSITIVE_INFINITY;
    const bodyBytesMax = isDryRun || this.target === null ? 0 : CHUNK_BYTES;
    const markedEnd = this.request.until === null ? undefined : this.mark?.end;
    const question = { type: 'scan', selection, haveMoved, end: markedEnd, skipCount: 0, bodyBytesMax } as const;
    const ranges = new Map<number, Mark['ranges'][number]>();
    let until: number | null = null;
    let nextBatchMs = 0;
    for (let from: Place | null = HEAD; from !== null && status.matched < totalMax;) {
      await this.waitUntil(nextBatchMs);
      if (this.isCancelled) return 'cancelled';
      const startMs = performance.now();
      const countMax = Math.min(SLICE_COUNT_MAX, totalMax - status.matched, Math.ceil(rate / BATCHES_PER_SECOND));
      const answer: ScanAnswer = await this.source.ask({ ...question, from, until, countMax });
      until = answer.until;
      const countsAll = isDryRun && this.target === null && this.mark === null && isEverything(selection);
      const isWhole = countsAll && answer.waitingCount <= totalMax;
      const end = isDryRun && !isWhole ? (answer.readyUntil ?? until) : until;
      this.mark ??= { epoch: this.source.definition.epoch, end, count: Infinity, ranges: [] };
      if (isWhole) {
        status.matched = answer.waitingCount;
        break;
      }
      const messages = this.marked(answer);
      for (const { id } of messages) {
        const { lane, position } = placeOf(id);
        ranges.set(lane, [lane, ranges.get(lane)?.[1] ?? position, position]);
        if (selection.ids !== null) this.found.add(identityOf(id));
      }
      status.examined += answer.examinedCount;
      status.matched += messages.length;
      if (this.target !== null) await this.publish(this.target, messages);
      else if (!isDryRun) await this.remove(messages.map(({ id }) => id));
      if (isDryRun && !haveMoved && status.matched === totalMax)
        this.mark = { ...this.mark, ranges: [...ranges.values()] };
      from = answer.next;
      nextBatchMs = startMs + (1000 * messages.length) / rate;
    }
    return status.state === 'blocked' ? 'cancelled' : 'finished';
  }

  private marked({ messages }: ScanAnswer): PeekedMessage[] {
    return messages.filter(({ id }) => {
      const place = placeOf(id);
      return isMarked(this.mark!, place, place.origin);
    });
  }

  /** Makes the mark, and returns a text about the counted messages that could not be taken. */
  private async finish(): Promise<string> {
    const { status, mark } = this;
    const { isDryRun, action, until } = this.request;
    if (mark === null) return '';
    const doneCount = isDryRun || action !== 'delete' ? status.matched : status.removed;
    const expectedCount = isDryRun ? this.totalMax : until === null ? 0 : Math.min(mark.count, this.totalMax);
    const missingCount = Math.max(0, expectedCount - doneCount);
    const heldCount = missingCount === 0 ? 0 : Math.min(missingCount, await this.countUnacknowledged(mark));
    if (isDryRun) status.matched += heldCount;
    status.until = markText(this.source.definition, { ...mark, count: status.matched });
    const held = count(heldCount, 'unacknowledged message');
    if (isDryRun)
      return heldCount === 0 ? '' : `the count includes ${held}. Such a message is taken only if it returns`;
    const goneCount = missingCount - heldCount;
    const gone = `${count(goneCount, 'message')} had left the queue`;
    return [heldCount > 0 && `clients still hold ${held}`, goneCount > 0 && gone].filter(Boolean).join(', and ');
  }

  private async countUnacknowledged({ end, ranges }: Mark): Promise<number> {
    const { selection } = this.request;
    const question = { type: 'scan', selection, until: null, end, skipCount: 0, bodyBytesMax: 0 } as const;
    let heldCount = 0;
    for (let from: Place | null = RUNNING; from?.lane === RUNNING.lane;) {
      const answer: ScanAnswer = await this.source.ask({ ...question, from, countMax: SLICE_COUNT_MAX });
      if (!hasFilter(selection) && ranges.length === 0) return answer.runningCount ?? 0;
      heldCount += this.marked(answer).filter(({ holder }) => holder !== undefined).length;
      from = answer.next;
    }
    return heldCount;
  }

  /** Waits for the given time, and for the end of alarms and back-pressure. */
  private async waitUntil(atMs: number, copies: readonly Copy[] = []): Promise<void> {
    while (!this.isCancelled) {
      const reason = this.whyBlocked(copies);
      this.status.state = reason === null ? 'running' : 'blocked';
      this.status.reason = reason ?? '';
      const waitMs = reason === null ? atMs - performance.now() : RETRY_MS;
      if (waitMs <= 0) return;
      await pause(Math.min(waitMs, RETRY_MS));
    }
  }

  private whyBlocked(copies: readonly Copy[]): string | null {
    if (this.target === null || this.request.isDryRun) return null;
    const alarm = this.alarms.reason ?? this.target.alarmFor(copies);
    return alarm ?? (this.target.isOpen ? null : 'the target applies back-pressure');
  }

  private async publish(target: TransferTarget, messages: readonly PeekedMessage[]): Promise<void> {
    // All checks come first, so that a refusal does not leave half a batch in both queues.
    const copies = await this.copiesOf(target, messages);
    if (this.request.isDryRun) return;
    await this.waitUntil(0, [...copies.values()]);
    if (this.status.state === 'blocked') return; // cancelled while it waited
    const full = await target.firstWithoutRoom([...copies.values()]);
    const confirmed: string[] = [];
    const confirms = [...copies].slice(0, full?.index).map(async ([id, copy]) => {
      if (await target.publish(copy)) confirmed.push(id);
    });
    const isAnswered = (await within(ANSWER_MS, Promise.all(confirms))) !== null;
    this.status.published += confirmed.length;
    this.status.targets = [...target.received].map(([queue, published]) => ({ queue, published }));
    if (this.request.action === 'move') await this.remove([...confirmed]);
    if (!isAnswered) throw unavailable(`the target did not confirm within ${ANSWER_MS} ms`);
    if (confirmed.length < confirms.length)
      throw unavailable('the target refused a message: it is full, down or deleted');
    if (full !== null) throw unavailable(`queue '${full.queue}' is full`);
  }

  /** Returns the copies by the id of their original. */
  private async copiesOf(target: TransferTarget, messages: readonly PeekedMessage[]): Promise<Map<string, Copy>> {
    const copies = new Map<string, Copy>();
    const turn = new Slices();
    for (const peeked of messages) {
      await turn.pause();
      const body: Buffer[] = [];
      if (!this.request.isDryRun) for await (const chunk of this.source.chunksOf(peeked)) body.push(chunk);
      const copy = await whenDecided(() => target.copyOf(peeked, body));
      if (copy?.isReaddressed) this.status.readdressed++;
      if (copy === null) this.status.unroutable++;
      // The body is incomplete if a consumer took the message meanwhile.
      else if (copy.message.bodyBytes === peeked.bodyBytes) copies.set(peeked.id, copy);
    }
    return copies;
  }

  private async remove(ids: readonly string[]): Promise<void> {
    if (ids.length > 0) this.status.removed += (await this.source.ask({ type: 'remove', ids })).count;
  }
}
