/**
 * Stands for a queue of an exchange in the result of routing, so that every kind of publisher can store messages there.
 * It puts each message into an envelope, and passes it on to the internal queue.
 *
 * The first message creates that queue. Meanwhile, the inlet answers `moved`, so the publishers keep their messages in
 * order and try again.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type { StoreOptions } from '../../plugin-api/exchange.ts';
import { Refusal } from '../base/refusal.ts';
import { QueueDestination } from '../exchange/binding.ts';
import type { Exchange } from '../exchange/exchange.ts';
import type { QueueOwner } from '../queue/context.ts';
import { PublishOutcome, type PublishSink } from '../queue/queue.ts';
import { UnusableQueue } from '../queue/unusable-queue.ts';
import type { SessionContext } from '../sessions/session-context.ts';
import { definitionOf } from './internal-queues.ts';

/** After a failed declaration, publishes are refused for this long. It exceeds the longest pause between their retries. */
const UNAVAILABLE_MS = 1000;

/** Implemented by `ExchangeQueues`. */
interface InletOwner {
  readonly context: SessionContext;
  readonly owner: QueueOwner;
  declare(exchange: Exchange, name: string): Promise<void>;
  wrap(exchange: Exchange, message: Message, options: StoreOptions): Message;
}

/** Returns whether a publish succeeds although a full queue has refused its message. */
export function isDroppable({ isCopy, nacksDropped }: StoreOptions): boolean {
  return isCopy === true && nacksDropped !== true;
}

export class Inlet extends UnusableQueue {
  readonly destination = new QueueDestination(this);
  /** Those of the last `route.store`. Null for the inlet of the task, whose messages are envelopes already. */
  options: StoreOptions | null = null;
  /** Copies that a full queue has refused. */
  droppedCount = 0;
  droppedAtMs = Number.NEGATIVE_INFINITY;
  /** Why the last declaration has failed. */
  refusal: string | null = null;
  private readonly queues: InletOwner;
  readonly exchange: Exchange;
  private readonly name: string;
  private readonly relays = new WeakMap<PublishSink, PublishSink>();
  private found: QueueDestination | null = null;
  private isDeclaring = false;
  private unavailableUntilMs = Number.NEGATIVE_INFINITY;

  /** @param name that of the internal queue @param id negative, so that no queue has it */
  constructor(queues: InletOwner, exchange: Exchange, name: string, id: number) {
    super({ ...definitionOf(exchange.definition.vhost, name, [], ''), id }, 'it only takes messages', queues.owner);
    this.queues = queues;
    this.exchange = exchange;
    this.name = name;
    this.destination.findStore = () => this.find();
  }

  /** Returns the internal queue, or null if it does not exist. */
  find(): QueueDestination | null {
    if (this.exchange.isGone) return null;
    if (this.found === null || this.found.isGone) {
      const { vhost, name } = this.definition;
      this.found = this.queues.context.topology.vhosts.get(vhost)?.internalQueues.get(name) ?? null;
    }
    return this.found;
  }

  override publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    const found = this.find();
    if (found === null) return this.declareQueue();
    const envelope = this.options === null ? message : this.queues.wrap(this.exchange, message, this.options);
    return this.counted(found.queue.publish(envelope, this.relayTo(sink), token));
  }

  get relayStall(): 'slow' | 'stalled' | null {
    return this.found?.queue.stall ?? null;
  }

  hurry(): void {
    this.found?.queue.hurry?.();
  }

  onSinkClosed(): void {
    this.found?.queue.onSinkClosed?.();
  }

  private relayTo(sink: PublishSink): PublishSink {
    let relay = this.relays.get(sink);
    if (relay === undefined) {
      relay = {
        onPublished: (_queue, token, outcome) => sink.onPublished(this, token, this.counted(outcome)),
        onFlow: (_queue, isOpen) => sink.onFlow(this, isOpen),
        onStalled: (_queue, isStalled) => sink.onStalled?.(this, isStalled),
        mayWait: (message, token) => sink.mayWait?.(message, token) === true,
      };
      this.relays.set(sink, relay);
    }
    return relay;
  }

  private counted(outcome: PublishOutcome): PublishOutcome {
    if (outcome !== PublishOutcome.rejected || this.options?.isCopy !== true) return outcome;
    this.droppedCount++;
    this.droppedAtMs = this.queues.context.clock.monotonicMs();
    return isDroppable(this.options) ? PublishOutcome.accepted : outcome;
  }

  private declareQueue(): PublishOutcome {
    const { clock } = this.queues.context;
    if (this.exchange.isGone) return PublishOutcome.gone;
    if (clock.monotonicMs() < this.unavailableUntilMs) return PublishOutcome.unavailable;
    if (this.isDeclaring) return PublishOutcome.moved;
    this.isDeclaring = true;
    void this.queues
      .declare(this.exchange, this.name)
      .catch((refusal: unknown) => {
        if (!(refusal instanceof Refusal)) throw refusal;
        this.refusal = refusal.message;
        this.unavailableUntilMs = clock.monotonicMs() + UNAVAILABLE_MS;
      })
      .finally(() => {
        this.isDeclaring = false;
      });
    return PublishOutcome.moved;
  }
}
