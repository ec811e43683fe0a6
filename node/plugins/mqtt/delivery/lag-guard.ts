/**
 * Limits the backlog of a QoS 0 subscriber. While its socket is full, messages wait in its queue, so a burst loses
 * nothing. If more than `mqtt.mailbox_soft_limit` messages wait, and the client has stalled or is far behind, they are
 * discarded until the socket has room again.
 */
import { MESSAGE_OVERHEAD_BYTES, type Message } from '../../../../proto/entry/message.ts';
import type { TimerHandle } from '../../../base/timers.ts';
import type { Queue, QueueReply, QueueReplySink } from '../../../broker/queue/queue.ts';
import type { MqttClient } from '../connection/client.ts';
import type { QueueConsumer } from './queue-consumer.ts';

/** A client has stalled if its deliveries were paused for this time without a break. */
export const STALL_MS = 5000;
/** The backlog at which a client is far behind: about 140,000 small messages. */
const LAG_BYTES_MAX = 64 * 1024 * 1024;
const CHECK_MS = 100;

export class LagGuard implements QueueReplySink {
  isDiscarding = false;
  private readonly client: MqttClient;
  private readonly consumer: QueueConsumer;
  private timer: TimerHandle | null = null;
  private isPaused = false;
  private pausedMs = 0;
  /**
   * The moving average of the message size. It is needed because a queue on another node reports only its message
   * count.
   */
  private messageBytes = MESSAGE_OVERHEAD_BYTES;
  private isReported = false;

  constructor(client: MqttClient, consumer: QueueConsumer) {
    this.client = client;
    this.consumer = consumer;
  }

  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused;
    if (isPaused) {
      // The timer continues during breaks, so that a client with many short pauses is checked too.
      this.timer ??= this.client.context.node.timers.after(CHECK_MS, () => this.check());
      return;
    }
    this.isDiscarding = false;
    this.pausedMs = 0;
  }

  /** Returns whether a message must be discarded. Called for every message of the queue. Hot path. */
  discards(message: Message): boolean {
    this.messageBytes += (message.memoryBytes - this.messageBytes) >> 6;
    if (this.isDiscarding) this.consumer.queue.counters.dropped++;
    return this.isDiscarding;
  }

  onQueueReply(_queue: Queue, _token: number, reply: QueueReply): void {
    this.timer = null;
    if (!this.isPaused) return;
    const ready = reply.type === 'counts' ? reply.counts.ready : 0;
    const isSlow = this.pausedMs >= STALL_MS || ready * this.messageBytes > LAG_BYTES_MAX;
    this.isDiscarding = isSlow && ready > this.client.context.settings.mailboxSoftLimit;
    if (this.isDiscarding && !this.isReported) {
      this.isReported = true;
      this.client.connection.warn(`QoS 0 messages are discarded, because the client is ${ready} messages behind`);
    }
    this.consumer.updateFlow();
  }

  private check(): void {
    if (!this.isPaused || this.isDiscarding) {
      this.timer = null;
      return;
    }
    this.pausedMs += CHECK_MS;
    this.consumer.queue.counts(this, 0);
  }
}
