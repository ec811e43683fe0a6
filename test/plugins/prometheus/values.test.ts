/** Compares the values of metrics with the work that a client did. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { connect } from 'amqplib';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { doWork, getOne, startMetricsNode } from './support/metrics-node.ts';
import { scrape, scrapeUntil } from './support/scrape.ts';

const messageTotals = {
  received_total: 13,
  received_confirm_total: 13,
  confirmed_total: 13,
  routed_total: 20,
  unroutable_returned_total: 1,
  unroutable_dropped_total: 2,
  delivered_total: 18,
  delivered_consume_auto_ack_total: 10,
  delivered_consume_manual_ack_total: 5,
  delivered_get_auto_ack_total: 1,
  delivered_get_manual_ack_total: 2,
  get_empty_total: 1,
  redelivered_total: 1,
  acknowledged_total: 1,
};

test('aggregated and per-object metrics show the work of a client', async (context) => {
  const { node, channel } = await startMetricsNode(context, { dataDir: temporaryFolder('metrics') });
  await doWork(channel);
  await assert.rejects(connect(`amqp://guest:wrong@127.0.0.1:${node.ports.amqp}`));
  for (const path of ['/metrics', '/metrics/per-object']) {
    const scraped = await scrape(node, path);
    scraped.assertSums('rabbitmq_global_messages_', {}, messageTotals);
    scraped.assertSums(
      'rabbitmq_',
      {},
      {
        connections: 1,
        channels: 1,
        consumers: 2,
        queues: 2,
        global_publishers: 1,
        queues_created_total: 2,
        queue_messages: 8,
        queue_messages_ready: 3,
        queue_messages_unacked: 5,
        queue_messages_ready_bytes: 600,
        queue_messages_bytes: 1600,
        queue_messages_published_total: 20,
        channel_messages_published_total: 13,
        channel_messages_unacked: 5,
        consumer_prefetch: 5,
        message_size_bytes_sum: 2000,
        auth_attempts_total: 2,
        auth_attempts_failed_total: 1,
      },
    );
    assert.equal(scraped.sum('rabbitmq_message_size_bytes_bucket', { le: '100.0' }), 3);
    assert.equal(scraped.sum('rabbitmq_message_size_bytes_bucket', { le: '5e+07' }), 13);
    assert.equal(scraped.sum('rabbitmq_global_messages_delivered_total', { queue_type: 'rabbit_quorum_queue' }), 10);
    // The redelivery is not counted.
    assert.equal(scraped.sum('warren_queue_wait_seconds_count', { queue_type: 'rabbit_classic_queue' }), 7);
    assert.ok(scraped.sum('warren_commit_size_bytes_sum')! >= 2000);
    assert.ok(scraped.sum('warren_commit_keys_total')! > scraped.sum('rabbitmq_io_write_ops_total')!);
    assert.ok(scraped.sum('warren_commit_duration_seconds_sum')! > 0);
  }
  const expected = { queue_messages: 8, queue_head_message_timestamp: 77, channel_get_ack_total: 2 };
  (await scrape(node, '/metrics/per-object')).assertSums('rabbitmq_', { vhost: '/', queue: 'orders' }, expected);
});

test('counters include queues, channels and connections that ended before the first scrape', async (context) => {
  const { node, model, channel } = await startMetricsNode(context);
  await doWork(channel);
  for (const queue of ['orders', 'audit']) await channel.deleteQueue(queue);
  await channel.close();
  const plain = await model.createChannel();
  plain.publish('', 'nowhere', Buffer.alloc(0));
  await plain.checkExchange('amq.direct');
  await model.close();
  const scraped = await scrapeUntil(node, { rabbitmq_connections: 0, rabbitmq_channels: 0, rabbitmq_queues: 0 });
  const expected = { ...messageTotals, received_total: 14, unroutable_dropped_total: 3 };
  scraped.assertSums('rabbitmq_global_messages_', {}, expected);
  assert.ok(scraped.sum('rabbitmq_connection_incoming_bytes_total')! > 2000);
});

test('dead messages are counted by reason, and by whether their queue has a dead-letter exchange', async (context) => {
  const { node, channel } = await startMetricsNode(context);
  const deadLetterExchange = 'amq.direct';
  const queues = {
    expiring: { messageTtl: 0 },
    short: { maxLength: 1 },
    refusing: { maxLength: 2, deadLetterExchange, arguments: { 'x-overflow': 'reject-publish-dlx' } },
    rejecting: { deadLetterExchange },
  };
  for (const [name, options] of Object.entries(queues)) {
    await channel.assertQueue(name, options);
    for (let i = 0; i < 3; i++) channel.sendToQueue(name, Buffer.alloc(1));
  }
  channel.reject(await getOne(channel, 'rejecting'), false);
  const prefix = 'rabbitmq_global_messages_dead_lettered_';
  const scraped = await scrapeUntil(node, {
    warren_queue_dead_letters_lost_total: 1,
    warren_queue_dead_letters_waiting: 1,
    [`${prefix}expired_total`]: 3,
  });
  scraped.assertSums(prefix, { dead_letter_strategy: 'disabled' }, { expired_total: 3, maxlen_total: 2 });
  scraped.assertSums(prefix, { dead_letter_strategy: 'at_least_once' }, { rejected_total: 1, maxlen_total: 1 });
});

test('an alarm and the publisher that it blocks are shown until the alarm ends', async (context) => {
  const { node, model, channel, alarms } = await startMetricsNode(context);
  alarms.set('disk', true);
  channel.publish('', 'nowhere', Buffer.alloc(0));
  await once(model, 'blocked');
  const scraped = await scrape(node);
  scraped.assertSums('rabbitmq_alarms_', {}, { free_disk_space_watermark: 1, memory_used_watermark: 0 });
  assert.equal(scraped.sum('warren_throttled_publishers', { reason: 'alarm' }), 1);
  alarms.set('disk', false);
  await scrapeUntil(node, { warren_throttled_publishers: 0, rabbitmq_alarms_free_disk_space_watermark: 0 });
});

test('the time from publish to delivery is measured, per queue only after the first scrape', async (context) => {
  const { node, channel } = await startMetricsNode(context);
  const path = '/metrics/detailed?family=queue_wait_metrics';
  await channel.assertQueue('slow');
  await scrape(node, path);
  const startMs = performance.now();
  channel.sendToQueue('slow', Buffer.alloc(1));
  await channel.waitForConfirms();
  const confirmedMs = performance.now();
  while (performance.now() < confirmedMs + 22) await channel.checkQueue('slow');
  await getOne(channel, 'slow');
  const secondsMax = (performance.now() - startMs + 2) / 1000;
  const seconds = (await scrape(node)).sum('warren_queue_wait_seconds_sum')!;
  assert.ok(seconds >= 0.02 && seconds <= secondsMax, `${seconds} s`);
  const detailed = await scrape(node, path);
  detailed.assertSums('warren_detailed_queue_wait_seconds', { queue: 'slow' }, { _sum: seconds, _count: 1 });
});
