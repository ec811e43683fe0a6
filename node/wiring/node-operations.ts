/** Creates the admin operations of a running broker from the parts of its node. */
import { arch, platform, release } from 'node:os';
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { type MetadataClient, type MetadataView, totalQueueCount } from '../../cluster/metadata-client.ts';
import { compilePattern } from '../../proto/base/pattern.ts';
import type { OpenAccess } from '../access/open-access.ts';
import { newPasswordHash, type PasswordHash } from '../access/password-hash.ts';
import { NodeConnectionOperations } from '../admin/connection-operations.ts';
import { VhostDefaults } from '../admin/defaults/vhost-defaults.ts';
import { MetadataDefinitionOperations } from '../admin/definitions/definition-operations.ts';
import { NodeDrain } from '../admin/drain-operations.ts';
import { onDemandExplain } from '../admin/explain/on-demand.ts';
import { MetadataFeatureOperations } from '../admin/feature-operations.ts';
import { startInspection } from '../admin/inspection/on-demand.ts';
import { NodeLoginOperations } from '../admin/login-operations.ts';
import type { MetadataProgress } from '../admin/maintenance/diagnostics.ts';
import { NodeMemberOperations, positionsOf } from '../admin/member-operations.ts';
import { OnDemandMessages } from '../admin/messages/on-demand.ts';
import { NodeObjectOperations } from '../admin/objects/object-operations.ts';
import type { BrokerOperations, NodeStatus } from '../admin/operations.ts';
import { MetadataParameterOperations } from '../admin/parameters/parameter-operations.ts';
import { type ClusterPeers, isRunning, NodeClusterOperations } from '../admin/peers/cluster-operations.ts';
import { ClusterTables } from '../admin/peers/cluster-tables.ts';
import { reportAnswerer } from '../admin/peers/report-answers.ts';
import { MetadataPolicyOperations } from '../admin/policy-operations.ts';
import { LiveQueueOperations, type QueueFinder } from '../admin/queue-operations.ts';
import { NodeReplicaOperations } from '../admin/replica-operations.ts';
import { ReplicaRows } from '../admin/replica-rows.ts';
import { OnDemandStatistics } from '../admin/statistics/on-demand.ts';
import { BrokerTableOperations, type PolicyNames } from '../admin/table-operations.ts';
import { type AccessRules, MetadataUserOperations } from '../admin/user-operations.ts';
import { MetadataVhostOperations } from '../admin/vhost-operations.ts';
import type { NodeAlarms } from '../alarms/node-alarms.ts';
import type { Scrubber } from '../alarms/scrubber.ts';
import type { Warnings } from '../alarms/warnings.ts';
import { rabbitmqVersion, warrenVersion } from '../base/version.ts';
import type { Broker } from '../broker/broker.ts';
import type { NewQueuePlacement } from '../broker/session-context.ts';
import type { Announcements } from '../plugins/events/announcements.ts';
import type { RetainedOperations } from '../plugins/mqtt/retained/operations.ts';
import { ClusterTraces } from '../plugins/tracing/cluster-traces.ts';
import type { FrontEnds } from './front-ends.ts';
import type { NodeOptions } from './node-options.ts';
import type { NodeStores } from '../stores/stores.ts';

export interface NodeParts {
  readonly options: NodeOptions;
  readonly name: string;
  readonly metadata: MetadataClient & MetadataProgress;
  readonly announcements: Announcements;
  readonly access: OpenAccess;
  readonly broker: Broker;
  readonly stores: NodeStores;
  readonly alarms: NodeAlarms;
  readonly scrubber: Scrubber;
  readonly warnings: Warnings;
  readonly frontEnds: FrontEnds;
  readonly retained: RetainedOperations;
  readonly httpConsumers: BrokerOperations['httpConsumers'];
  readonly policies: PolicyNames;
  readonly placement: NewQueuePlacement | null;
  /** Null on a standalone node. */
  readonly peers: ClusterPeers | null;
  /** Registers a function to call when the node stops. */
  atStop(stop: () => Promise<void>): void;
}

