/** The parameters and settings of the Prometheus endpoints, and invalid input. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { prometheusSettings } from '../../../node/plugins/prometheus/settings.ts';
import { parseClassicConfig, resolveConfig } from '../../support/config.ts';
import { ApiClient } from '../management/support/api.ts';
import { doWork, startMetricsNode } from './support/metrics-node.ts';
import { scrape, urlOf } from './support/scrape.ts';

test('detailed metrics are selected by family, virtual host and queue', async (context) => {
  const { node, channel } = await startMetricsNode(context);
  await doWork(channel);
  const cases = [
    ['', []],
    ['family=queue_coarse_metrics', []],
    ['family=queue_consumer_count', ['orders', 'audit']],
    ['family=queue_consumer_count&family=queue_metrics&family=queue_metrics', ['orders', 'audit']],
    ['family=queue_metrics&vhost=other', []],
    ['family=queue_metrics&vhost=other&vhost=%2F', ['orders', 'audit']],
    ['family=queue_metrics&queue=audit', ['audit']],
    ['family=queue_metrics&vhost=%ff%', []],
  ] as const;
  for (const [query, queues] of cases) {
    const series = (await scrape(node, `/metrics/detailed?${query}`)).select('rabbitmq_detailed_queue_consumers');
    assert.deepEqual(
      series.map(({ labels }) => labels['queue']),
      queues,
      query,
    );
  }
});

test('an unknown family is refused with the known names, and the port does not serve the API', async (context) => {
  const { node } = await startMetricsNode(context);
  for (const family of ['queues', '', '__proto__', '<script>']) {
    const response = await fetch(urlOf(node, `/metrics/detailed?family=${family}`));
    assert.equal(response.status, 400);
    assert.match(response.headers.get('content-type') ?? '', /^application\/json/);
    assert.match(await response.text(), /unknown metric family .* expected one of .*queue_coarse_metrics/);
  }
  assert.equal((await fetch(urlOf(node, '/api/overview'))).status, 404);
});

test('names cannot add labels or series', async (context) => {
  const clusterName = 'a"} 1\nforged 1';
  const { node, channel } = await startMetricsNode(context, { config: { cluster_name: clusterName } });
  const names = ['a",forged="b', 'back\\', '\\n', '__proto__', '$&', 'größe\t😀'];
  for (const name of names) await channel.assertQueue(name);
  const scraped = await scrape(node, '/metrics/per-object');
  assert.deepEqual(
    scraped.select('rabbitmq_queue_messages').map(({ labels }) => labels),
    names.map((queue) => ({ vhost: '/', queue })),
  );
  assert.equal(scraped.sum('rabbitmq_identity_info', { rabbitmq_cluster: clusterName }), 1);
});

test('a scrape of many pieces is complete, also after other clients gave up theirs', async (context) => {
  const { node, channel } = await startMetricsNode(context);
  for (let i = 0; i < 200; i++) await channel.assertQueue(String(i).padStart(250, 'q'));
  for (const encoding of ['gzip', 'identity']) {
    const response = await fetch(urlOf(node, '/metrics/per-object'), { headers: { 'accept-encoding': encoding } });
    await response.body?.cancel();
  }
  const scraped = await scrape(node, '/metrics/per-object');
  assert.equal(scraped.select('rabbitmq_queue_messages_published_total').length, 200);
});

test('settings move the endpoints, and make the first one per-object', async (context) => {
  for (const [setting, base] of [
    ['/broker/stats/', '/broker/stats'],
    ['/', ''],
  ] as const) {
    const config = { 'prometheus.path': setting, 'prometheus.return_per_object_metrics': true };
    const { node, channel } = await startMetricsNode(context, { config });
    await channel.assertQueue('orders');
    assert.equal((await scrape(node, base)).sum('rabbitmq_queue_messages', { queue: 'orders' }), 0);
    assert.equal((await scrape(node, `${base}/detailed`)).sum('rabbitmq_build_info'), 1);
    assert.equal((await fetch(urlOf(node, '/metrics'))).status, 404);
  }
});

test('a valid pattern leaves queues out of the aggregated gauges only', async (context) => {
  for (const [pattern, messages] of [
    ['^ord', 0],
    ['^aud', 8],
    ['(', 8],
  ] as const) {
    const config = { 'prometheus.filter_aggregated_queue_metrics_pattern': pattern };
    const { node, channel } = await startMetricsNode(context, { config });
    await doWork(channel);
    assert.equal((await scrape(node)).sum('rabbitmq_queue_messages'), messages);
    assert.equal((await scrape(node, '/metrics/per-object')).sum('rabbitmq_queue_messages'), 8);
  }
});

test('the settings can be given in the classic format', () => {
  const terms = '{path, "/stats"}, {return_per_object_metrics, true}, {authentication, [{enabled, true}]}';
  const values = resolveConfig(
    parseClassicConfig(`[{rabbitmq_prometheus, [${terms}]}].`, 'advanced.config').entries,
  ).read(prometheusSettings);
  assert.deepEqual(
    [values.prometheusPath, values.isPrometheusPerObject, values.isPrometheusLoginRequired],
    ['/stats', true, true],
  );
});

test('prometheus.tcp.listener = none opens no port', async (context) => {
  const { node } = await startMetricsNode(context, { config: { 'prometheus.tcp.listener': 'none' } });
  assert.equal(node.ports.prometheus, null);
});

test('with authentication, each endpoint needs a user with the tag monitoring', async (context) => {
  for (const [tag, status] of [
    ['monitoring', 200],
    ['management', 401],
  ] as const) {
    const config = {
      'prometheus.authentication.enabled': true,
      'default_user_tags.administrator': false,
      [`default_user_tags.${tag}`]: true,
    };
    const { node } = await startMetricsNode(context, { config });
    const guest = new ApiClient(node.ports.prometheus!);
    for (const path of ['/metrics', '/metrics/per-object', '/metrics/detailed']) {
      assert.equal((await guest.request('GET', path)).status, status);
      assert.equal((await fetch(urlOf(node, path))).status, 401);
    }
    assert.equal((await guest.as('guest', 'wrong').request('GET', '/metrics')).status, 401);
  }
});
