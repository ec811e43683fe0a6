/** A queue that records publishes. The test chooses their outcomes, and when pending ones are answered. */
import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { effectiveSettings, type QueueSettings } from '../../../node/broker/queue/arguments.ts';
import type { EffectivePolicy, LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import {
  type ConsumerStatus,
  PublishOutcome,
  type PublishSink,
  QueueCounters,
  type QueueReplySink,
  type QueueStatus,
} from '../../../node/broker/queue/queue.ts';
import type { Message } from '../../../proto/entry/message.ts';

export interface Taken {
  readonly message: Message;
  readonly sink: PublishSink;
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
  readonly events: string[] = [];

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

  /** Answers the oldest pending publish. */
  answer(outcome: PublishOutcome): void {
    this.answerAt(0, outcome);
  }

  answerAt(index: number, outcome: PublishOutcome): void {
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

  remove(_conditions: unknown, sink: QueueReplySink, token: number): void {
    sink.onQueueReply(this, token, { type: 'removed', count: 0 });
  }

  counts(sink: QueueReplySink, token: number): void {
    sink.onQueueReply(this, token, { type: 'counts', counts: { ready: 0, unsettled: 0, consumers: 0 } });
  }

  barrier(sink: QueueReplySink, token: number): void {
    sink.onQueueReply(this, token, { type: 'stored' });
  }

  subscribe(): void {}
  cancel(): void {}
  setFlow(): void {}
  setCredit(): void {}
  get(): void {}
  settle(): void {}
  release(): void {}
  purge(): void {}

  status(): QueueStatus {
    throw new Error('a fake queue has no status');
  }

  consumers(): readonly ConsumerStatus[] {
    return [];
  }
}