/** Creates the operations, and starts answering the admin requests of other nodes. */
export function adminOperations(parts: NodeParts): BrokerOperations {
  const { options, name, metadata, broker, stores, peers, placement } = parts;
  const finder: QueueFinder = {
    find: (vhost, queue) => broker.topology.vhosts.get(vhost)?.queues.get(queue)?.queue ?? null,
  };
  const status = (): NodeStatus => statusOf(parts);
  const statistics = new OnDemandStatistics(
    {
      values: options.config.values,
      clock: options.clock,
      nodeId: stores.nodeId,
      view: metadata.view,
      questions: peers?.questions ?? null,
      broker,
      churn: broker.churn,
      plugins: options.plugins,
      status,
    },
    (error) => options.log.error('the statistics could not be started', { error }),
  );
  parts.atStop(() => statistics.stop());
  const traces = new ClusterTraces({
    options,
    nodeName: name,
    topology: broker.topology,
    view: metadata.view,
    questions: peers?.questions ?? null,
  });
  parts.atStop(() => traces.stop());
  const inspection = startInspection(parts);
  const messages = new OnDemandMessages({
    nodeId: stores.nodeId,
    nodeName: name,
    view: metadata.view,
    broker,
    questions: peers?.questions ?? null,
    maxMessageBytes: options.config.values.maxMessageBytes,
    log: options.log,
  });
  parts.atStop(() => messages.stop());
  const replicas = peers === null ? null : replicaRows(metadata.view, stores.nodeId, peers);
  const rows = new BrokerTableOperations(name, metadata.view, finder, broker.connections, parts.policies, replicas);
  const logins = new NodeLoginOperations({
    nodeId: stores.nodeId,
    metadata,
    access: parts.access,
    connections: broker.connections,
    questions: peers?.questions ?? null,
  });
  peers?.questions.serve(
    reportAnswerer({
      rows,
      connections: broker.connections,
      logins: (question) => logins.answer(question),
      findLed: (queueId) => {
        const queue = broker.topology.queuesById.get(queueId)?.queue ?? null;
        return queue?.isLed === true ? queue : null;
      },
      traces: (question) => traces.answer(question),
      inspection: async (question) => JSON.stringify(await (await inspection()).answer(question)),
      findings: (question) => explain.answer(question),
      positionsOf: (vhost, queueName) => {
        const queue = metadata.view.get('queues', rowKey(vhost, queueName));
        return queue === null ? null : positionsOf(peers, queue);
      },
      status,
      messages: (question) => messages.answer(question),
      statistics: (question) => statistics.answer(question),
    }),
  );
  const hashNewPassword = (password: string): PasswordHash =>
    newPasswordHash(password, options.config.values.passwordHashing);
  const vhostDefaults = new VhostDefaults(options.config.values);
  const rules: AccessRules = {
    hashPassword: hashNewPassword,
    patternMistake: (pattern) => {
      const compiled = compilePattern(pattern);
      return compiled.type === 'error' ? compiled.message : null;
    },
  };
  const cluster = new NodeClusterOperations(
    stores.nodeId,
    metadata.view,
    status,
    peers,
    options.config.values.clusterSizeHint ?? 1,
  );
  const objects = new NodeObjectOperations({
    nodeId: stores.nodeId,
    metadata,
    broker,
    finder,
    rows,
    policies: parts.policies,
    questions: peers?.questions ?? null,
  });
  const explain = onDemandExplain({
    nodeId: stores.nodeId,
    nodeName: name,
    view: metadata.view,
    topology: broker.topology,
    connections: broker.connections,
    rows,
    policies: parts.policies,
    replicas,
    peers: peers?.questions ?? null,
    cluster,
    objects,
    clock: options.clock,
    startCommand: options.config.values.clusterStartCommand,
  });
  return {
    node: {
      config: options.config,
      name,
      status,
    },
    cluster,
    objects,
    tables: peers === null ? rows : new ClusterTables(rows, metadata.view, stores.nodeId, finder, peers.questions),
    logins,
    users: new MetadataUserOperations(metadata, rules),
    vhosts: new MetadataVhostOperations(metadata, options.config.values.vhostsMax, vhostDefaults),
    parameters: new MetadataParameterOperations(metadata),
    features: new MetadataFeatureOperations(metadata.view, name),
    records: metadata.view,
    policies: new MetadataPolicyOperations(metadata),
    preview: async (change) => (await import('../admin/previews/dry-run.ts')).dryRun(change, objects, rules),
    messages: () => messages.load(),
    httpConsumers: parts.httpConsumers,
    queues: new LiveQueueOperations(finder),
    connections: new NodeConnectionOperations(
      stores.nodeId,
      metadata.view,
      broker.connections,
      peers?.questions ?? null,
    ),
    replicas: new NodeReplicaOperations(
      metadata.view,
      parts.policies,
      replicas,
      peers?.replicas ?? null,
      (queueId, source) => broker.republish(queueId, source),
    ),
    members: new NodeMemberOperations(metadata, stores.nodeId, peers),
    traces,
    inspection,
    retained: parts.retained,
    maintenance: once(async () => new (await import('../admin/maintenance/maintenance.ts')).Maintenance(parts)),
    diagnostics: once(
      async () => new (await import('../admin/maintenance/diagnostics.ts')).Diagnostics(parts, objects),
    ),
    drain: new NodeDrain({
      nodeId: stores.nodeId,
      incarnation: stores.incarnation,
      metadata,
      peers,
      clock: options.clock,
      log: options.log,
    }),
    definitions: new MetadataDefinitionOperations(
      metadata,
      stores.nodeId,
      placement,
      hashNewPassword,
      vhostDefaults,
      options.config.values.vhostsMax,
      () => objects.survey(),
    ),
    explain,
    statistics,
  };
}

