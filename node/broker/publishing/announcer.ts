/**
 * Publishes messages of the broker itself, such as events and log lines, to exchanges.
 *
 * Publishing happens at the end of the turn, so any code may announce a message. The number per turn is limited. There
 * is no back-pressure: messages are dropped if too many wait, and for each queue that does not keep up. Drops are logged.
 * They wait for a queue that is down.
 */
import { encodeProperties, type Properties } from '../../../proto/amqp091/properties.ts';
import { RingQueue } from '../../../proto/base/collections/ring-queue.ts';
import { type Flushable, TurnStage } from '../../../proto/base/time/turn-queue.ts';
import type { Message } from '../../../proto/entry/message.ts';
import { PublishResult } from '../front-end/session.ts';
import type { Router } from '../topology/router.ts';
import type { Topology } from '../topology/topology.ts';
import { ownPublisher } from './own-publisher.ts';
import type { PublishLine } from './publish-line.ts';
import { PENDING_COUNT_MAX, QueueWriter, type QueueWriterContext, UNHEARD } from './queue-writer.ts';

/** Maximum number of announcements that wait to be published. */
export const WAITING_MAX = 10_000;
/** Maximum number of announcements published in one turn: about a millisecond of work. */
const PER_TURN_MAX = 100;

export interface AnnouncedMessage {
  readonly routingKey: string;
  readonly properties: Partial<Properties>;
  readonly body: Buffer;
  /** If present, the other bound queues do not get the message. */
  readonly queues?: ReadonlySet<string>;
}

export interface Announcement {
  readonly vhost: string;
  readonly exchange: string;
  /** Called when the messages are published. */
  readonly messages: () => readonly AnnouncedMessage[];
}

export class Announcer implements Flushable {
  readonly turnStage = TurnStage.queues;
  isDirty = false;
  private droppedCount = 0;
  private readonly context: QueueWriterContext & {
    readonly topology: Pick<Topology, 'vhosts'>;
    readonly router: Router;
  };
  private readonly publish: ReturnType<typeof ownPublisher>;
  private readonly waiting = new RingQueue<Announcement>();
  /** The messages that a queue has not answered yet, by their tokens. */
  private readonly pending = new Map<number, { readonly message: Message; readonly lines: readonly PublishLine[] }>();

  constructor(context: Announcer['context']) {
    this.context = context;
    const sink = { ...UNHEARD, onPublishDone: (token: number) => void this.pending.delete(token) };
    const writer = new QueueWriter(context, sink, 'forwarder');
    const write: QueueWriter['write'] = (lines, message, token) => {
      const result = writer.write(lines, message, token);
      if (result === PublishResult.pending) this.pending.set(token, { message, lines });
      return result;
    };
    this.publish = ownPublisher({ lineTo: (queue) => writer.lineTo(queue), write }, context.router, hasRoom);
  }

  /** Returns whether the exchange exists and anything is bound to it. */
  isWanted(vhost: string, exchange: string): boolean {
    return (this.context.topology.vhosts.get(vhost)?.exchanges.get(exchange)?.bindingsFrom.size ?? 0) > 0;
  }

  announce(announcement: Announcement): void {
    if (this.waiting.length < WAITING_MAX) this.waiting.push(announcement);
    else this.countDrop(announcement.exchange);
    this.context.turn.markDirty(this);
  }

  /** Returns the messages that wait for queues which take nothing at present, oldest first, with the names of those queues. */
  stranded(): { readonly message: Message; readonly queues: readonly string[] }[] {
    // A queue answers in order, so the pending messages of a line are its newest ones.
    const rest = new Map<PublishLine, number>();
    const isStranded = (line: PublishLine): boolean => {
      const count = rest.get(line) ?? (line.stuckText === null ? 0 : line.pendingCount);
      rest.set(line, count - 1);
      return count > 0;
    };
    const newestFirst = [...this.pending.values()].reverse().map(({ message, lines }) => {
      return { message, queues: lines.filter(isStranded).map(({ destination }) => destination.queue.definition.name) };
    });
    return newestFirst.filter(({ queues }) => queues.length > 0).reverse();
  }

  flush(): void {
    for (let left = PER_TURN_MAX; left > 0 && this.waiting.length > 0; left--) this.publishAll(this.waiting.shift()!);
    if (this.waiting.length > 0) this.context.turn.markDirty(this);
  }

  /** Drops are logged when their count reaches 1, 10, 100 and so on. */
  private countDrop(exchange: string): void {
    if (!Number.isInteger(Math.log10(++this.droppedCount))) return;
    this.context.memory.onNote(`exchange '${exchange}' can't keep up; messages dropped so far: ${this.droppedCount}`);
  }

  private publishAll({ vhost: vhostName, exchange: name, messages }: Announcement): void {
    const vhost = this.context.topology.vhosts.get(vhostName);
    const exchange = vhost?.exchanges.get(name);
    if (vhost === undefined || exchange === undefined || exchange.bindingsFrom.size === 0) return;
    for (const { routingKey, properties, body, queues } of messages()) {
      const isPersistent = properties.deliveryMode === 2;
      const result = this.publish(
        vhost,
        exchange,
        routingKey,
        encodeProperties(properties),
        body,
        isPersistent,
        queues,
      );
      if (result.hasDropped) this.countDrop(name);
      exchange.counters.publishIn++;
      exchange.counters.publishOut += result.count;
    }
  }
}

/** A queue may be down for days, so events leave most of the room to the messages of clients. */
function hasRoom({ isPaused, pendingCount, state, share }: PublishLine): boolean {
  return !isPaused && pendingCount < PENDING_COUNT_MAX && (state !== 'down' || share.memory.freeBytes(1 / 4) > 0);
}
