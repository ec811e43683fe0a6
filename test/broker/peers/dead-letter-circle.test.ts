/**
 * Dead-letter cycles are detected across nodes, because the broker sends its own count of deaths with the message,
 * outside the headers.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { Client } from '../support/client.ts';
import { TwoBrokers } from '../support/two-brokers.ts';
import { queueRequest, type World } from '../support/world.ts';

const TTL_MS = 100;

function argumentsOf(target: string): FieldTable {
  return [
    ['x-message-ttl', { t: 'l', v: TTL_MS }],
    ['x-dead-letter-exchange', { t: 'S', v: '' }],
    ['x-dead-letter-routing-key', { t: 'S', v: target }],
  ];
}

test('a message that expires in a cycle over two nodes is dropped before its second round', async () => {
  const two = new TwoBrokers();
  await two.a.session().declareQueue(queueRequest('here', { isDurable: true, arguments: argumentsOf('there') }));
  await two.b.session().declareQueue(queueRequest('there', { isDurable: true, arguments: argumentsOf('here') }));
  new Client(two.a).publish('around', 'here');
  const readyIn = ({ broker }: World, name: string): number =>
    broker.topology.vhosts.get('/')!.queues.get(name)!.queue.readyCount;
  const places: string[] = [];
  for (let step = 0; step < 5; step++) {
    two.settle();
    places.push(`${readyIn(two.a, 'here')} ${readyIn(two.b, 'there')}`);
    for (const { clock, broker } of [two.a, two.b]) {
      clock.nowMs += TTL_MS;
      clock.wallNowMs += TTL_MS;
      broker.advance(clock.nowMs);
    }
  }
  assert.deepEqual(places, ['1 0', '0 1', '0 0', '0 0', '0 0']);
});
