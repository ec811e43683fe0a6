/**
 * Executes the requests of a client in their order: PUBLISH, PUBREL, SUBSCRIBE, UNSUBSCRIBE and DISCONNECT.
 *
 * A request waits in the backlog while an earlier one is incomplete. A publish also waits during an alarm or
 * back-pressure. The socket is read until the backlog is full, so pings and the acknowledgements of deliveries overtake
 * the waiting requests. A blocked publisher can thus stay connected, and drain the queue that caused the alarm.
 */
import { RingQueue } from '../../../../proto/base/collections/ring-queue.ts';
import { type Flushable, TurnStage } from '../../../../proto/base/time/turn-queue.ts';
import { MESSAGE_OVERHEAD_BYTES } from '../../../../proto/entry/message.ts';
import { type Disconnect, PublishView, type Subscribe, type Unsubscribe } from '../../../../proto/mqtt/packets.ts';
import { Undecided } from '../../../access/access.ts';
import type { AlarmBoard, AlarmListener } from '../../../broker/alarms/alarm-board.ts';
import { PublishWait } from '../../../network/input/publish-wait.ts';
import { INPUT_MS_PER_TURN } from '../../../network/input/reading-gate.ts';
import type { MqttClient } from './client.ts';
import { BATCH_MAX, subscribe, unsubscribe } from './subscribing.ts';

/** Estimated memory of the backlog above which the socket is not read. */
export const BACKLOG_BYTES_MAX = 128 * 1024;
/** Further room for about 2,000 SUBSCRIBE and UNSUBSCRIBE packets. Some clients send one for each device at their start. */
const FILTER_BYTES_MAX = 1024 * 1024;

type ControlRequest = Subscribe | Unsubscribe | Disconnect | { readonly type: 'pubrel'; readonly packetId: number };

export class Requests implements Flushable, AlarmListener {
  readonly turnStage = TurnStage.input;
  readonly isDeferrable = true;
  isDirty = false;
  readonly publishWait: PublishWait;
  private readonly client: MqttClient;
  private readonly alarms: AlarmBoard;
  private readonly backlog = new RingQueue<PublishView | ControlRequest>();
  /** Counted since the backlog was last empty. */
  private backlogBytes = 0;
  /** The part of `backlogBytes` that belongs to SUBSCRIBE and UNSUBSCRIBE. */
  private filterBytes = 0;
  /** The buffer of the last waiting publish. A publish keeps its whole buffer in memory. */
  private countedBuffer: Buffer | null = null;
  private isAwaiting = false;

  constructor(client: MqttClient) {
    this.client = client;
    this.publishWait = new PublishWait(client.context.node, this, null);
    this.alarms = client.context.node.broker.alarms;
  }

  /** Hot path. @throws MqttError, Refusal */
  onPublish(view: PublishView): void {
    if (this.isIdle && this.tryPublish(view)) return;
    const bytes = view.bytes === this.countedBuffer ? 0 : view.bytes.length;
    this.countedBuffer = view.bytes;
    this.defer(view.copy(), bytes);
  }

  /** @throws MqttError */
  onRequest(request: ControlRequest): void {
    if (this.isIdle) {
      this.execute(request);
      return;
    }
    const filters = filtersOf(request);
    const bytes = filters.reduce((sum, filter) => sum + filter.length, 0);
    if (filters.length > 0) this.filterBytes += MESSAGE_OVERHEAD_BYTES + bytes;
    this.defer(request, bytes);
  }

  /** Continues at the end of the turn. Call it when a reason to wait has gone, or the input has ended. */
  proceed(): void {
    this.client.context.node.broker.turn.markDirty(this);
  }

  onAlarm(): void {
    this.proceed();
  }

  close(): void {
    this.publishWait.end();
    this.backlog.clear();
  }

