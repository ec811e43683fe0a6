/**
 * One run of the task that sends the messages of a queue, one at a time. A refused mail waits for its retry unsettled,
 * while later ones are sent.
 *
 * A fault of the relay pauses all mails, but fails the run only before it consumes. Otherwise, each failure would requeue
 * the messages, and the delivery limit of the queue would drop them.
 */
import type { Delivery, Task } from '../../plugin-api/index.ts';
import { compose } from './compose.ts';
import { type MailRefusal, Relay } from './relay.ts';
import type { EmailSettings, Outbox } from './settings.ts';
import { addressOf } from './syntax.ts';

/** The queue waits while this many mails wait for a retry. */
const PREFETCH = 1000;
const MAIL_PAUSE_MS = { first: 1000, max: 300_000 };
const RELAY_PAUSE_MS = { first: 250, max: 30_000 };

interface Mail {
  readonly delivery: Delivery;
  refusals: number;
  /** The time of the first temporary refusal. */
  deferredAtMs: number | null;
}

export class Sender {
  private readonly task: Task;
  private readonly outbox: Outbox;
  private readonly retryTimeoutMs: number;
  private readonly relay: Relay;
  /** Resolves when all mails that are due have been tried. */
  private whenIdle = Promise.resolve();
  private deferredCount = 0;
  /** Consecutive faults of the relay. */
  private faults = 0;

  constructor(task: Task, outbox: Outbox, settings: EmailSettings) {
    this.task = task;
    this.outbox = outbox;
    this.retryTimeoutMs = settings.retry_timeout;
    this.relay = new Relay(task, outbox, settings);
  }

  async start(): Promise<void> {
    const { task } = this;
    for (const name of ['sent', 'retried', 'rejected', 'relay_faults']) task.count(name, 0);
    task.gauge('deferred', () => this.deferredCount);
    await this.relay.open();
    task.consume(task.name, { prefetch: PREFETCH }, (delivery) =>
      this.add({ delivery, refusals: 0, deferredAtMs: null }),
    );
  }

  private add(mail: Mail): void {
    this.whenIdle = this.whenIdle.then(() => this.send(mail).catch((fault: Error) => this.onFault(mail, fault)));
  }

  private async send(mail: Mail): Promise<void> {
    const { delivery } = mail;
    const to = addressOf(delivery.routingKey, this.outbox.domain);
    if (to === null) return this.reject(mail, 'expected one address as the routing key');
    const content = await compose(delivery, { from: this.outbox.from, to }).catch((refusal: Error) => refusal);
    if (content instanceof Error) return this.reject(mail, content.message);
    const refusal = await this.relay.send(to, content);
    this.faults = 0;
    this.task.setOutage(null);
    if (refusal !== null) return this.onRefusal(mail, refusal);
    delivery.settle('accept');
    this.task.count('sent');
  }

  private onRefusal(mail: Mail, { kind, reply }: MailRefusal): void {
    const nowMs = this.task.nowMs();
    mail.deferredAtMs = kind === 'temporary' ? (mail.deferredAtMs ?? nowMs) : null;
    const isExpired = mail.deferredAtMs !== null && nowMs - mail.deferredAtMs >= this.retryTimeoutMs;
    if (isExpired) this.reject(mail, `retry_timeout has passed: ${reply}`);
    else if (kind === 'permanent') this.reject(mail, reply);
    else this.defer(mail, reply);
  }

  /** The mail is deferred too, in case it is the cause. */
  private onFault(mail: Mail, fault: Error): Promise<void> {
    this.relay.close();
    this.task.count('relay_faults');
    this.task.setOutage(fault.message);
    this.defer(mail, `relay ${this.outbox.relayHost}: ${fault.message}`);
    return new Promise((resolve) => this.task.after(pauseMs(RELAY_PAUSE_MS, this.faults++), resolve));
  }

  private defer(mail: Mail, reason: string): void {
    this.task.warn(`${nameOf(mail)} is deferred: ${reason}`);
    this.deferredCount++;
    this.task.after(pauseMs(MAIL_PAUSE_MS, mail.refusals++), () => {
      this.deferredCount--;
      this.task.count('retried');
      this.add(mail);
    });
  }

  private reject(mail: Mail, reason: string): void {
    this.task.warn(`${nameOf(mail)} is rejected: ${reason}`);
    this.task.count('rejected');
    mail.delivery.settle('reject');
  }
}

function pauseMs({ first, max }: typeof MAIL_PAUSE_MS, earlierPauses: number): number {
  return Math.min(first * 2 ** earlierPauses, max);
}

function nameOf({ delivery }: Mail): string {
  return `the mail to ${JSON.stringify(delivery.routingKey)}`;
}
