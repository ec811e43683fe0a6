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
import type { AlarmBoard } from '../../broker/alarms/alarm-board.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { Place } from '../../broker/queue/inspection/browser.ts';
import { CHUNK_BYTES, HEAD, type ScanAnswer, SLICE_COUNT_MAX } from './leader-reads.ts';
import type { PeekedMessage, TransferRequest } from './message-operations.ts';
import { isEverything, placeOf } from './selection.ts';
import type { SourceQueue } from './source-queue.ts';
import { type Mark, markText, parseMark, type Ranges, withPositions } from './transfer-mark.ts';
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
    const countsAll = isDryRun && this.target === null && this.mark === null && isEverything(selection);
    const question = { type: 'scan', selection, skipCount: 0, bodyBytesMax } as const;
    const counted: Ranges = new Map();
    let nextBatchMs = 0;
    for (let from: Place | null = HEAD; from !== null && status.matched < totalMax;) {
      await this.waitUntil(nextBatchMs);
      if (this.isCancelled) return 'cancelled';
      const startMs = performance.now();
      const countMax = Math.min(SLICE_COUNT_MAX, totalMax - status.matched, Math.ceil(rate / BATCHES_PER_SECOND));
      const unseenIn = isDryRun ? (countsAll && this.mark === null ? 'queue' : 'slice') : null;
      const answer: ScanAnswer = await this.source.ask({
        ...question,
        from,
        until: this.mark?.end ?? null,
        countMax,
        unseenIn,
      });
      this.mark ??= { end: answer.until, ranges: null, unseen: [] };
      if (answer.unseen?.length) this.mark = { ...this.mark, unseen: withPositions(this.mark.unseen, answer.unseen) };
      status.until = markText(this.source.definition, this.mark);
      if (unseenIn === 'queue' && answer.waitingCount <= totalMax) {
        status.matched = answer.waitingCount;
        return 'finished';
      }
      const messages = answer.messages.filter(({ id }) => this.select(placeOf(id), counted));
      status.examined += answer.examinedCount;
      status.matched += messages.length;
      if (this.target !== null) await this.publish(this.target, messages);
      else if (!isDryRun) await this.remove(messages.map(({ id }) => id));
      if (status.matched === totalMax)
        status.until = markText(this.source.definition, { ...this.mark, ranges: counted });
      from = answer.next;
      nextBatchMs = startMs + (1000 * messages.length) / rate;
    }
    return status.state === 'blocked' ? 'cancelled' : 'finished';
  }

  /** Returns whether the mark includes a place, and then adds the place to `counted`. */
  private select({ lane, position }: Place, counted: Ranges): boolean {
    const ranges = this.mark?.ranges ?? null;
    const [first, last] = ranges === null ? [0, Infinity] : (ranges.get(lane) ?? [0, -1]);
    if (position < first || position > last) return false;
    if (this.mark?.unseen.some(([from, to]) => position >= from && position <= to)) return false;
    counted.set(lane, [counted.get(lane)?.[0] ?? position, position]);
    return true;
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
