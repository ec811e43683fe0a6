/** What the queries of two Grafana dashboards of RabbitMQ 3.13.7 need from `/metrics`: Overview, and Quorum Queues Raft. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { startMetricsNode } from './support/metrics-node.ts';
import { scrape } from './support/scrape.ts';

const messages = (...names: readonly string[]) => names.map((name) => `global_messages_${name}_total`);

/** A node knows its limit of open files only on Linux. */
const WITH_DESCRIPTOR_LIMIT = [
  ['process_max_fds', 'process_open_fds'],
  ['process_max_tcp_sockets', 'process_open_tcp_sockets'],
];
/** A query adds or subtracts the metrics of one row. Prometheus pairs only series that have the same labels. */
const COMBINED = [
  ['resident_memory_limit_bytes', 'process_resident_memory_bytes'],
  ...(process.platform === 'linux' ? WITH_DESCRIPTOR_LIMIT : []),
  messages('received_confirm', 'confirmed'),
  messages('delivered_consume_auto_ack', 'delivered_consume_manual_ack'),
  ['raft_log_last_written_index', 'raft_log_commit_index', 'raft_log_snapshot_index'],
];
const SINGLE = [
  ...['build_info', 'disk_space_available_bytes', 'raft_term_total', 'global_publishers', 'consumers'],
  ...['connections', 'connections_opened_total', 'connections_closed_total'],
  ...['channels', 'channels_opened_total', 'channels_closed_total'],
  ...['queues', 'queues_declared_total', 'queues_created_total', 'queues_deleted_total'],
  ...['queue_messages_ready', 'queue_messages_unacked'],
  ...messages('received', 'routed', 'unroutable_dropped', 'unroutable_returned', 'redelivered', 'acknowledged'),
  ...messages('delivered_get_auto_ack', 'delivered_get_manual_ack', 'get_empty'),
];

test("a node without queues or messages already has the series of RabbitMQ's dashboards", async (context) => {
  const { node, admin } = await startMetricsNode(context, { dataDir: temporaryFolder('metrics') });
  const scraped = await scrape(node);
  const labelsOf = (name: string) => scraped.select(`rabbitmq_${name}`).map(({ labels }) => labels);
  assert.deepEqual(
    [...SINGLE, ...COMBINED.flat()].filter((name) => labelsOf(name).length === 0),
    [],
  );
  for (const [first, ...others] of COMBINED) {
    for (const other of others) assert.deepEqual(labelsOf(other), labelsOf(first!), other);
  }
  // Every query multiplies its series by this one, to get the names of node and cluster.
  const identities = scraped.select('rabbitmq_identity_info');
  assert.deepEqual(
    identities.map(({ labels, value }) => [labels['rabbitmq_node'], labels['rabbitmq_cluster'] !== '', value]),
    [[admin.node.status().nodeName, true, 1]],
  );
});
