/** Random exchange: one binding per message, each as likely as the others. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { randomType } from '../../../node/plugins/random/exchange.ts';
import { message } from '../../broker/support/messages.ts';
import { RoutingTable } from '../../broker/support/routing.ts';

function randomExchange(alternate: string | null = null): RoutingTable {
  const table = new RoutingTable();
  table.types.add(randomType, assert.ifError);
  table.exchange('x', 'x-random', alternate);
  return table;
}

test('x-random: each message goes to one queue, and all queues get their share', () => {
  const table = randomExchange();
  const counts = new Map<string, number>();
  for (const name of ['q1', 'q2', 'q3']) {
    table.queue(name);
    table.bind('x', name, `key of ${name}`);
  }
  for (let i = 0; i < 3000; i++) {
    const [name, ...others] = table.route('x', 'any', message('x', 'any'));
    assert.deepEqual(others, []);
    counts.set(name!, (counts.get(name!) ?? 0) + 1);
  }
  assert.deepEqual([...counts.keys()].sort(), ['q1', 'q2', 'q3']);
  for (const count of counts.values()) assert.ok(count > 900 && count < 1100, `${count} of 3000`);
});

test('x-random: keys of CC and BCC add no second queue', () => {
  const table = randomExchange();
  for (const name of ['q1', 'q2', 'q3']) {
    table.queue(name);
    table.bind('x', name);
  }
  for (let i = 0; i < 100; i++) assert.equal(table.route('x', 'a', message('x', 'a'), ['b', 'c', 'd']).length, 1);
});

test('x-random: its routes are not cached; without a binding the alternate exchange gets the message', () => {
  const table = randomExchange('rest');
  table.exchange('rest', 'fanout');
  table.queue('q');
  table.queue('lost');
  table.bind('rest', 'lost');
  assert.deepEqual(table.route('x', 'k', message('x', 'k')), ['lost']);
  const binding = table.bind('x', 'q');
  assert.deepEqual(table.route('x', 'k', message('x', 'k')), ['q']);
  assert.equal(table.router.matches.isPerMessage, true);
  table.unbind(binding);
  assert.deepEqual(table.route('x', 'k', message('x', 'k')), ['lost']);
});
