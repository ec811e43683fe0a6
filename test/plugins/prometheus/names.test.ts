/**
 * Compares names, types and labels with a recording of RabbitMQ 3.13.7, without its `erlang_` metrics. The two tables
 * below are all the differences; docs/operating/monitoring.md explains them.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { repositoryRoot } from '../../support/repository-root.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { doWork, startMetricsNode } from './support/metrics-node.ts';
import { scrape } from './support/scrape.ts';

const absent: readonly RegExp[] = [
  /_erlang_(?!uptime)|_reductions_/, // the Erlang runtime
  /_(msg_store|queue_index|schema_db|io_read|io_reopen|io_seek|io_sync_time)_/, // RabbitMQ's storage
  /_stream_error_/, // appear with the first client of the stream protocol
  /_federation_/, // links have the metrics of tasks
  /_raft_entry_commit_latency_|_paged_out_bytes|_dead_lettered_confirmed_|_encoded_size_/, // not measured
];

/** Only Linux tells a node its limit of open files, and Windows does not tell their number. */
function isUnknownHere(name: string): boolean {
  if (name.includes('_process_max_')) return process.platform !== 'linux';
  return name.endsWith('_process_open_fds') && process.platform === 'win32';
}

/** Metrics with other labels than in RabbitMQ. Warren has no counters for pairs such as a channel and a queue. */
const otherLabels: readonly (readonly [name: RegExp, recorded: string, ours: string])[] = [
  [/_channel_/, 'channel,vhost,queue', 'vhost,queue'],
  [/_published_/, 'channel,vhost,exchange', 'vhost,exchange'],
  [/_confirmed_|_unroutable_/, 'channel,vhost,exchange', 'channel,vhost'],
  [/_published_/, 'channel,queue_vhost,queue,exchange_vhost,exchange', 'queue_vhost,queue'],
];

const recorded = readFileSync(join(repositoryRoot, 'test/plugins/prometheus/rabbitmq-3.13.7-metrics.tsv'), 'utf8')
  .trim()
  .split('\n')
  .slice(1)
  .flatMap((line) => {
    const [name = '', type = '', places = '', labels = ''] = line.split('\t');
    const paths = places
      .split(' ')
      .map((place) => (place.startsWith('/') ? place : `/metrics/detailed?family=${place}`));
    return paths.map((path) => ({ name, type, path, labels }));
  });

test("each endpoint and family has RabbitMQ's names, types and labels", async (context) => {
  const { node, channel } = await startMetricsNode(context, {
    dataDir: temporaryFolder('metrics'),
    config: { track_auth_attempt_source: true },
  });
  await doWork(channel);
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
  assert.ok(recorded.length > 400);
  for (const path of new Set(recorded.map((row) => row.path))) {
    const { types, series } = await scrape(node, path);
    for (const { name, type, labels } of recorded.filter((row) => row.path === path && row.labels !== '?')) {
      if (isUnknownHere(name)) continue;
      const isAbsent = absent.some((pattern) => pattern.test(name));
      const ownType = name.endsWith('_stream_segments') ? 'gauge' : type; // retention lowers it
      assert.equal(types.get(name), isAbsent ? undefined : ownType, `type of ${name} in ${path}`);
      if (isAbsent) continue;
      const expected = otherLabels.find(([pattern, theirs]) => pattern.test(name) && theirs === labels)?.[2] ?? labels;
      const own = [...series.values()].filter(({ metric }) => metric === name);
      const actual = [...new Set(own.map((one) => Object.keys(one.labels).join() || '-'))].join(' and ');
      assert.ok(expected.split('|').includes(actual), `${name} in ${path} has '${actual}', expected ${expected}`);
    }
  }
});

test("the manual describes each of Warren's own metrics", async (context) => {
  const { node } = await startMetricsNode(context, { dataDir: temporaryFolder('metrics') });
  const manual = readFileSync(join(repositoryRoot, 'docs/operating/monitoring.md'), 'utf8');
  const names = [...(await scrape(node, '/metrics/per-object')).types.keys()];
  const own = names.filter((name) => !recorded.some((row) => row.name === name));
  assert.deepEqual(
    own.filter((name) => !manual.includes(`\`${name}\``)),
    [],
  );
});
