/**
 * Gives messages to the queues of MQTT subscriptions with QoS 0. These promise "at most once", so no publisher waits
 * for such a queue or learns of its refusal. All publishers of a node share one instance.
 *
 * Back-pressure of a queue, or the alarm of its node, is absorbed up to a limit. Above it, the queue loses messages
 * until it has room again. A queue may take as much of the limit as remains free, so a stalled queue always leaves room
 * for the others.
 *
 * Source: MQTT 5, section 4.3.1; Choudhury and Hahne, dynamic queue length thresholds.
 */

import { resourceText } from '../../../proto/base/resource-text.ts';
import type { Message } from '../../../proto/entry/message.ts';
import type { PeerBlock } from '../alarms/peer-alarms.ts';
import type { QueueDestination } from '../exchange/binding.ts';
import type { PublisherSink } from '../front-end/session.ts';
import type { PublishTarget } from './publish-target.ts';
import { QueueWriter, type QueueWriterContext } from './queue-writer.ts';

/** Limit on the messages that all queues have got during their back-pressure. One queue can use half of it. */
export const EXCESS_BYTES_MAX = 64 * 1024 * 1024;

export class BestEffortWriter {
  /** The context of the writers that take the place of the publishers. No client waits for their commits. */
  readonly context: QueueWriterContext;
  readonly onNote: (text: string) => void;
  excessBytes = 0;

  constructor(
    context: Pick<QueueWriterContext, 'clock' | 'turn' | 'deadlines' | 'peerAlarms'>,
    onNote: (text: string) => void,
  ) {
    this.onNote = onNote;
    this.context = { ...context, store: { hurry: () => {} }, bestEffort: null };
  }

  /** Hot path. */
  write(destination: QueueDestination, message: Message): void {
    destination.bestEffortInput ??= new BestEffortInput(this, destination);
    destination.bestEffortInput.write(message);
  }
}

/** The only publisher of one queue on this node. It keeps the order across a change of leader, and ignores results. */
class BestEffortInput implements PublisherSink {
  private readonly shared: BestEffortWriter;
  private readonly writer: QueueWriter;
  private readonly targets: readonly PublishTarget[];
  private lastToken = 0;
  private isFlowOpen = true;
  private isBlocked = false;
  private excessBytes = 0;
  private isLossReported = false;

  constructor(shared: BestEffortWriter, destination: QueueDestination) {
    this.shared = shared;
    this.writer = new QueueWriter(shared.context, this);
    this.targets = [this.writer.target(destination)];
  }

  write(message: Message): void {
    if (!this.isFlowOpen || this.isBlocked) {
      if (this.excessBytes >= EXCESS_BYTES_MAX - this.shared.excessBytes) {
        if (!this.isLossReported) this.reportLoss();
        return;
      }
      this.excessBytes += message.memoryBytes;
      this.shared.excessBytes += message.memoryBytes;
    }
    this.writer.write(this.targets, message, ++this.lastToken);
  }

  onPublishDone(): void {}

  onBlocked(block: PeerBlock | null): void {
    this.isBlocked = block !== null;
    this.onPublisherFlow(this.isFlowOpen);
  }

  onPublisherFlow(isOpen: boolean): void {
    this.isFlowOpen = isOpen;
    if (!isOpen || this.isBlocked) return;
    this.shared.excessBytes -= this.excessBytes;
    this.excessBytes = 0;
  }

  private reportLoss(): void {
    this.isLossReported = true;
    const { name, vhost } = this.targets[0]!.destination.queue.definition;
    this.shared.onNote(
      `${resourceText('queue', name, vhost)}: QoS 0 messages are discarded, because it cannot keep up`,
    );
  }
}
