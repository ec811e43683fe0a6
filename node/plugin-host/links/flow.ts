/**
 * Forwards the messages of one consumer to an outlet.
 *
 *   delivered --> unsent --> in flight --confirmed--> acknowledged, in ranges
 *                    ^           | refused
 *                    '-- pause --'
 *
 * A refused message is not requeued, because that would count towards the delivery limit of its queue. After a pause, one
 * message is sent, and each confirm allows one more. So a message that closes the channel repeats few others.
 */
import type { BasicDeliver, BasicReturn } from '../../../proto/amqp091/methods.generated.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import type * as api from '../../plugin-api/index.ts';
import type { TaskRun } from '../tasks/task-run.ts';
import { ForwardedMessage, typedTable } from './changes.ts';
import type { BrokerError, ChannelUser, Content, LinkChannel } from './channel.ts';
import type { LinkConnection } from './connection.ts';
import { ChannelOutlet, type Outgoing, type Outlet, type OutletUser, QueueOutlet } from './outlets.ts';

const UNCONFIRMED_BYTES_MAX = 16 * 1024 * 1024;
const BYTES_PER_MESSAGE = 512;
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 10_000;
/** Pause between two checks of a missing lease. */
const LEASE_MS = 5;

interface Held extends Outgoing {
  readonly tag: number;
  readonly atMs: number;
  /** True if the source may forget the message. */
  isDone: boolean;
}

export class Flow implements api.Flow, ChannelUser, OutletUser<Held> {
  readonly ended: Promise<void>;
  private readonly run: TaskRun;
  private readonly source: LinkConnection;
  private readonly options: api.Forwarding;
  private readonly channel: LinkChannel;
  private readonly outlet: Outlet<Held>;
  /** These three are in the order of delivery. */
  private readonly unconfirmed = new Set<Held>();
  private readonly unsent = new RingQueue<Held>();
  private readonly unacknowledged = new RingQueue<Held>();
  private unconfirmedBytes = 0;
  private inFlight = 0;
  private inFlightMax = Number.POSITIVE_INFINITY;
  private confirmedCount = 0;
  /** The number of deliveries that are still wanted. The source takes back further ones when the channel closes. */
  private left: number;
  private consumerTag = '';
  private state: 'sending' | 'refused' | 'pausing' = 'sending';
  private pauseMs = PAUSE_MS_MIN;
  private ending: 'no' | 'cancelling' | 'cancelled' | 'closing' = 'no';
  private isStopped = false;
  private hasDropped = false;
  private isDue = false;
  private onEnded: () => void = () => {};

  constructor(source: LinkConnection, to: LinkConnection | string, options: api.Forwarding) {
    this.run = source.run;
    this.source = source;
    this.left = options.limit ?? Number.POSITIVE_INFINITY;
    // Without acknowledgements, the source would not take back the deliveries beyond the limit.
    const needsAcks = options.ackMode === 'no-ack' && Number.isFinite(this.left);
    this.options = needsAcks ? { ...options, ackMode: 'on-publish' } : options;
    this.channel = source.openChannel(this);
    this.outlet = typeof to === 'string' ? new QueueOutlet(this.run, to, this) : new ChannelOutlet(to, this);
    this.ended = new Promise((resolve) => {
      this.onEnded = resolve;
    });
  }

  async start(): Promise<this> {
    const { run, channel, unconfirmed } = this;
    const { queue, prefetch, ackMode, consumerTag } = this.options;
    for (const name of ['forwarded', 'refused', 'unroutable', 'skipped']) run.count(name, 0);
    run.gauge('unconfirmed', () => unconfirmed.size);
    run.gauge('oldest_unconfirmed_ms', () => {
      const [oldest] = unconfirmed;
      return oldest === undefined ? 0 : Math.round(this.nowMs - oldest.atMs);
    });
    run.gauge('blocked', () => Number(this.outlet.isBlocked || (this.pauseMs > PAUSE_MS_MIN && unconfirmed.size > 0)));
    const prefetchCount = this.left < 65_536 ? Math.min(prefetch || this.left, this.left) : prefetch;
    channel.tell({ name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false });
    this.consumerTag = consumerTag || `task-${run.kind}`;
    if (this.left === 0) this.cancel();
    else {
      const flags = { noLocal: false, noAck: ackMode === 'no-ack', exclusive: false, noWait: false };
      const table = typedTable(this.options.arguments);
      await channel.call({ name: 'basic.consume', queue, consumerTag: this.consumerTag, ...flags, arguments: table });
    }
    return this;
  }

  stop(): Promise<void> {
    this.isStopped = true;
    this.cancel();
    this.schedule();
    return this.ended;
  }

