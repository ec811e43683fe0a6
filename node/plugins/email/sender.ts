/**
 * One run of the task that sends the messages of a queue, in their order. Later mails overtake a refused one, which is
 * postponed, and a slow one, which keeps its connection.
 *
 * A fault of the relay pauses all mails, but fails the run only before it consumes. Otherwise, each failure would requeue
 * the messages, and the delivery limit of the queue would drop them.
 */
import type { Task, TaskDelivery } from '../../plugin-api/index.ts';
import { compose } from './compose.ts';
import { Relay } from './relay.ts';
import type { MailRefusal } from './replies.ts';
import type { EmailSettings, Outbox } from './settings.ts';
import { addressOf } from './syntax.ts';

/** The queue waits while this many mails wait for a retry. */
const PREFETCH = 10_000;
const CONNECTIONS_MAX = 8;
/** After this time, the next mail begins on another connection. */
const SLOW_MS = 2000;
/** The task is listed as failed if the relay takes no mail during an attempt of this length. */
const STALLED_MS = 30_000;
const MAIL_PAUSE_MS = { first: 1000, max: 300_000 };
const RELAY_PAUSE_MS = { first: 250, max: 30_000 };

/** The earlier attempts to send a deferred mail. */
interface History {
  readonly deferrals: number;
  /** The time of the first of its consecutive temporary refusals. */
  readonly refusedAtMs: number | null;
  /** `Sender.sentCount` at its last deferral. */
  readonly sentCount: number;
}

export class Sender {
  private readonly task: Task;
  private readonly outbox: Outbox;
  private readonly retryTimeoutMs: number;
  /** The last one is used first, so that the others connect only beside a slow mail. */
  private readonly freeRelays: Relay[];
  private readonly due: TaskDelivery[] = [];
  /** By position, oldest deferral first. */
  private readonly histories = new Map<number, History>();
  /** The mail that the due ones wait for. */
  private leading: TaskDelivery | null = null;
  private sentCount = 0;
  private deferredCount = 0;
  /** Consecutive faults of the relay. */
  private faults = 0;

  constructor(task: Task, outbox: Outbox, settings: EmailSettings) {
    this.task = task;
    this.outbox = outbox;
    this.retryTimeoutMs = settings.retry_timeout;
    this.freeRelays = Array.from({ length: CONNECTIONS_MAX }, () => new Relay(task, outbox, settings));
  }

  async start(): Promise<void> {
    const { task } = this;
    for (const name of ['sent', 'retried', 'rejected', 'relay_faults']) task.count(name, 0);
    task.gauge('deferred', () => this.deferredCount);
    await this.freeRelays.at(-1)!.open();
    task.consume(task.name, { prefetch: PREFETCH }, (mail) => {
      if (this.histories.has(mail.position)) task.count('retried');
      this.due.push(mail);
      this.proceed();
    });
  }

  private proceed(): void {
    if (this.leading !== null || this.due.length === 0 || this.freeRelays.length === 0) return;
    this.leading = this.due.shift()!;
    this.attempt(this.leading, this.freeRelays.pop()!).catch((bug) => this.task.fail(bug));
  }

  private async attempt(mail: TaskDelivery, relay: Relay): Promise<void> {
    const { task, sentCount } = this;
    const letPass = (): void => {
      if (this.leading === mail) this.leading = null;
      this.proceed();
    };
    const cancelSlow = task.after(SLOW_MS, letPass);
    const cancelStalled = task.after(STALLED_MS, () => {
      if (this.sentCount === sentCount) task.setOutage(`${nameOf(mail)} has no answer after ${STALLED_MS} ms`);
    });
    const fault = await this.send(mail, relay).catch((error: Error) => error);
    cancelSlow();
    cancelStalled();
    if (fault instanceof Error) {
      relay.close();
      await this.onFault(mail, fault);
    }
    this.freeRelays.push(relay);
    this.clearIfIdle();
    letPass();
  }

  /** @throws Error for a fault of the relay or the connection */
  private async send(mail: TaskDelivery, relay: Relay): Promise<void> {
    const to = addressOf(mail.routingKey, this.outbox.domain);
    if (to === null) return this.reject(mail, 'expected one address as the routing key');
    const content = await compose(mail, { from: this.outbox.from, to }).catch((refusal: Error) => refusal);
    if (content instanceof Error) return this.reject(mail, content.message);
    const refusal = await relay.send(to, content);
    this.faults = 0;
    if (refusal?.kind === 'interrupted') throw new Error(refusal.reply); // with the shortest pause
    if (refusal !== null) return this.onRefusal(mail, refusal);
    this.sentCount++;
    this.histories.delete(mail.position);
    mail.settle('accept');
    this.task.count('sent');
    this.task.setOutage(null);
  }

  private onRefusal(mail: TaskDelivery, { kind, reply }: MailRefusal): void {
    const nowMs = this.task.nowMs();
    const refusedAtMs = this.histories.get(mail.position)?.refusedAtMs ?? nowMs;
    if (kind === 'permanent') this.reject(mail, reply);
    else if (kind === 'unrelated') this.defer(mail, reply, null);
    else if (nowMs - refusedAtMs < this.retryTimeoutMs) this.defer(mail, reply, refusedAtMs);
    else this.reject(mail, `retry_timeout has passed: ${reply}`);
  }

  /** Resolves after a pause. The mail is deferred too, in case it is the cause. */
  private onFault(mail: TaskDelivery, fault: Error): Promise<void> {
    const reason = `relay ${this.outbox.relayHost}: ${fault.message}`;
    this.task.count('relay_faults');
    this.defer(mail, reason, null, true);
    return new Promise((resolve) => this.task.after(pauseMs(RELAY_PAUSE_MS, this.faults++), resolve));
  }

  private defer(mail: TaskDelivery, reason: string, refusedAtMs: number | null, isFault = false): void {
    const { task, histories, sentCount } = this;
    const { deferrals = 0, sentCount: sentBefore } = histories.get(mail.position) ?? {};
    const text = `${nameOf(mail)} is deferred: ${reason}`;
    if (isFault || sentBefore === sentCount) task.setOutage(text);
    else task.warn(text);
    histories.delete(mail.position);
    histories.set(mail.position, { deferrals: deferrals + 1, refusedAtMs, sentCount });
    // A postponed mail may expire, or go to another consumer.
    if (histories.size > 2 * PREFETCH) histories.delete(histories.keys().next().value!);
    const delayMs = pauseMs(MAIL_PAUSE_MS, deferrals);
    mail.postpone(delayMs);
    this.countAsDeferred(delayMs);
  }

  /** A separate method, so that the timers have no reference to the mail. */
  private countAsDeferred(delayMs: number): void {
    this.deferredCount++;
    this.task.after(delayMs, () => {
      this.deferredCount--;
      this.task.after(SLOW_MS, () => this.clearIfIdle()); // in case the mail does not come back
    });
  }

  private clearIfIdle(): void {
    const isIdle = this.deferredCount + this.due.length === 0 && this.freeRelays.length === CONNECTIONS_MAX;
    if (isIdle) this.task.setOutage(null);
  }

  private reject(mail: TaskDelivery, reason: string): void {
    this.task.warn(`${nameOf(mail)} is rejected: ${reason}`);
    this.task.count('rejected');
    this.histories.delete(mail.position);
    mail.settle('reject');
  }
}

function pauseMs({ first, max }: typeof MAIL_PAUSE_MS, earlierPauses: number): number {
  return Math.min(first * 2 ** earlierPauses, max);
}

function nameOf({ routingKey }: TaskDelivery): string {
  return `the mail to ${JSON.stringify(routingKey)}`;
}