  flush(): void {
    const { connection } = this.client;
    try {
      this.executeBacklog();
    } catch (error) {
      // Expected: an invalid or refused request. `fail` rethrows any other error, because that is a bug.
      connection.fail(error);
    }
    if (!this.isIdle || connection.isEnded) return;
    const { input } = connection;
    this.backlogBytes = 0;
    this.filterBytes = 0;
    this.countedBuffer = null;
    input.setWaitingBytes(0);
    input.resume('backlog');
    if (input.endCause === null || !input.isReading) return;
    if (connection.state !== 'leaving') connection.warn(`connection lost: ${input.endCause}`);
    this.client.noteEnd(`the connection was lost: ${input.endCause}`);
    connection.end();
  }

  private get isIdle(): boolean {
    return this.backlog.length === 0 && !this.isAwaiting;
  }

  private defer(request: PublishView | ControlRequest, bytes: number): void {
    this.backlog.push(request);
    this.backlogBytes += MESSAGE_OVERHEAD_BYTES + bytes;
    const { input } = this.client.connection;
    const bytesMax = BACKLOG_BYTES_MAX + Math.min(this.filterBytes, FILTER_BYTES_MAX);
    if (this.backlogBytes > bytesMax) input.pause('backlog', 'earlier requests');
    input.setWaitingBytes(this.backlogBytes);
  }

  private executeBacklog(): void {
    const { clock } = this.client.context.node.broker;
    const untilMs = clock.monotonicMs() + INPUT_MS_PER_TURN;
    for (let next = this.backlog.peek(); next !== null && !this.isAwaiting; next = this.backlog.peek()) {
      if (next instanceof PublishView && !this.tryPublish(next)) return;
      this.backlog.shift();
      if (!(next instanceof PublishView)) this.execute(next);
      this.publishWait.end();
      if (clock.monotonicMs() < untilMs) continue;
      this.proceed();
      return;
    }
  }

  private execute(request: ControlRequest): void {
    if (request.type === 'pubrel') this.client.exactlyOnce.onPubrel(request.packetId);
    else if (request.type === 'subscribe') this.waitFor(subscribe(this.client, this.withFollowing(request)));
    else if (request.type === 'unsubscribe') this.waitFor(unsubscribe(this.client, this.withFollowing(request)));
    else this.client.onDisconnect(request);
  }

  /** Returns a packet and those of its type that follow in the backlog, up to one that repeats a filter. */
  private withFollowing<Packet extends Subscribe | Unsubscribe>(first: Packet): Packet[] {
    const packets = [first];
    const filters = new Set(filtersOf(first));
    const isAlike = (next: PublishView | ControlRequest | null): next is Packet =>
      next !== null && !(next instanceof PublishView) && next.type === first.type;
    for (let next = this.backlog.peek(); isAlike(next) && filters.size < BATCH_MAX; next = this.backlog.peek()) {
      const added = filtersOf(next);
      if (added.some((filter) => filters.has(filter))) break;
      for (const filter of added) filters.add(filter);
      packets.push(next);
      this.backlog.shift();
    }
    return packets;
  }

  /** Returns false if the publish has to wait. */
  private tryPublish(view: PublishView): boolean {
    const { publishing, connection } = this.client;
    const isBlocked = this.alarms.reason !== null || !publishing.hasRoom;
    const isLeftOut = view.qos > 0 && connection.state === 'leaving';
    if (isBlocked && !isLeftOut && connection.input.endCause === null) {
      this.publishWait.begin(this.alarms.reason ?? publishing.publisher.pauseReason);
      return false;
    }
    try {
      // A client that has disconnected will resend its unacknowledged messages, but not those with QoS 0.
      if (isLeftOut || (isBlocked && (view.qos > 0 || this.alarms.isMemoryCritical))) publishing.discard(view);
      else publishing.publish(view);
      return true;
    } catch (error) {
      if (!(error instanceof Undecided)) throw error;
      this.waitFor(error.decided);
      return false;
    }
  }

  private waitFor(work: Promise<void>): void {
    this.isAwaiting = true;
    // Rejected only by a bug: refusals are answered to the client.
    void work.then(() => {
      this.isAwaiting = false;
      this.proceed();
    });
  }
}

function filtersOf(request: ControlRequest): readonly string[] {
  if (request.type === 'subscribe') return request.subscriptions.map(({ filter }) => filter);
  return request.type === 'unsubscribe' ? request.filters : [];
}
