/** A broker with real queues, in which a test lets the messages of a source die. */
import { RETRY_MS } from '../../../node/broker/dead-letter/dead-letter-writer.ts';
import type { LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import { tableOf } from '../../support/queues/test-bench.ts';
import { Client } from '../support/real-client.ts';
import { exchangeRequest } from '../support/world.ts';

export const KEPT = {
  'dead-letter-strategy': 'at-least-once',
  'dead-letter-exchange': 'dlx',
  overflow: 'reject-publish',
};
/** A source without a strategy. */
export const USUAL = { 'dead-letter-strategy': undefined };
export const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`);

export class Shop extends Client {
  async source(policy: object = {}, name = 'source'): Promise<LiveQueue> {
    this.world.policies.byName.set(name, { ...KEPT, ...policy });
    await this.declare(name);
    return this.live(name);
  }

  live(name: string): LiveQueue {
    return this.world.broker.topology.vhosts.get('/')!.queues.get(name)!.queue;
  }

  /** Declares the exchange, and binds a queue to it. */
  async route(name = 'target', routingKey = 'source', values = {}): Promise<void> {
    await this.session.declareExchange(exchangeRequest('dlx'));
    if (name !== 'source') await this.declare(name, tableOf(values));
    await this.session.bind({ source: 'dlx', destinationKind: 'queue', destination: name, routingKey, arguments: [] });
  }

  delete(name: string): void {
    const { id } = this.live(name);
    this.world.metadata.apply({ type: 'delete-queue', vhost: '/', name, id });
  }

  setPolicy(policy: object, name = 'source'): void {
    const { topology } = this.world.broker;
    this.world.policies.byName.set(name, { ...policy });
    topology.refreshQueue(topology.vhosts.get('/')!.queues.get(name)!);
  }

  /** @param limits the free space, as a multiple of the limit of the alarm */
  setDisk(limits: number): void {
    const limitBytes = 400_000_000;
    this.world.broker.onDiskSpace({ freeBytes: limits * limitBytes, limitBytes, isLow: limits < 1, check() {} });
  }

  expire(count: number, deliveryMode = 2, source = 'source', bytes = 0): void {
    for (const number of numbers(count))
      this.publish('', source, { body: number.padEnd(bytes), expiration: '1', deliveryMode });
    this.world.endTurns();
    this.pass(2);
  }

  /** Lets a round of retries begin and end. */
  retry(): void {
    this.pass(RETRY_MS);
    for (let i = 0; i < 10; i++) this.pass(1);
  }
}
