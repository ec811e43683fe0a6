/**
 * One running copy, move or delete. It works in batches:
 *
 *   read a slice of the source -> publish the copies -> wait for their confirms -> remove the confirmed originals
 *
 * An original stays ready until its copy is confirmed. A crash at any step can therefore duplicate one batch, but
 * cannot lose a message. Messages that arrive after the start are left alone, so a transfer ends even if the copies are
 * routed back to the source.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { whenDecided } from '../../access/access.ts';
import { Slices } from '../../base/slices.ts';
import { within } from '../../base/within.ts';
import { count } from '../../base/words.ts';
import type { AlarmBoard } from '../../broker/alarms/alarm-board.ts';
import { preconditionFailed, Refusal } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';
import { CHUNK_BYTES, HEAD, type ScanAnswer, SLICE_COUNT_MAX } from './leader-reads.ts';
import type { PeekedMessage, TransferRequest } from './message-operations.ts';
import { isEverything, placeOf } from './selection.ts';
import type { SourceQueue } from './source-queue.ts';
import { includes, type Mark, markText, parseMark, type Ranges } from './transfer-mark.ts';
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
  /** False while a member of the cluster would refuse a mark with returns. */
  private readonly marksReturns: boolean;
  private isCancelled = false;

  /** @throws Refusal */
  constructor(
    origin: Pick<TransferStatus, 'id' | 'node' | 'user' | 'vhost'>,
    request: TransferRequest,
    source: SourceQueue,
    target: TransferTarget | null,
    { alarms, marksReturns }: { readonly alarms: AlarmBoard; readonly marksReturns: boolean },
  ) {
    const { queue, action, isDryRun } = request;
    const counts = { examined: 0, matched: 0, unroutable: 0, readdressed: 0, published: 0, removed: 0, targets: [] };
    this.status = { ...origin, queue, action, isDryRun, state: 'running', reason: '', ...counts, until: '' };
    this.mark = request.until === null ? null : parseMark(source.definition, request.until);
    this.request = request;
    this.source = source;
    this.target = target;
    this.alarms = alarms;
    this.marksReturns = marksReturns;
  }

  cancel(): void {
    this.isCancelled = true;
  }

  /** Resolves at the end; `status` then has the result. */
  async run(): Promise<void> {
    try {
      this.status.state = await this.runBatches();
      this.status.reason = '';
    } catch (error) {
      // A refusal or a bug ends this transfer only. The reason is logged with the status.
      this.status.state = 'failed';
      this.status.reason = error instanceof Refusal ? error.message : `internal error: ${String(error)}`;
    }
    this.target?.close();
  }

  private async runBatches(): Promise<'finished' | 'cancelled'> {
    const { status } = this;
    const { selection, isDryRun } = this.request;
    const totalMax = this.request.countMax ?? Number.POSITIVE_INFINITY;
    const rate = (isDryRun ? null : this.request.ratePerSecond) ?? Number.POSITIVE_INFINITY;
    const bodyBytesMax = isDryRun || this.target === null ? 0 : CHUNK_BYTES;
    const question = { type: 'scan', selection, skipCount: 0, bodyBytesMax } as const;
    const countsAll = isDryRun && this.target === null && this.mark === null && isEverything(selection);
    const ranges: Ranges = new Map();
    let returns: string | null = null;
    let sparedCount = 0;
    let nextBatchMs = 0;
    for (let from: Place | null = HEAD; from !== null && status.matched < totalMax;) {
      await this.waitUntil(nextBatchMs);
      if (this.isCancelled) return 'cancelled';
      const startMs = performance.now();
      const countMax = Math.min(SLICE_COUNT_MAX, totalMax - status.matched, Math.ceil(rate / BATCHES_PER_SECOND));
      const answer: ScanAnswer = await this.source.ask({ ...question, from, until: this.mark?.end ?? null, countMax });
      const isWhole = countsAll && this.mark === null && answer.waitingCount <= totalMax;
      if (this.mark === null && isDryRun && this.marksReturns) returns = answer.returns?.before ?? null;
      const end = isDryRun && !isWhole ? (answer.readyUntil ?? answer.until) : answer.until;
      this.mark ??= { end, ranges: null, counted: null };
      if (isWhole) {
        status.matched = answer.waitingCount;
        this.showMark(this.mark, returns);
        return 'finished';
      }
      const marked = answer.messages.filter(({ id }) => includes(this.mark!, placeOf(id)));
      const hasReturns = this.mark.counted !== null && this.mark.counted.returns !== answer.returns?.after;
      const areMarked = this.mark.counted?.returns.split('.')[1] === answer.returns?.after.split('.')[1];
      const messages = marked.filter(({ isRedelivered }) => !hasReturns || (areMarked && !isRedelivered));
      for (const { lane, position } of messages.map(({ id }) => placeOf(id)))
        ranges.set(lane, [ranges.get(lane)?.[0] ?? position, position]);
      sparedCount += marked.length - messages.length;
      status.examined += answer.examinedCount;
      status.matched += messages.length;
      this.showMark(this.mark, returns);
      if (this.target !== null) await this.publish(this.target, messages);
      else if (!isDryRun) await this.remove(messages.map(({ id }) => id));
      if (status.matched === totalMax) this.showMark({ ...this.mark, ranges }, returns);
      from = answer.next;
      nextBatchMs = startMs + (1000 * messages.length) / rate;
    }
    if (status.state === 'blocked') return 'cancelled';
    if (sparedCount > 0 && status.matched < Math.min(totalMax, this.mark!.counted!.count)) {
      const left = `left ${count(sparedCount, 'message')} alone, which may have returned after the count`;
      throw preconditionFailed(
        `${left}: count again, and pause the queue first if its consumers keep returning messages`,
      );
    }
    return 'finished';
  }

  /** @param returns the token before a dry run. It is needless if that has counted all the messages that it names */
  private showMark(mark: Mark, returns: string | null): void {
    const count = this.status.matched;
    const counted =
      returns === null || count === this.request.selection.ids?.length ? mark.counted : { count, returns };
    this.status.until = markText(this.source.definition, { ...mark, counted });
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
