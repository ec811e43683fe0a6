/** One run of the task of an exchange: adds its bindings, its queues and publishing to a `TaskRun`. */
import { compareBindings } from '../../../cluster/metadata/binding-order.ts';
import { Address } from '../../../proto/entry/address.ts';
import { type Message, NO_KEYS } from '../../../proto/entry/message.ts';
import type { Binding } from '../../broker/exchange/binding.ts';
import type { Exchange } from '../../broker/exchange/exchange.ts';
import { copyOfBinding, publicExchange } from '../../broker/exchange/plugin-type.ts';
import { MessageValidator } from '../../broker/publishing/message-validator.ts';
import type { Inlet } from '../../broker/stored/inlet.ts';
import type * as api from '../../plugin-api/index.ts';
import { bodyOf, encoded, shortText } from '../listener/values.ts';
import type { TaskContext } from './context.ts';
import { StoredMessage } from './stored-message.ts';
import { TaskQueue } from './task-queue.ts';
import { type RunOwner, TaskRun } from './task-run.ts';
import { TaskWriter } from './task-writer.ts';

type NewMessage = Omit<api.OutgoingMessage, 'exchange'>;

const NO_PROPERTIES = Buffer.alloc(2);

export class ExchangeRun extends TaskRun implements api.ExchangeTask {
  readonly exchange: api.Exchange;
  /** Writes to the exchange's own queues. It ignores their back-pressure, which may last until this task consumes. */
  readonly adder = new TaskWriter(this);
  private readonly live: Exchange;
  private readonly publisher = new TaskWriter(this);
  private readonly forwarder = new TaskWriter(this, 'forwarder');
  private readonly validator = new MessageValidator('rmq-internal', [], null, 'forwarded');
  private readonly inlets = new Map<string, Inlet>();
  private readonly queues = new Map<string, TaskQueue>();
  private readonly bindingListeners: (() => unknown)[] = [];
  private readonly copies = new WeakMap<Binding, api.TaskBinding>();
  private readonly originals = new WeakMap<api.TaskBinding, Binding>();
  private sorted: readonly api.TaskBinding[] | null = null;
  /** The greatest order in a message that this node did not know, and when it first saw it. */
  private awaited = { order: 0, sinceMs: 0 };
  private isTelling = false;
  private lastAddress: Address | null = null;

  constructor(context: TaskContext, name: api.TaskName, owner: RunOwner, live: Exchange) {
    super(context, name, owner);
    this.live = live;
    this.exchange = publicExchange(live.definition, () => live.policy);
  }

  bindings(): readonly api.TaskBinding[] {
    this.sorted ??= [...this.live.bindingsFrom]
      .sort((a, b) => compareBindings(a.definition, b.definition))
      .map((binding) => {
        const copy = this.copies.get(binding) ?? { ...copyOfBinding(binding), order: binding.definition.order ?? 0 };
        this.copies.set(binding, copy);
        this.originals.set(copy, binding);
        return copy;
      });
    return this.sorted;
  }

  /** Returns whether this node has applied the creation of a binding, which may have been deleted since. */
  knowsBinding(order: number): boolean {
    const { metadata, broker, nodeTimeoutMs } = this.context;
    // An order is at least the index of its command.
    if (order <= Math.max(this.live.bindingOrder, metadata.appliedIndex)) return true;
    const nowMs = broker.clock.monotonicMs();
    if (order > this.awaited.order) this.awaited = { order, sinceMs: nowMs };
    // A lease that has begun after the arrival of the message includes the command (rule T2).
    return nowMs - this.awaited.sinceMs >= nodeTimeoutMs / 2 && this.mayAct();
  }

  onBindings(listener: () => unknown): void {
    this.bindingListeners.push(listener);
  }

  onBindingsChanged(): void {
    this.sorted = null;
    if (this.isTelling) return;
    this.isTelling = true;
    queueMicrotask(() => {
      this.isTelling = false;
      for (const listener of this.bindingListeners) this.guard(listener);
    });
  }

  onQueueCreated(): void {
    this.after(0, () => {
      for (const queue of this.queues.values()) queue.subscribe();
    });
  }

  queue(name: string): TaskQueue {
    let queue = this.queues.get(name);
    if (queue === undefined) {
      queue = new TaskQueue(this, this.context.broker.exchangeQueues.inletIn(this.inlets, this.live, name));
      this.queues.set(name, queue);
    }
    return queue;
  }

  publish(given: api.StoredMessage | NewMessage, options: api.ReleaseOptions = {}): Promise<api.PublishOutcome> {
    const isStored = given instanceof StoredMessage;
    const message = isStored ? given.released(options, this.nowMs()) : this.messageOf(given);
    const bindings = options.bindings?.map(this.originalOf) ?? null;
    const served = isStored && !options.copy ? given.served : NO_KEYS;
    const release = {
      path: isStored ? given.path : NO_KEYS,
      served,
      bindings,
      isChanged: options.headers !== undefined,
    };
    if (!isStored) this.live.counters.publishIn++;
    return this.publisher.write(message, isStored ? this.mayRelease : this.mayPublish, () =>
      this.context.broker.exchangeQueues.route(this.live, message, release, isStored && given.isMandatory),
    );
  }

  forward(
    given: NewMessage,
    { bindings }: Pick<api.ReleaseOptions, 'bindings'>,
    onOutcome: (outcome: api.PublishOutcome) => void,
  ): Promise<void> {
    const { alarms, exchangeQueues } = this.context.broker;
    const message = this.messageOf(given);
    const release = {
      path: NO_KEYS,
      served: NO_KEYS,
      bindings: bindings?.map(this.originalOf) ?? null,
      isChanged: false,
    };
    this.live.counters.publishIn++;
    return this.forwarder.forward(
      message,
      () => alarms.reason === null && this.forwarder.isFlowOpen && this.mayAct(),
      () => exchangeQueues.route(this.live, message, release, false),
      (outcome) => this.guard(() => onOutcome(outcome)),
    );
  }

  /** Returns a message for the task's own use, to which `max_message_size` does not apply. */
  recordOf(body: Uint8Array): Message {
    return this.validator.admitParts(new Address(this.name, ''), NO_PROPERTIES, Buffer.from(body));
  }

  /** @throws Refusal */
  private messageOf(given: NewMessage): Message {
    // Consumers cache the encoded delivery method for each Address object.
    if (this.lastAddress === null || this.lastAddress.routingKey !== given.routingKey) {
      this.lastAddress = new Address(this.name, shortText('routingKey', given.routingKey));
    }
    const body = bodyOf(given, this.context.maxMessageBytes);
    return this.validator.admitParts(this.lastAddress, encoded('properties and headers', given), body);
  }

  private readonly mayRelease = (): boolean => this.publisher.isFlowOpen && this.mayAct();

  private readonly mayPublish = (): boolean => this.context.broker.alarms.reason === null && this.mayRelease();

  private readonly originalOf = (copy: api.TaskBinding): Binding => {
    const original = this.originals.get(copy);
    if (original === undefined) throw new Error('bindings: expected objects of task.bindings()');
    return original;
  };
}
