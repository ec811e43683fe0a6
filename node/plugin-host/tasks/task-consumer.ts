/**
 * The consumer of a task. It continues with the next leader of its queue; any other end of the subscription fails the
 * run. Deliveries wait for a microtask, so that the plugin is never called from inside a queue.
 */
import type { Message } from '../../../proto/entry/message.ts';
import type {
  CancelReason,
  ConsumerSink,
  HolderId,
  Queue,
  QueueReply,
  SettleOutcome,
} from '../../broker/queue/queue.ts';
import type { QueueDestination } from '../../broker/vhost.ts';
import type { Delivery } from '../../plugin-api/index.ts';
import { invalid, outcomeOf } from '../listener/values.ts';
import type { TaskRun } from './task-run.ts';

const PREFETCH_MAX = 65_535;
const ENDS: Readonly<Record<CancelReason, string>> = {
  'queue-deleted': 'was deleted',
  failover: 'has moved',
  unavailable: 'is unavailable',
};

export interface Held extends Pick<Delivery, 'isRedelivered' | 'settle'> {
  readonly message: Message;
  readonly epoch: number;
  readonly position: number;
}

export class TaskConsumer implements ConsumerSink {
  queue: Queue | null = null;
  private readonly run: TaskRun;
  private readonly limits: { readonly prefetch: number; readonly bytesMax: number };
  private readonly handler: (held: Held) => unknown;
  private readonly holder: HolderId;
  /** By position. */
  private readonly held = new Map<number, Held>();
  private heldBytes = 0;
  private arrived: Held[] = [];

  constructor(run: TaskRun, limits: TaskConsumer['limits'], handler: TaskConsumer['handler']) {
    const { prefetch, bytesMax } = limits;
    if (!Number.isInteger(prefetch) || prefetch < 0 || prefetch > PREFETCH_MAX) {
      throw invalid('prefetch', `an integer from 0 to ${PREFETCH_MAX}`);
    }
    if (!(bytesMax > 0)) throw invalid('bytesMax', 'a positive number');
    this.run = run;
    this.limits = limits;
    this.handler = handler;
    this.holder = run.context.broker.nextHolderId();
  }

  subscribe({ queue }: QueueDestination): void {
    const { run, holder } = this;
    if (run.isOver) return;
    this.queue = queue;
    const request = {
      holder,
      isCancelledOnFailover: false,
      consumerTag: `task-${run.kind}`,
      isAutoAck: false,
      isExclusive: false,
      priority: 0,
      prefetch: this.limits.prefetch,
      ackTimeoutMs: 0,
      description: { connectionName: '', channelNumber: 0, user: 'rmq-internal', arguments: {} },
    };
    run.onEnd(() => queue.release(holder));
    queue.subscribe(request, this, this, 0);
  }

  onQueueReply(_queue: Queue, _token: number, reply: QueueReply): void {
    if (reply.type === 'refused') this.lose(`cannot be consumed: ${reply.refusal.message}`);
    else if (reply.type !== 'subscribed') this.lose(ENDS[reply.type === 'gone' ? 'queue-deleted' : 'failover']);
  }

  onDelivery(_holder: HolderId, epoch: number, position: number, message: Message, isRedelivered: boolean): void {
    // A new leader delivers a held message again if it has learned of the holder too late.
    if (this.held.get(position)?.epoch === epoch) return;
    message.own();
    let isSettled = false;
    const settle: Held['settle'] = (name) => {
      const outcome = outcomeOf(name);
      if (!isSettled) this.run.act(() => this.settle(held, outcome));
      isSettled = true;
    };
    const held = { message, epoch, position, isRedelivered, settle };
    this.held.set(position, held);
    this.addBytes(message.memoryBytes);
    if (this.arrived.push(held) === 1) queueMicrotask(this.passOn);
  }

  onCancelled(_holder: HolderId, reason: CancelReason): void {
    this.lose(ENDS[reason]);
  }

  onAckTimeout(_holder: HolderId, timeoutMs: number): void {
    this.lose(`has taken back a message after its consumer timeout of ${timeoutMs} ms`);
  }

  private readonly passOn = (): void => {
    const { arrived } = this;
    this.arrived = [];
    for (const held of arrived) this.run.guard(() => this.handler(held));
  };

  private settle(held: Held, outcome: SettleOutcome): void {
    if (this.held.get(held.position) === held) this.held.delete(held.position);
    this.queue?.settle(this.holder, held.epoch, held.position, outcome);
    this.addBytes(-held.message.memoryBytes);
  }

  private addBytes(bytes: number): void {
    const wasOpen = this.heldBytes < this.limits.bytesMax;
    this.heldBytes += bytes;
    if (wasOpen !== this.heldBytes < this.limits.bytesMax) this.queue?.setFlow(this.holder, !wasOpen);
  }

  private lose(what: string): void {
    this.run.after(0, () => this.run.fail(`queue '${this.queue?.definition.name}' ${what}`));
  }
}
