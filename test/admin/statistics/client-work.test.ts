/** The counters that operators see match the work of a client, also after it has disconnected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { Counters } from '../../../node/admin/statistics/operations.ts';
import { startNode } from '../../../node/index.ts';
import type { Operable } from '../../../node/wiring/node-options.ts';

const valuesOf = (counters: Counters | null | undefined): Record<string, number> =>
  Object.fromEntries(Object.entries(counters ?? {}).map(([name, { value }]) => [name, value]));

test('queues, exchanges, channels, connections, vhosts and the cluster count what a client does', async (context) => {
  let operable: Operable | null = null;
  const node = await startNode({ testing: { onOperable: (given) => (operable = given) } });
  context.after(() => node.stop());
  const { statistics } = (operable as Operable | null)!.admin;
  const connection = await connect(`amqp://guest:guest@127.0.0.1:${node.ports.amqp}`);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('work');
  for (let i = 0; i < 10; i++) channel.sendToQueue('work', Buffer.from('message'));
  channel.publish('amq.direct', 'nowhere', Buffer.from('dropped'));
  channel.publish('amq.direct', 'nowhere', Buffer.from('returned'), { mandatory: true });
  await channel.waitForConfirms();
  for (let i = 0; i < 4; i++) {
    const message = await channel.get('work');
    assert.ok(message !== false);
    if (i < 3) channel.ack(message);
  }
  await channel.checkQueue('work'); // the acks have arrived
  const got = { deliver: 0, deliver_no_ack: 0, get: 4, get_no_ack: 0, get_empty: 0, redeliver: 0, ack: 3 };
  const published = { publish: 12, confirm: 12, return_unroutable: 1, drop_unroutable: 1 };

  const queues = await statistics.objects('queues', [rowKey('/', 'work'), rowKey('/', 'none')], null);
  assert.deepEqual([...queues.byKey.keys()], [rowKey('/', 'work')]);
  const queue = queues.byKey.get(rowKey('/', 'work'));
  assert.deepEqual(valuesOf(queue?.messageStats), { publish: 10, ...got, deliver_get: 4 });
  assert.deepEqual(valuesOf(queue?.counters), {
    messages_ready: 6,
    messages_unacknowledged: 1,
    messages_delayed: 0,
    messages: 7,
  });

  const exchanges = await statistics.objects('exchanges', 'all', null);
  const direct = exchanges.byKey.get(rowKey('/', 'amq.direct'));
  assert.deepEqual(valuesOf(direct?.messageStats), { publish_in: 2, publish_out: 0 });
  assert.equal(exchanges.byKey.get(rowKey('/', 'amq.fanout'))?.messageStats, null);

  const channels = await statistics.objects('channels', 'all', null);
  const [[name, onlyChannel] = []] = channels.byKey;
  assert.match(name ?? '', /^127\.0\.0\.1:\d+ -> 127\.0\.0\.1:\d+ \(1\)$/);
  assert.deepEqual(valuesOf(onlyChannel?.messageStats), { ...published, ...got, deliver_get: 4 });

  const connections = await statistics.objects('connections', 'all', null);
  const [onlyConnection] = connections.byKey.values();
  assert.ok(onlyConnection!.counters['recv_oct']!.value > 12 * 'message'.length);

  const totals = await statistics.totals(null, null);
  assert.deepEqual(totals.objectTotals, { connections: 1, channels: 1, exchanges: 7, queues: 1, consumers: 0 });
  const lengths = {
    messages: 7,
    messages_ready: 6,
    messages_unacknowledged: 1,
    messages_delayed: 0,
    messages_in_streams: 0,
  };
  assert.deepEqual(valuesOf(totals.queueTotals), lengths);
  assert.equal(totals.churnRates['queue_created']?.value, 1);

  await connection.close();
  const after = await statistics.totals(['/'], null);
  assert.deepEqual(valuesOf(after.messageStats), { ...published, ...got, deliver_get: 4 });
  assert.deepEqual(after.silentNodes, []);
  const vhosts = await statistics.objects('vhosts', 'all', null);
  assert.deepEqual(vhosts.byKey.get('/')?.messageStats, after.messageStats);

  const [own, ...others] = await statistics.nodes(null);
  assert.deepEqual([own?.name, own?.type, own?.isRunning, own?.isDrained, others], [node.name, 'ram', true, false, []]);
  assert.equal(own?.facts?.['os_pid'], String(process.pid));
  const { counters } = own!;
  for (const name of ['mem_used', 'fd_used', 'proc_used', 'context_switches'])
    assert.ok(counters[name]!.value > 0, name);
  assert.deepEqual([counters['connection_created']?.value, counters['connection_closed']?.value], [1, 1]);
  const memory = await statistics.memory(node.name);
  const parts = Object.values(memory!).filter((part) => typeof part === 'number');
  const { rss } = memory!['total'] as { rss: number };
  const sum = parts.reduce((total, part) => total + part, 0);
  assert.ok(Math.abs(sum - rss) < rss / 100, `the parts are ${sum} of ${rss} bytes`);
  await assert.rejects(statistics.memory('rabbit@none'), { kind: 'no-node' });
});
