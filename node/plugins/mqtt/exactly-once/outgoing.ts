/**
 * The QoS 2 deliveries to a client (MQTT 5, section 4.3.3; rules Q5 to Q9).
 *
 *   row "sent" -> PUBLISH        PUBREC -> row "released" -> PUBREL, settle        PUBCOMP, settle stored -> no row
 *
 * A message is known by (queue, epoch, position), so it is recognised if its queue delivers it again. Without a
 * journal, no step waits.
 */
import { type Queue, SettleOutcome } from '../../../broker/queue/queue.ts';
import type { ExactlyOnceDeliveries, QueuedDelivery } from '../interfaces/exactly-once.ts';
import { type Journal, type JournalRow, OUTGOING_KEY_MIN } from './journal.ts';
import { SettleWatch } from './settle-watch.ts';
import { SourceHistory } from './source-history.ts';

/** Stored in journals. */
const Stage = { sent: 0, released: 1, completed: 2 } as const;
/** The queue id in the row of a shared or retained message, whose packet id is valid on one connection only. */
const NO_QUEUE = -1;

class Exchange {
  readonly key: number;
  readonly packetId: number;
  readonly queueId: number;
  readonly epoch: number;
  readonly position: number;
  stage: number = Stage.sent;
  /** Null until the queue has given the message to this connection. */
  delivery: QueuedDelivery | null = null;
  /** True if the message is settled or is not from the session's own queue. The journal then need not recognise it. */
  isOutOfQueue: boolean;

  constructor(key: number, packetId: number, queueId: number, epoch: number, position: number) {
    this.key = key;
    this.packetId = packetId;
    this.queueId = queueId;
    this.epoch = epoch;
    this.position = position;
    this.isOutOfQueue = queueId === NO_QUEUE;
  }
}

export class Outgoing {
  private readonly deliveries: ExactlyOnceDeliveries;
  private readonly journal: Journal | null;
  /** By packet id, until PUBCOMP. */
  private readonly exchanges = new Map<number, Exchange>();
  /** Exchanges of earlier connections or terms whose message may still be in the session's queue. The next is last. */
  private readonly expected: Exchange[] = [];
  /** Completed exchanges whose journal row has not been updated yet. */
  private readonly completed = new Set<Exchange>();
  private readonly history = new SourceHistory();
  private readonly settles = new SettleWatch();
  private nextKey = OUTGOING_KEY_MIN;

  /** @param rows the outgoing exchanges of earlier connections */
  constructor(deliveries: ExactlyOnceDeliveries, journal: Journal | null, rows: readonly JournalRow[]) {
    this.deliveries = deliveries;
    this.journal = journal;
    for (const { key, values } of [...rows].sort((a, b) => a.key - b.key)) {
      const exchange = new Exchange(key, values[1]!, values[2]!, values[3]!, values[4]!);
      exchange.stage = values[0]!;
      this.onPubcomp(exchange.packetId); // a packet id is used again only after PUBCOMP
      if (exchange.stage !== Stage.completed) this.exchanges.set(exchange.packetId, exchange);
      if (!exchange.isOutOfQueue) this.expected.push(exchange);
      this.nextKey = key + 1;
    }
    this.expected.sort((a, b) => b.position - a.position);
  }

  start(): void {
    for (const exchange of this.exchanges.values()) {
      if (exchange.isOutOfQueue) exchange.stage = Stage.released;
      if (exchange.stage === Stage.released) this.deliveries.sendPubrel(exchange.packetId);
    }
  }

  isBegun(queue: Queue, epoch: number, position: number): boolean {
    return this.expected.some(
      (sent) => sent.position === position && sent.epoch === epoch && sent.queueId === queue.id,
    );
  }

  wasReceived(delivery: QueuedDelivery): boolean {
    if (this.expected.length > 0 && !delivery.isShared && this.wasReceivedEarlier(delivery)) return true;
    const known = this.history.find(delivery);
    if (known === null) return false;
    if (known === 'settled') settle(delivery);
    else this.exchanges.get(known)!.delivery = delivery;
    return true;
  }

