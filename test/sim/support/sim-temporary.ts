/**
 * A simulated client that shares an auto-delete queue with other clients. It declares the queue, subscribes, cancels
 * after some time, and begins again. It checks two guarantees: a confirmed subscription lasts, and no node has the
 * queue after the last cancel was answered.
 */
import type { ConsumerSink, Queue } from '../../../node/broker/queue/queue.ts';
import type { Random } from '../../fuzz/core/random.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { SimConnection } from './sim-connection.ts';

const REQUEST = {
  name: 'temporary',
  isPassive: false,
  isDurable: false,
  isExclusive: false,
  isAutoDelete: true,
  arguments: [],
};

export class SimTemporary implements ConsumerSink {
  private readonly world: BrokerWorld;
  private readonly random: Random;
  /** By queue id: the number of clients that are subscribed or are cancelling. All clients share this map. */
  private readonly users: Map<number, number>;
  private isSubscribed = false;
  private isStopped = false;

  constructor(world: BrokerWorld, random: Random, users: Map<number, number>) {
    this.world = world;
    this.random = random;
    this.users = users;
  }

  start(): void {
    this.begin(this.world.connect()!, null);
  }

  stop(): void {
    this.isStopped = true;
  }

  private begin(connection: SimConnection, gone: Queue | null): void {
    if (this.isStopped) return;
    void connection.session.declareQueue(REQUEST, gone).then((queue) => this.subscribe(connection, queue));
  }

  private subscribe(connection: SimConnection, queue: Queue): void {
    const holder = connection.nextHolderId;
    const request = {
      holder,
      isCancelledOnFailover: false,
      consumerTag: 't',
      isAutoAck: true,
      isExclusive: false,
      priority: 0,
      prefetch: 0,
      ackTimeoutMs: 0,
      description: { connectionName: connection.name, channelNumber: 1, user: 'guest', arguments: {} },
    };
    this.count(queue.id, 1);
    connection.ask(
      queue,
      (now, sink, token) => now.subscribe(request, this, sink, token),
      ({ type }) => {
        if (type !== 'subscribed') {
          this.world.tally(`temporary queue: ${type}`);
          this.count(queue.id, -1);
          this.begin(connection, queue);
          return;
        }
        this.isSubscribed = true;
        connection.later(this.random.below(30), () => this.cancel(connection, queue, holder));
      },
    );
  }

  private cancel(connection: SimConnection, queue: Queue, holder: number): void {
    this.isSubscribed = false;
    connection.ask(
      queue,
      (now, sink, token) => now.cancel(holder, sink, token),
      () => {
        queue.release(holder);
        if (this.count(queue.id, -1) === 0) {
          this.world.tally('temporary queue: deleted');
          this.world.check(() => this.checkGone(queue.id));
        }
        connection.later(this.random.below(30), () => this.begin(connection, null));
      },
    );
  }

  private checkGone(id: number): void {
    for (const node of this.world.nodes) {
      const broker = this.world.brokerOf(node)?.broker;
      if (broker?.topology.queuesById.has(id))
        throw new Error(`queue ${id} still exists after its last cancel was answered`);
    }
  }

  private count(id: number, change: number): number {
    const count = (this.users.get(id) ?? 0) + change;
    this.users.set(id, count);
    return count;
  }

  onDelivery(): void {}

  onCancelled(): void {
    this.world.check(() => {
      if (this.isSubscribed) throw new Error('the broker cancelled a consumer of an auto-delete queue');
    });
  }

  onAckTimeout(): void {}
}