  onMessage(method: BasicDeliver | BasicReturn, content: Content): void {
    if (this.left === 0 || method.name !== 'basic.deliver') return;
    if (--this.left === 0) this.cancel();
    const message = new ForwardedMessage(method, content.properties);
    const changes = this.options.change(message);
    const { exchange = method.exchange, routingKey = method.routingKey } = changes ?? {};
    const held = { exchange, routingKey, content, tag: method.deliveryTag, atMs: this.nowMs, isDone: changes === null };
    if (this.options.ackMode !== 'no-ack') this.unacknowledged.push(held);
    this.schedule();
    if (changes === null) this.run.count('skipped');
    else {
      content.properties = message.changedProperties(changes);
      this.unconfirmed.add(held);
      this.unsent.push(held);
      this.unconfirmedBytes += bytesOf(held);
    }
  }

  onLost(error: BrokerError): void {
    this.run.fail(error);
  }

  onOutcome(held: Held, refusal: string | null): void {
    this.inFlight--;
    this.schedule();
    if (refusal === null) {
      held.isDone = true;
      this.unconfirmed.delete(held);
      this.unconfirmedBytes -= bytesOf(held);
      this.confirmedCount++;
      this.inFlightMax++;
      if (this.state === 'sending') this.pauseMs = PAUSE_MS_MIN;
      return;
    }
    this.run.count('refused');
    if (this.state === 'sending') this.run.warn(refusal);
    this.state = 'refused';
  }

  onUnroutable(exchange: string, routingKey: string): void {
    // The broker does not say which message it returns, so none of the later confirms can be trusted.
    const text = `exchange '${exchange}' has no route for the key '${routingKey}'`;
    if (this.options.isRouteRequired) return void this.run.fail(text);
    if (!this.hasDropped) this.run.warn(`a message was dropped: ${text}`);
    this.hasDropped = true;
    this.run.count('unroutable');
  }

  private get nowMs(): number {
    return this.run.context.broker.clock.monotonicMs();
  }

  private schedule(): void {
    if (this.isDue) return;
    this.isDue = true;
    queueMicrotask(this.guardedStep);
  }

  private readonly guardedStep = (): void => this.run.guard(() => this.step());

  private step(): void {
    if (!this.run.mayAct()) {
      this.limitInput();
      return void this.run.after(LEASE_MS, this.guardedStep);
    }
    this.isDue = false;
    if (this.ending === 'closing') return;
    const isGivingUp = this.isStopped && this.state !== 'sending' && this.options.ackMode === 'on-confirm';
    if (isGivingUp) this.left = 0;
    if (this.state === 'refused' && this.inFlight === 0) this.pause();
    while (this.state === 'sending' && this.inFlight < this.inFlightMax && this.unsent.length > 0) {
      const held = this.unsent.shift()!;
      held.isDone ||= this.options.ackMode !== 'on-confirm';
      this.inFlight++;
      this.outlet.send(held);
    }
    this.acknowledge();
    this.limitInput();
    if (this.ending !== 'cancelled' || this.inFlight > 0 || (this.unconfirmed.size > 0 && !isGivingUp)) return;
    this.ending = 'closing';
    this.unconfirmed.clear();
    Promise.all([this.channel.close(), this.outlet.close()]).then(this.onEnded, this.run.fail);
  }

  private limitInput(): void {
    this.source.setPaused(this.unconfirmedBytes >= UNCONFIRMED_BYTES_MAX && this.left > 0);
  }

  private acknowledge(): void {
    const { unacknowledged, confirmedCount } = this;
    let deliveryTag = 0;
    while (unacknowledged.peek()?.isDone === true) deliveryTag = unacknowledged.shift()!.tag;
    if (deliveryTag > 0) this.channel.send({ name: 'basic.ack', deliveryTag, multiple: true });
    if (confirmedCount === 0) return;
    this.confirmedCount = 0;
    this.run.count('forwarded', confirmedCount);
    this.options.onForwarded?.(confirmedCount);
  }

  private pause(): void {
    const { unacknowledged, unsent } = this;
    // Confirmed messages behind a refused one must not wait for it.
    for (let count = unacknowledged.length; count > 0; count--) {
      const held = unacknowledged.shift()!;
      if (held.isDone) this.channel.send({ name: 'basic.ack', deliveryTag: held.tag, multiple: false });
      else unacknowledged.push(held);
    }
    unsent.clear();
    for (const held of this.unconfirmed) unsent.push(held);
    this.state = 'pausing';
    this.run.after(this.pauseMs, () => {
      this.state = 'sending';
      this.inFlightMax = 1;
      this.schedule();
    });
    this.pauseMs = Math.min(this.pauseMs * 2, PAUSE_MS_MAX);
  }

  private cancel(): void {
    if (this.ending !== 'no') return;
    this.ending = 'cancelling';
    this.channel.call({ name: 'basic.cancel', consumerTag: this.consumerTag, noWait: false }).then(() => {
      this.ending = 'cancelled';
      this.schedule();
    }, this.run.fail);
  }
}

function bytesOf({ content }: Held): number {
  return content.bodyBytes + content.properties.length + BYTES_PER_MESSAGE;
}