  maySend(packetId: number, delivery: QueuedDelivery | null): boolean {
    let exchange = this.exchanges.get(packetId);
    if (exchange !== undefined && exchange === this.expected.at(-1)) this.expected.pop();
    else if (delivery === null || delivery.isShared) exchange = new Exchange(this.nextKey++, packetId, NO_QUEUE, 0, 0);
    else exchange = new Exchange(this.nextKey++, packetId, delivery.queue.id, delivery.epoch, delivery.position);
    exchange.delivery = delivery;
    this.exchanges.set(packetId, exchange);
    if (delivery !== null) this.history.onSent(delivery, packetId);
    if (this.journal === null) return true;
    this.write(exchange, () => this.deliveries.sendDeferred(packetId));
    return false;
  }

  onPubrec(packetId: number): void {
    const exchange = this.exchanges.get(packetId);
    if (exchange?.stage !== Stage.sent) return;
    exchange.stage = Stage.released;
    // The next connection releases a shared or retained message even if its row says "sent".
    if (this.journal === null || exchange.isOutOfQueue) this.release(exchange);
    else this.write(exchange, () => this.release(exchange));
  }

  onPubcomp(packetId: number): void {
    const exchange = this.exchanges.get(packetId);
    if (exchange === undefined) return;
    this.exchanges.delete(packetId);
    exchange.stage = Stage.completed;
    if (this.journal === null) return;
    if (exchange.isOutOfQueue) this.journal.forget(exchange.key);
    else this.completed.add(exchange);
  }

  /** Ends an exchange whose message the client has not accepted. The client keeps no state for it. */
  onRefused(packetId: number): void {
    const exchange = this.exchanges.get(packetId);
    if (exchange?.stage !== Stage.sent) return;
    if (exchange.delivery !== null) this.history.onSettled(exchange.delivery);
    exchange.isOutOfQueue = true;
    this.onPubcomp(packetId);
  }

  close(): void {
    this.settles.close();
    // This only spares the next connection a needless PUBREL.
    for (const exchange of this.completed) this.write(exchange, () => {});
  }

  private write({ key, stage, packetId, queueId, epoch, position }: Exchange, done: () => void): void {
    this.journal?.put(key, [stage, packetId, queueId, epoch, position], done);
  }

  private release(exchange: Exchange): void {
    if (exchange.delivery !== null) this.takeOut(exchange, exchange.delivery);
    this.deliveries.sendPubrel(exchange.packetId);
  }

  private takeOut(exchange: Exchange, delivery: QueuedDelivery): void {
    settle(delivery);
    this.history.onSettled(delivery);
    if (this.journal !== null && !exchange.isOutOfQueue) this.watch(exchange, delivery);
  }

  /** @param proof the delivery of the exchange's message, or of a later one. It proves nothing after its term (rule Q9) */
  private watch(exchange: Exchange, proof: QueuedDelivery): void {
    this.settles.whenStored(proof.queue, () => {
      if (proof.term.isOver) {
        const index = this.expected.findLastIndex(({ position }) => position > exchange.position);
        this.expected.splice(index + 1, 0, exchange);
        return;
      }
      exchange.isOutOfQueue = true;
      this.completed.delete(exchange);
      if (exchange.stage === Stage.completed) this.journal?.forget(exchange.key);
    });
  }

  /** Returns whether the client has received a message of the session's queue on an earlier connection (rule Q8). */
  private wasReceivedEarlier(delivery: QueuedDelivery): boolean {
    const { queue, epoch, position } = delivery;
    let isReceived = false;
    for (let next = this.expected.at(-1); next !== undefined; next = this.expected.at(-1)) {
      if (next.queueId === queue.id && next.position > position) break;
      const isSame = next.queueId === queue.id && next.position === position && next.epoch === epoch;
      if (isSame && next.stage === Stage.sent) break; // `maySend` continues it
      this.expected.pop();
      if (isSame) this.takeOut(next, delivery);
      else this.onMissing(next, delivery);
      isReceived ||= isSame;
    }
    return isReceived;
  }

  /** Handles an exchange whose message was settled or has expired. The client may still have its packet id. */
  private onMissing(exchange: Exchange, later: QueuedDelivery): void {
    const { queueId, epoch, position } = exchange;
    // Its settle may not be committed yet, so a new leader may deliver it.
    if (queueId === later.queue.id) this.history.onSettled({ ...later, epoch, position });
    if (exchange.stage === Stage.sent) {
      exchange.stage = Stage.released;
      this.write(exchange, () => {});
      this.deliveries.sendPubrel(exchange.packetId);
    }
    this.watch(exchange, later);
  }
}

function settle({ queue, holder, epoch, position }: QueuedDelivery): void {
  queue.settle(holder, epoch, position, SettleOutcome.accept);
}