/** Returns a function that calls `load` on first use, and again only after a failure. */
function once<T>(load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | null = null;
  return () => {
    loading ??= load().catch((fault: unknown) => {
      loading = null;
      throw fault;
    });
    return loading;
  };
}

function replicaRows(view: MetadataView, self: string, { replicas, questions }: ClusterPeers): ReplicaRows {
  return new ReplicaRows(view, replicas, (nodeId) => {
    const node = view.get('nodes', nodeId);
    return node !== null && isRunning(node, self, questions);
  });
}

function statusOf(parts: NodeParts): NodeStatus {
  const { options, name, metadata, broker, stores, alarms, frontEnds } = parts;
  const memory = alarms.memory.status();
  const disk = alarms.disk?.status() ?? null;
  return {
    pid: process.pid,
    os: `${platform()} ${release()} (${arch()})`,
    uptimeSeconds: Math.floor(process.uptime()),
    nodeName: name,
    rabbitmqVersion,
    warrenVersion,
    runtime: `Node.js ${process.versions.node}`,
    dataDirectory: stores.dataDir ?? '(none: this node keeps nothing)',
    configFiles: options.configFiles,
    logFiles: options.logFiles,
    alarms: alarms.names(),
    warnings: parts.warnings.list(),
    memoryUsedBytes: memory.residentBytes,
    memoryLimitBytes: memory.limitBytes,
    heapUsedBytes: memory.heapUsedBytes,
    heapLimitBytes: memory.heapLimitBytes,
    diskFreeBytes: disk?.freeBytes ?? -1,
    diskLimitBytes: disk?.limitBytes ?? 0,
    connections: broker.connections.count,
    ...frontEnds.descriptors(),
    queues: totalQueueCount(metadata.view),
    vhosts: metadata.view.size('vhosts'),
    listeners: parts.peers === null ? frontEnds.status() : [parts.peers.listener(), ...frontEnds.status()],
    clusterName: metadata.view.get('cluster', 'cluster')?.name ?? '',
    isDrained: metadata.view.get('nodes', stores.nodeId)?.drain !== undefined,
  };
}
