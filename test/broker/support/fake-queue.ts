/** A queue that records its calls. The test chooses the answers to publishes and requests, and when they arrive. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { QueueCounters } from '../../../node/broker/meters/queue-counters.ts';
import type { LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import {
  type ConsumerSink,
  type HolderId,
  PublishOutcome,
  type PublishSink,
  type QueueReply,
  type QueueReplySink,
  type RemoveConditions,
  type SettleOutcome,
  type SubscribeRequest,
} from '../../../node/broker/queue/queue.ts';
import {
  type EffectivePolicy,
  effectiveSettings,
  type QueueSettings,
} from '../../../node/broker/queue/settings/arguments.ts';
import type { Message } from '../../../proto/entry/message.ts';

export interface Taken {
  readonly message: Message;
  readonly sink: PublishSink;
  readonly token: number;
}

interface Waiting {
  readonly call: string;
  readonly sink: QueueReplySink;
  readonly token: number;
}

export class FakeQueue implements LiveQueue {
  readonly counters = new QueueCounters();
  definition: QueueDefinition;
  policy: EffectivePolicy;
  settings: QueueSettings;
  readonly readyCount = 0;
  readonly unsettledCount = 0;
  readonly consumerCount = 0;
  /** The outcomes of the next publishes. The last one repeats. */
  outcomes: PublishOutcome[] = [PublishOutcome.accepted];
  /** Called during each publish. */
  onPublish: ((taken: Taken) => void) | null = null;
  /** All publishes, regardless of their outcome. */
  readonly asked: Taken[] = [];
  /** The publishes whose outcome was `accepted` or `pending`. */
  readonly taken: Taken[] = [];
  readonly pending: Taken[] = [];
  /** The calls of the topology. */
  readonly events: string[] = [];
  /** The requests of clients, and their changes of flow. */
  readonly calls: string[] = [];
  readonly settled: { readonly holder: HolderId; readonly position: number; readonly outcome: SettleOutcome }[] = [];
  readonly waiting: Waiting[] = [];
  /** If false, requests stay unanswered until the test calls `answer`. */
  answersAtOnce = true;
  consumer: ConsumerSink | null = null;
  request: SubscribeRequest | null = null;
  isFlowOpen = true;
  /** Holder of the last get or subscribe. */
  askedBy: HolderId = -1;
  readonly released: HolderId[] = [];
  replies: Record<string, QueueReply> = {
    subscribe: { type: 'subscribed' },
    cancel: { type: 'cancelled' },
    get: { type: 'empty' },
    counts: { type: 'counts', counts: { ready: 0, unsettled: 0, consumers: 0 } },
    purge: { type: 'purged', count: 0 },
    remove: { type: 'removed', count: 0 },
    barrier: { type: 'stored' },
  };

  constructor(definition: QueueDefinition, policy: EffectivePolicy) {
    this.definition = definition;
    this.policy = policy;
    this.settings = effectiveSettings(definition, policy);
  }

  readonly isLed = true;

  get id(): number {
    return this.definition.id;
  }

  publish(message: Message, sink: PublishSink, token: number): PublishOutcome {
    const taken = { message, sink, token };
    this.asked.push(taken);
    this.onPublish?.(taken);
    const outcome = this.outcomes.length > 1 ? this.outcomes.shift()! : this.outcomes[0]!;
    if (outcome === PublishOutcome.pending) this.pending.push(taken);
    if (outcome === PublishOutcome.pending || outcome === PublishOutcome.accepted) this.taken.push(taken);
    return outcome;
  }

  /** Answers a pending publish, by default the oldest. */
  answerPublish(outcome: PublishOutcome, index = 0): void {
    const [publish] = this.pending.splice(index, 1);
    if (publish === undefined) throw new Error(`queue '${this.definition.name}' has no pending publish ${index}`);
    publish.sink.onPublished(this, publish.token, outcome);
  }

  start(): void {
    this.events.push('start');
  }

  onDefinition(definition: QueueDefinition, policy: EffectivePolicy): void {
    this.definition = definition;
    this.policy = policy;
    this.settings = effectiveSettings(definition, policy);
    this.events.push('definition');
  }

  onDeleted(): void {
    this.events.push('deleted');
  }

  touch(): void {
    this.events.push('touch');
  }

  private ask(call: string, sink: QueueReplySink, token: number): void {
    this.calls.push(call);
    this.waiting.push({ call, sink, token });
    if (this.answersAtOnce) this.answer();
  }

  /** Answers the oldest pending request with `reply`, by default with its entry in `replies`. */
  answer(reply: QueueReply | null = null): void {
    const { call, sink, token } = this.waiting.shift()!;
    sink.onQueueReply(this, token, reply ?? this.replies[call]!);
  }

  deliver(position: number, message: Message, isRedelivered = false): void {
    this.consumer!.onDelivery(this.request!.holder, 1, position, message, isRedelivered, 0);
  }

  subscribe(request: SubscribeRequest, consumer: ConsumerSink, sink: QueueReplySink, token: number): void {
    this.consumer = consumer;
    this.request = request;
    this.askedBy = request.holder;
    this.ask('subscribe', sink, token);
  }

  cancel(_holder: HolderId, sink: QueueReplySink, token: number): void {
    this.ask('cancel', sink, token);
  }

  setCredit(): void {}

  setFlow(_holder: HolderId, isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    this.calls.push(isOpen ? 'open flow' : 'close flow');
  }

  get(holder: HolderId, _isAutoAck: boolean, sink: QueueReplySink, token: number): void {
    this.askedBy = holder;
    this.ask('get', sink, token);
  }

  settle(holder: HolderId, _epoch: number, position: number, outcome: SettleOutcome): void {
    this.settled.push({ holder, position, outcome });
  }

  release(holder: HolderId): void {
    this.released.push(holder);
    this.calls.push('release');
  }

  counts(sink: QueueReplySink, token: number): void {
    this.ask('counts', sink, token);
  }

  purge(sink: QueueReplySink, token: number): void {
    this.ask('purge', sink, token);
  }

  remove(_conditions: RemoveConditions, sink: QueueReplySink, token: number): void {
    this.ask('remove', sink, token);
  }

  barrier(sink: QueueReplySink, token: number): void {
    this.ask('barrier', sink, token);
  }

  status(): never {
    throw new Error('not asked for in these tests');
  }

  consumers(): readonly never[] {
    return [];
  }
}
