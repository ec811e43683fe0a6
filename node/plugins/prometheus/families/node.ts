/** The metrics of the process, its disk and its metadata log. Source of the `rabbitmq_` names: RabbitMQ 3.13.7. */
import type { NodeStatus } from '../../../admin/node-status.ts';
import { bucketSamples, counter, gauge, histogram, untyped } from '../../../base/metric.ts';
import type { Metric } from '../../../plugin-api/metric.ts';
import type { MetricSources } from '../sources.ts';

export interface NodeReading extends MetricSources {
  /** Read once for each scrape. */
  readonly status: NodeStatus;
}

/** Converts -1, which the status uses for an unknown or unlimited value, to null. */
const known = (value: number): number | null => (value < 0 ? null : value);

/** Returns the metrics that identify the build and the node. Dashboards join all other series with them. */
export function identityMetrics({ status, metadata }: NodeReading): Metric[] {
  const build = {
    rabbitmq_version: status.rabbitmqVersion,
    prometheus_plugin_version: status.rabbitmqVersion,
    prometheus_client_version: status.warrenVersion,
    erlang_version: status.runtime,
  };
  const identity = {
    rabbitmq_node: status.nodeName,
    rabbitmq_cluster: status.clusterName,
    rabbitmq_cluster_permanent_id: metadata.view.get('cluster', 'cluster')?.clusterId ?? '',
  };
  return [
    untyped('rabbitmq_build_info', 'Compatible RabbitMQ version, and the runtime', [{ labels: build, value: 1 }]),
    untyped('rabbitmq_identity_info', 'Names of the node and its cluster', [{ labels: identity, value: 1 }]),
  ];
}

export function healthMetrics({ status, metadata, operations }: NodeReading): Metric[] {
  const alarm = (name: string, help: string, isRaised: boolean): Metric =>
    untyped(`rabbitmq_alarms_${name}`, help, Number(isRaised));
  const isOutOfSockets = status.socketLimit >= 0 && status.socketsUsed >= status.socketLimit;
  const unreachable = metadata.view.size('nodes') - operations.cluster.runningNodes().length;
  const disabled = operations.features.list().filter(({ isEnabled }) => !isEnabled);
  const { user, system } = process.cpuUsage();
  return [
    alarm('memory_used_watermark', '1 during a memory alarm', status.alarms.includes('memory')),
    alarm('free_disk_space_watermark', '1 during a disk alarm', status.alarms.includes('disk')),
    alarm('file_descriptor_limit', '1 while there is no room for another connection', isOutOfSockets),
    gauge('rabbitmq_unreachable_cluster_peers_count', 'Members that this node cannot reach', unreachable),
    gauge('warren_build_info', 'Version of Warren', [{ labels: { version: status.warrenVersion }, value: 1 }]),
    gauge('warren_feature_flags_disabled', 'Feature flags that wait after an upgrade', disabled.length),
    gauge('warren_warnings', 'Warnings that warrenctl status shows', status.warnings.length),
    gauge(
      'warren_node_fault',
      '1 for each faulty node that this node warns about',
      status.faults.map(({ node, cause }) => ({ labels: { node, cause }, value: 1 })),
    ),
    gauge('process_start_time_seconds', 'Unix time of the process start', Math.floor(performance.timeOrigin / 1000)),
    counter('process_cpu_seconds_total', 'Processor time of all threads', (user + system) / 1e6),
  ];
}

export function churnMetrics({ broker: { churn } }: NodeReading): Metric[] {
  return [
    counter('rabbitmq_connections_opened_total', 'Connections that clients opened', churn.connectionsCreated),
    counter('rabbitmq_connections_closed_total', 'Connections that ended', churn.connectionsClosed),
    counter('rabbitmq_channels_opened_total', 'Channels that clients opened', churn.channelsCreated),
    counter('rabbitmq_channels_closed_total', 'Channels that ended', churn.channelsClosed),
    counter('rabbitmq_queues_declared_total', 'Declarations of new and existing queues', churn.queuesDeclared),
    counter('rabbitmq_queues_created_total', 'Queues created with this node as leader', churn.queuesCreated),
    counter('rabbitmq_queues_deleted_total', 'Queues deleted with this node as leader', churn.queuesDeleted),
  ];
}

