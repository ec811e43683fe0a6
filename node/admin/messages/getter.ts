/**
 * Takes messages with basic.get for one request. They stay unacknowledged until the caller has written them, so a
 * request that fails loses no message.
 */

import { Slices } from '../../base/slices.ts';
import { SystemTimers } from '../../base/timers.ts';
import { within } from '../../base/within.ts';
import { notFound } from '../../broker/base/names.ts';
import { preconditionFailed } from '../../broker/base/refusal.ts';
import type { MemoryHolder } from '../../broker/front-end/client-memory.ts';
import type { Session } from '../../broker/front-end/session.ts';
import { FAILURE, type Queue, type QueueReplySink, SettleOutcome } from '../../broker/queue/queue.ts';
import { behaviourOf } from '../../broker/queue/settings/behaviour.ts';
import { askQueue, replyTo } from '../../network/consuming/ask-queue.ts';
import type { TakenMessage, TakenMessages } from './message-operations.ts';
import { ANSWER_MS, unavailable } from './waiting.ts';

/** Limits of one request. The message that reaches a limit is the last one. */
export const GET_COUNT_MAX = 10_000;
export const GET_BYTES_MAX = 16 * 1024 * 1024;
/** Time for the client to read the response. Then the messages are requeued. */
const READING_MS_MAX = 120_000;

/** @throws Refusal */
export function checkGet({ definition: { type, name } }: Queue): void {
  if (type === 'stream')
    throw preconditionFailed(`basic.get not supported by stream queues: browse the messages of '${name}' instead`);
}

export class Getter implements TakenMessages {
  readonly messages: TakenMessage[] = [];
  private readonly session: Session;
  private queue: Queue;
  private readonly holder: number;
  private readonly memory: MemoryHolder;
  private bytes = 0;
  private isFinished = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(session: Session, queue: Queue, holder: number, memory: MemoryHolder) {
    this.session = session;
    this.queue = queue;
    this.holder = holder;
    this.memory = memory;
  }

  async take(count: number): Promise<void> {
    const turn = new Slices();
    try {
      while (this.messages.length < Math.min(count, GET_COUNT_MAX) && (await this.takeOne())) {
        if (this.bytes >= GET_BYTES_MAX || this.memory.isBeyondShare) break;
        await turn.pause();
      }
    } catch (error) {
      this.release();
      throw error;
    }
    this.timer = setTimeout(() => this.release(), READING_MS_MAX).unref();
  }

  async finish(outcome: keyof typeof SettleOutcome): Promise<boolean> {
    if (this.isFinished) return false;
    this.release(outcome === 'requeue' ? SettleOutcome.unsent : SettleOutcome[outcome]);
    const stored = replyTo((sink) => this.queue.barrier(sink, 0));
    await within(ANSWER_MS, stored); // so that the next request sees the result on any node
    return true;
  }

  /** @returns false if the queue is empty */
  private async takeOne(): Promise<boolean> {
    const get = (queue: Queue, sink: QueueReplySink): void => {
      this.queue = queue;
      queue.get(this.holder, false, sink, 0);
    };
    const limits = { timeoutMs: ANSWER_MS, retriesMax: Number.POSITIVE_INFINITY };
    const reply = await askQueue(this.session, new SystemTimers(), this.queue, get, limits);
    if (reply.type === 'refused') throw unavailable(reply.refusal.message);
    if (reply.type === 'gone') throw notFound('queue', this.queue.definition.name, this.queue.definition.vhost);
    if (reply.type === 'got') this.add({ ...reply, behaviour: behaviourOf(this.queue) });
    return reply.type === 'got';
  }

  private add(taken: TakenMessage): void {
    const { message, isRedelivered } = taken;
    message.own();
    this.messages.push(taken);
    this.bytes += message.memoryBytes;
    this.memory.add('input', message.memoryBytes);
    if (this.session.isTraced) this.session.traceDelivery(0, this.queue.definition.name, message, isRedelivered);
  }

  /** Settles the messages. By default, they return uncounted and without a delay, because no consumer has failed. */
  private release(outcome: SettleOutcome = SettleOutcome.unsent): void {
    const change = outcome === SettleOutcome.reject ? FAILURE : undefined; // see `isRejectRetried`
    for (const { epoch, position } of this.messages) this.queue.settle(this.holder, epoch, position, outcome, change);
    this.isFinished = true;
    clearTimeout(this.timer);
    this.queue.release(this.holder);
    this.messages.length = 0;
    this.memory.end();
  }
}
