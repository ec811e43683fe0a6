/** Checks the endpoints and the files in deploy/monitoring with promtool and a real Prometheus. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { parse } from 'yaml';
import { DROP_NAMES } from '../../node/broker/meters/drops.ts';
import { doWork, getOne, startMetricsNode } from '../plugins/prometheus/support/metrics-node.ts';
import { urlOf } from '../plugins/prometheus/support/scrape.ts';
import { freePort } from '../support/broker/ports.ts';
import { repositoryRoot } from '../support/repository-root.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { eventually } from '../support/wait-for.ts';
import { Program } from './program.ts';

const pathOf = (name: string): string => join(repositoryRoot, 'deploy/monitoring', name);
const read = (name: string): string => readFileSync(pathOf(name), 'utf8');
const rules: readonly { alert: string; expr: string }[] = parse(read('alerts.yaml')).groups[0].rules;
const panels: readonly { targets?: readonly { expr: string }[] }[] = JSON.parse(read('grafana-dashboard.json')).panels;

/** One hour of each series that the rules use, in promtool's notation: on a healthy node and on a failing one. */
const hours = [
  ['up', '1x60', '0x60'],
  ['warren_build_info', '1x60', '1'],
  ['rabbitmq_unreachable_cluster_peers_count', '0x60', '1x60'],
  ['warren_metadata_has_leader', '1x60', '0x60'],
  ['warren_unavailable_queues', '0x60', '1x60'],
  ['warren_queue_under_replicated', '0x55 1x4', '1x60'],
  ['warren_queue_held_back', '0x60', '1x60'],
  ['rabbitmq_alarms_memory_used_watermark', '0x60', '1x60'],
  ['rabbitmq_alarms_free_disk_space_watermark', '0x60', '1x60'],
  ['rabbitmq_disk_space_available_bytes', '1000-1x60', '1000-5x60'],
  ['rabbitmq_disk_space_available_limit_bytes', '50x60', '50x60'],
  ['rabbitmq_process_open_fds', '70x60', '90x60'],
  ['rabbitmq_process_max_fds', '100x60', '100x60'],
  ['warren_event_loop_busy_seconds_total', '0+40x60', '0+59x60'],
  ['warren_commit_duration_seconds_bucket', '0+100x60', '0+50x60', 'le="0.5"'],
  ['warren_commit_duration_seconds_bucket', '0+100x60', '0+100x60', 'le="1.0"'],
  ['warren_commit_duration_seconds_bucket', '0+100x60', '0+100x60', 'le="+Inf"'],
  ['warren_throttled_publishers', '0x55 1x4', '1x60', 'reason="flow"'],
  ['rabbitmq_global_messages_unroutable_dropped_total', '5x60', '0+1x60'],
  ['warren_queue_dead_letters_wait_seconds', '0+50x60', '3000+60x60'],
  ['warren_queue_dead_letters_lost_total', '5x60', '0+1x60'],
  ...DROP_NAMES.map((name) => [`warren_queue_dropped_${name}_total`, '5x60', '0+1x60'] as const),
  ['rabbitmq_auth_attempts_failed_total', '0+1x60', '0+60x60'],
  ['warren_tasks', '2x60', '1x60', 'state="running"'],
  ['warren_tasks', '0x57 1x2', '1x60', 'state="failed"'],
  ['warren_dropping_tasks', '0x60', '1x60'],
  ['warren_queue_oldest_message_age_seconds', '2000+20x60', '0+60x60'],
  ['warren_queue_standstill_seconds', '2000+20x60', '0+60x60'],
  ['warren_mqtt_stale_queues', '0x60', '1x60'],
  ['warren_warnings', '0x60', '1x60'],
  ['warren_standby_lag_seconds', '1x60', '0+60x60'],
  ['warren_standby_skipped_queues', '0x60', '1x60'],
  ['warren_standby_role', '1x60', '1x60', 'role="active"'],
  ['warren_standby_other_site_active', '0x60', '1x60'],
] as const;

/** Starts Prometheus with the example configuration. Returns a function that evaluates a query to its values. */
async function startPrometheus(context: TestContext, target: string): Promise<(query: string) => Promise<string[]>> {
  const folder = temporaryFolder('prometheus');
  const config = parse(read('prometheus.yaml'));
  config.global.scrape_interval = '1s';
  config.rule_files = config.rule_files.map(pathOf);
  for (const job of config.scrape_configs) job.static_configs = [{ targets: [target] }];
  writeFileSync(join(folder, 'config'), JSON.stringify(config));
  const flags = [
    `--config.file=${folder}/config`,
    `--storage.tsdb.path=${folder}/data`,
    '--web.listen-address=127.0.0.1:0',
  ];
  const program = new Program(context, 'sh', ['-c', 'exec prometheus "$@" 2>&1', 'sh', ...flags]);
  const listening = /Listening on.* address=(127\.0\.0\.1:[1-9]\d*)/;
  let log = '';
  while (!listening.test(log) || !log.includes('Server is ready')) log += `${await program.nextLines(1)}\n`;
  return async (query) => {
    const response = await fetch(`http://${listening.exec(log)![1]}/api/v1/query?${new URLSearchParams({ query })}`);
    const text = await response.text();
    assert.equal(response.status, 200, `${query}: ${text}`);
    return JSON.parse(text).data.result.map(({ value }: { value: [number, string] }) => value[1]);
  };
}

