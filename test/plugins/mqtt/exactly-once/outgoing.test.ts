/**
 * QoS 2 deliveries to a client (rules Q5 to Q9). In the random walks there are only four packet ids, messages expire
 * while the client is away, crashes lose settles, and a new leader ignores settles and delivers messages again.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Queue } from '../../../../node/broker/queue/queue.ts';
import { Outgoing } from '../../../../node/plugins/mqtt/exactly-once/outgoing.ts';
import { SETTLED_MAX, SourceHistory } from '../../../../node/plugins/mqtt/exactly-once/source-history.ts';
import type { QueuedDelivery } from '../../../../node/plugins/mqtt/interfaces/exactly-once.ts';
import { FakeQueue } from '../../../broker/support/fake-queue.ts';
import { queueDefinition } from '../../../broker/support/world.ts';
import { connectionWith, Model, numbersBelow } from './model.ts';

const MESSAGES = 40;
const PACKET_IDS = 4;

const newQueue = (): Queue => new FakeQueue(queueDefinition('q'), null);
function deliveryOf(queue: Queue, position: number, term = { isOver: false }): QueuedDelivery {
  return { queue, holder: 1, epoch: 1, position, isShared: false, term };
}

class Walk extends Model {
  /** What the client has passed on to its application. */
  readonly received: number[] = [];
  readonly expired = new Set<number>();
  private readonly idsOfClient = new Set<number>();
  private readonly isPersistent = this.random.below(4) > 0;
  private readonly queue = newQueue();
  private readonly toQueue = this.channel();
  private readonly live = new Set(numbersBelow(MESSAGES));
  /** The queue has these messages ready, and ignores their settles. */
  private ready = [...this.live];
  /** They wait in the connection. */
  private delivered: QueuedDelivery[] = [];
  private term = { isOver: false };
  /** The connection's packet ids, with the position of their message. */
  private readonly ids = new Map<number, number | 'released'>();
  private outgoing = this.connect();

  run(): void {
    const { queue, toQueue, random } = this;
    queue.settle = (_holder, _epoch, position) =>
      toQueue.push(() => this.ready.includes(position) || this.live.delete(position));
    queue.barrier = (sink, token) => toQueue.push(() => sink.onQueueReply(queue, token, { type: 'stored' }));
    for (this.deliver(); this.step() || this.ready.length + this.delivered.length > 0; this.deliver()) {
      if (this.isPersistent && random.below(40) === 0) this.reconnect();
      if (random.below(60) === 0) this.resubscribe();
    }
    assert.deepEqual([...this.live], []);
    assert.ok(this.rows.length <= 4 * PACKET_IDS, 'only the rows of the last messages remain');
  }

  private connect(): Outgoing {
    const connection = connectionWith({
      sendDeferred: (packetId) => this.sendPublish(packetId),
      sendPubrel: (packetId) => this.sendPubrel(packetId),
    });
    return new Outgoing(connection.deliveries, this.isPersistent ? this : null, this.rows);
  }

  private reconnect(): void {
    this.outgoing.close();
    this.cut(this.toQueue);
    this.crash();
    const [first] = this.live;
    if (first !== undefined && this.random.below(4) === 0) {
      this.live.delete(first);
      this.expired.add(first);
    }
    this.resubscribe();
    this.delivered = [];
    this.ids.clear();
    this.outgoing = this.connect();
    this.outgoing.start();
  }

  /** The leader has requeued everything that the connection holds. */
  private resubscribe(): void {
    this.term.isOver = true;
    this.term = { isOver: false };
    this.ready = [...this.live];
  }

  private deliver(): void {
    const count = this.random.below(8) === 0 ? this.random.below(2 * PACKET_IDS) : 0;
    for (const position of this.ready.splice(0, count))
      this.delivered.push(deliveryOf(this.queue, position, this.term));
    for (; this.delivered.length > 0; this.delivered.shift()) {
      const delivery = this.delivered[0]!;
      if (this.outgoing.wasReceived(delivery)) continue;
      const packetId = (delivery.position % PACKET_IDS) + 1;
      if (this.ids.has(packetId)) return;
      this.ids.set(packetId, delivery.position);
      if (this.outgoing.maySend(packetId, delivery)) this.sendPublish(packetId);
    }
  }

  private sendPublish(packetId: number): void {
    const position = this.ids.get(packetId);
    assert.ok(typeof position === 'number');
    this.toClient.push(() => {
      if (!this.idsOfClient.has(packetId)) this.received.push(position);
      this.idsOfClient.add(packetId);
      this.toBroker.push(() => this.outgoing.onPubrec(packetId));
    });
  }

  private sendPubrel(packetId: number): void {
    this.ids.set(packetId, 'released');
    this.toClient.push(() => {
      this.idsOfClient.delete(packetId);
      this.toBroker.push(() => {
        this.outgoing.onPubcomp(packetId);
        this.ids.delete(packetId);
      });
    });
  }
}

test('the client gets every message that has not expired, once and in order, wherever the connection crashes', () => {
  for (const seed of numbersBelow(1000)) {
    const walk = new Walk(seed);
    walk.run();
    const expected = numbersBelow(MESSAGES).filter((n) => !walk.expired.has(n) || walk.received.includes(n));
    assert.deepEqual(walk.received, expected, `seed ${seed}`);
  }
});

test('the next connection releases the packet ids of shared and retained messages, unless the client refused them', () => {
  const journal = new Model(1);
  const first = new Outgoing(connectionWith({ sendDeferred: () => {} }).deliveries, journal, []);
  first.maySend(1, { ...deliveryOf(newQueue(), 5), isShared: true });
  first.maySend(2, null);
  first.maySend(3, null);
  first.onRefused(3);
  journal.drain();
  const released: number[] = [];
  new Outgoing(
    connectionWith({ sendPubrel: (packetId) => released.push(packetId) }).deliveries,
    journal,
    journal.rows,
  ).start();
  assert.deepEqual(released, [1, 2]);
});

test('a connection remembers a limited number of settled messages', () => {
  const [history, queue] = [new SourceHistory(), newQueue()];
  for (const position of numbersBelow(SETTLED_MAX + 1)) history.onSettled(deliveryOf(queue, position));
  assert.deepEqual(
    [0, 1].map((position) => history.find(deliveryOf(queue, position))),
    [null, 'settled'],
  );
});
