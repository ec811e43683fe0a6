/** The walk from refused bindings keeps a bounded number of keys for each place, and still reaches every place. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { originAt, reachOf } from '../../../node/broker/topology/reach.ts';
import { RoutingTable } from '../support/routing.ts';

test('the topics of 500 exchanges meet in one exchange, and each of its 1,000 queues keeps few of their keys', () => {
  const table = new RoutingTable();
  const retry = table.exchange('retry', 'topic');
  table.queue('last');
  retry.bindingsFrom.add(table.bind('retry', 'last', 'tenant499.*'));
  for (let index = 1; index < 1000; index++) {
    table.queue(`all${index}`);
    retry.bindingsFrom.add(table.bind('retry', `all${index}`, '#'));
  }
  const origins = Array.from({ length: 500 }, (_, index) => {
    table.exchange(`tenant${index}`, 'topic');
    return table.bind(`tenant${index}`, 'retry', `tenant${index}.#`);
  });
  const reach = reachOf(table.vhost, origins);
  assert.notEqual(originAt(table.vhost, reach, 'queue', 'last'), null);
  assert.ok(reach.exchange.get('retry')!.size < 60);
  assert.ok(reach.queue.values().every((keys) => keys.size < 60));
});