test('promtool accepts the configuration, and each alert fires for a failing node only', async (context) => {
  await new Program(context, 'promtool', ['check', 'config', pathOf('prometheus.yaml')]).finish();
  const series = hours.flatMap(([name, healthy, failing, label = '']) =>
    Object.entries({ healthy, failing }).map(([node, values]) => ({
      series: `${name}{instance="${node}",${label}}`,
      values,
    })),
  );
  const firing = {
    expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})',
    eval_time: '1h',
    exp_samples: rules.map(({ alert }) => ({ labels: `{alertname="${alert}",instance="failing"}`, value: 1 })),
  };
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: [firing] }];
  const file = join(temporaryFolder('rules'), 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [pathOf('alerts.yaml')], tests }));
  await new Program(context, 'promtool', ['test', 'rules', file]).finish();
});

test('the alert for a queue that stands still names it, unless it moves or waits on purpose', async (context) => {
  const queues = { stuck: ['0+60x60', '0+60x60'], slow: ['2000+20x60', '2000+20x60'], limited: ['0+60x60', '0x60'] };
  const series = Object.entries(queues).flatMap(([queue, [age, standstill]]) =>
    Object.entries({ oldest_message_age: age, standstill }).map(([name, values]) => ({
      series: `warren_detailed_queue_${name}_seconds{instance="a",queue="${queue}"}`,
      values,
    })),
  );
  for (const name of ['oldest_message_age', 'standstill'])
    series.push({ series: `warren_queue_${name}_seconds{instance="a"}`, values: '0+60x60' });
  const firing = {
    expr: 'count by (queue) (ALERTS{alertname="WarrenQueueStandsStill",alertstate="firing"})',
    eval_time: '1h',
    exp_samples: [{ labels: '{queue="stuck"}', value: 1 }],
  };
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: [firing] }];
  const file = join(temporaryFolder('rules'), 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [pathOf('alerts.yaml')], tests }));
  await new Program(context, 'promtool', ['test', 'rules', file]).finish();
});

test("promtool parses each endpoint, and objects only to one of RabbitMQ's metric names", async (context) => {
  const { node, channel } = await startMetricsNode(context, { dataDir: temporaryFolder('metrics') });
  await doWork(channel);
  await channel.assertQueue('a "quoted" \\ name');
  for (const path of ['', '/per-object', '/detailed?family=queue_wait_metrics&family=node_persister_metrics']) {
    const input = await (await fetch(urlOf(node, `/metrics${path}`))).text();
    const { stderr } = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' });
    assert.equal(stderr.replace(/^rabbitmq_unreachable_cluster_peers_count .*/m, '').trim(), '');
  }
});

test('Prometheus scrapes a node, and has data for each query of the dashboard and each alert', async (context) => {
  const config = {
    'standby.other_site.1': `127.0.0.1:${await freePort()}`,
    'standby.cookie': 'a secret for the two sites',
    'standby.listener': '127.0.0.1:0',
  };
  const { node, channel } = await startMetricsNode(context, { dataDir: temporaryFolder('metrics'), config });
  await doWork(channel);
  await channel.assertQueue('limited', { arguments: { 'x-max-unacked': 1 } }); // has the metrics of a work queue
  const evaluate = await startPrometheus(context, `127.0.0.1:${node.ports.prometheus}`);
  const alertInputs = hours.map(([name, , , label = '']) => `${name}{${label}}`);
  const queries = panels
    .flatMap(({ targets = [] }) => targets)
    .map(({ expr }) =>
      expr.replaceAll('$job', 'warren').replaceAll('$instance', '.+').replaceAll('$__rate_interval', '1m'),
    );
  assert.ok(queries.length > 30);
  const values = [
    'warren_detailed_queue_oldest_message_age_seconds + warren_detailed_queue_standstill_seconds',
    'rabbitmq_queue_messages_unacked == 5',
    'rabbitmq_detailed_queue_messages{queue="orders"} == 8',
  ];
  await eventually('', async () => {
    // Rates and percentiles need work between two scrapes.
    await channel.assertQueue('busy');
    channel.sendToQueue('busy', Buffer.alloc(1), { persistent: true });
    await channel.waitForConfirms();
    await getOne(channel, 'busy', true);
    for (const query of [...values, ...alertInputs, ...queries]) {
      if ((await evaluate(query)).every((value) => value === 'NaN')) return query;
    }
    return '';
  });
});