export function usageMetrics({ status }: NodeReading): Metric[] {
  return [
    gauge('rabbitmq_process_open_fds', 'File descriptors in use', known(status.descriptorsUsed)),
    gauge('rabbitmq_process_open_tcp_sockets', 'Open sockets of clients', status.socketsUsed),
    gauge('rabbitmq_process_resident_memory_bytes', 'Resident memory of the process', status.memoryUsedBytes),
    gauge('rabbitmq_disk_space_available_bytes', 'Free space for the data directory', known(status.diskFreeBytes)),
    gauge('warren_heap_used_bytes', 'JavaScript heap in use', status.heapUsedBytes),
  ];
}

export function limitMetrics({ status }: NodeReading): Metric[] {
  return [
    gauge('rabbitmq_process_max_fds', 'Limit of file descriptors', known(status.descriptorLimit)),
    gauge('rabbitmq_process_max_tcp_sockets', 'Limit of client sockets', known(status.socketLimit)),
    gauge('rabbitmq_resident_memory_limit_bytes', 'Threshold of the memory alarm', status.memoryLimitBytes),
    gauge('rabbitmq_disk_space_available_limit_bytes', 'Threshold of the disk alarm', status.diskLimitBytes),
    gauge('rabbitmq_erlang_uptime_seconds', 'Time since the process started', status.uptimeSeconds),
    gauge('warren_heap_limit_bytes', 'Limit of the JavaScript heap', status.heapLimitBytes),
  ];
}

export function storeMetrics({ stores, scrubber, peers }: NodeReading): Metric[] {
  if (stores.messageCommits === null) return [];
  const { commits, syncedCommits, keysChanged, bytesWritten, commitBytes, commitMs } = stores.messageCommits;
  const { isRunning, completedAtMs, damageCount } = scrubber.status();
  const repairCount = peers?.replicas.damaged.repairCount ?? 0;
  return [
    counter('rabbitmq_io_write_ops_total', 'Group commits of the message store', commits),
    counter('rabbitmq_io_write_bytes_total', 'Bytes in group commits', bytesWritten),
    counter('rabbitmq_io_write_time_seconds_total', 'Time to write and sync group commits', commitMs.sum / 1000),
    counter('rabbitmq_io_sync_ops_total', 'Group commits that were synced', syncedCommits),
    counter('warren_commit_keys_total', 'Keys that group commits have put or deleted', keysChanged),
    histogram('warren_commit_size_bytes', 'Size of a group commit', bucketSamples(commitBytes, 'bytes')),
    histogram('warren_commit_duration_seconds', 'Time to write and sync a group commit', bucketSamples(commitMs, 'ms')),
    gauge('warren_unwritten_bytes', 'Message data that waits for the disk', stores.messages.unwrittenBytes),
    gauge('warren_scrub_running', '1 while a scrub checks the stored data', Number(isRunning)),
    gauge(
      'warren_scrub_completed_timestamp_seconds',
      'End of the last complete scrub',
      Math.floor(completedAtMs / 1000),
    ),
    gauge('warren_scrub_findings', 'Damaged files and records that the scrub has found', damageCount),
    counter('warren_replica_repairs_total', 'Replicas whose damaged records were replaced', repairCount),
  ];
}

export function linkMetrics({ peers }: NodeReading): Metric[] {
  if (peers === null) return [];
  const samples = (name: 'frames' | 'writes' | 'bytes') =>
    Object.entries(peers.sent).map(([channel, counts]) => ({ labels: { channel }, value: counts[name] }));
  return [
    counter('warren_cluster_sent_frames_total', 'Frames sent to other nodes', samples('frames')),
    counter('warren_cluster_writes_total', 'Writes to other nodes, each with one or more frames', samples('writes')),
    counter('warren_cluster_sent_bytes_total', 'Bytes sent to other nodes', samples('bytes')),
  ];
}

/** Returns the Raft metrics. Only the metadata uses Raft. Queues have the metrics of their replicas instead. */
export function raftMetrics({ metadata }: NodeReading): Metric[] {
  const { status, appliedIndex } = metadata;
  if (status === null) return [];
  return [
    counter('rabbitmq_raft_term_total', 'Term of the metadata log', status.term),
    gauge('rabbitmq_raft_log_last_written_index', 'Last entry of the metadata log', status.lastIndex),
    gauge('rabbitmq_raft_log_commit_index', 'Last committed entry of the metadata log', status.committedIndex),
    gauge('rabbitmq_raft_log_last_applied_index', 'Last applied entry of the metadata log', appliedIndex),
    gauge('rabbitmq_raft_log_snapshot_index', 'Last entry removed from the metadata log', status.snapshotIndex),
    gauge('warren_metadata_has_leader', '1 while the metadata log has a leader', Number(status.leader !== null)),
  ];
}
