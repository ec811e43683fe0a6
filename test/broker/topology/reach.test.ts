/** The walk from refused bindings keeps a bounded number of keys for each place, and still reaches every place. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { originAt, reachOf } from '../../../node/broker/topology/reach.ts';
import { RoutingTable } from '../support/routing.ts';

test('the topics of 500 exchanges meet in one exchange, and each of its queues keeps few of their keys', () => {
  const table = new RoutingTable();
  const retry = table.exchange('retry', 'topic');
  table.queue('last');
  retry.bindingsFrom.add(table.bind('retry', 'last', 'tenant499.*'));
  const origins = Array.from({ length: 500 }, (_, index) => {
    table.exchange(`tenant${index}`, 'topic');
    return table.bind(`tenant${index}`, 'retry', `tenant${index}.#`);
  });
  const reach = reachOf(table.vhost, origins);
  assert.notEqual(originAt(table.vhost, reach, 'queue', 'last'), null);
  assert.ok(reach.exchange.get('retry')!.size < 40);
  assert.ok(reach.queue.get('last')!.size < 40);
});
