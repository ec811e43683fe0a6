/** Creates the admin operations of a running broker from the parts of its node. */

import { arch, platform, release } from 'node:os';
import { hasFeature } from '../../cluster/metadata/features.ts';
import { type MetadataView, totalQueueCount } from '../../cluster/metadata-client.ts';
import { compilePattern } from '../../proto/base/patterns/pattern.ts';
import { LoginOperations } from '../admin/access/login-operations.ts';
import { type AccessRules, UserOperations } from '../admin/access/user-operations.ts';
import { ConnectionOperations } from '../admin/connection-operations.ts';
import { VhostDefaults } from '../admin/defaults/vhost-defaults.ts';
import { DefinitionOperations } from '../admin/definitions/definition-operations.ts';
import type { ExplainParts } from '../admin/explain/explain-parts.ts';
import { FeatureOperations } from '../admin/feature-operations.ts';
import { startInspection } from '../admin/inspection/on-demand.ts';
import { DrainOperations } from '../admin/maintenance/drain-operations.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import type { Admission, NodeStatus } from '../admin/node-status.ts';
import { type LastSteps, ObjectChanges } from '../admin/objects/object-changes.ts';
import { ObjectOperations } from '../admin/objects/object-operations.ts';
import { nameOfConnection } from '../admin/objects/provided-names.ts';
import { type QueueFinder, QueueOperations } from '../admin/objects/queue-operations.ts';
import { ReplicaRows } from '../admin/objects/replica-rows.ts';
import { SLOW_CONSUMERS, slowConsumersOf } from '../admin/objects/slow-consumers.ts';
import type { BrokerOperations } from '../admin/operations.ts';
import { ParameterOperations } from '../admin/parameters/parameter-operations.ts';
import { ClusterOperations, isRunning } from '../admin/peers/cluster-operations.ts';
import type { ClusterPeers } from '../admin/peers/cluster-peers.ts';
import { connectReplies } from '../admin/peers/reply-questions.ts';
import type { ChangingOperations } from '../admin/previews/dry-run.ts';
import type { WithdrawalQuestion } from '../admin/previews/withdrawals.ts';
import { MemberOperations } from '../admin/replicas/member-operations.ts';
import { ReplicaOperations } from '../admin/replicas/replica-operations.ts';
import { OnDemandStatistics } from '../admin/statistics/on-demand.ts';
import { ClusterTables } from '../admin/tables/cluster-tables.ts';
import { serveRows } from '../admin/tables/report-answers.ts';
import { BrokerTableOperations } from '../admin/tables/table-operations.ts';
import { PolicyOperations } from '../admin/vhosts/policy-operations.ts';
import { VhostOperations } from '../admin/vhosts/vhost-operations.ts';
import { OnDemand } from '../base/on-demand.ts';
import type { Stops } from '../base/stops.ts';
import { rabbitmqVersion, warrenVersion } from '../base/version.ts';

/** Creates the operations, and starts answering the admin requests of other nodes. */
export function adminOperations(parts: NodeParts, stops: Stops): BrokerOperations {
  const { config, clock, log, name, nodeId, metadata, broker, peers, questions, placement } = parts;
  const finder: QueueFinder = {
    find: (vhost, queue) => broker.topology.vhosts.get(vhost)?.queues.get(queue)?.queue ?? null,
  };
  const status = (): NodeStatus => statusOf(parts);
  const statistics = new OnDemandStatistics(
    {
      values: config.values,
      clock,
      nodeId,
      view: metadata.view,
      questions,
      broker,
      churn: broker.churn,
      plugins: parts.plugins,
      status,
    },
    (error) => log.error('the statistics could not be started', { error }),
  );
  stops.own(statistics);
  const inspection = startInspection(parts);
  const messages = new OnDemand(async () => {
    const { MessageService } = await import('../admin/messages/message-service.ts');
    return new MessageService({
      ...parts,
      nodeName: name,
      maxMessageBytes: config.values.maxMessageBytes,
      survey: () => objects.survey(),
    });
  });
  stops.own(messages);
  const backups = new OnDemand(async () => new (await import('../admin/backup/backups.ts')).Backups(parts));
  stops.own(backups);
  const replicas = peers === null ? null : replicaRows(metadata.view, nodeId, peers);
  const { exchangeTypes } = broker.topology;
  const { connections, topology } = broker;
  const tableParts = { nodeName: name, view: metadata.view, connections, policies: parts.policies, replicas };
  const rows = new BrokerTableOperations({ ...tableParts, exchangeTypes, topology, finder });
  const logins = new LoginOperations({ ...parts, connections: broker.connections });
  const vhostDefaults = new VhostDefaults(config.values);
  const rules: AccessRules = {
    hashingAlgorithm: config.values.passwordHashing,
    patternMistake: (pattern) => {
      const compiled = compilePattern(pattern);
      return compiled.type === 'error' ? compiled.message : null;
    },
  };
  const cluster = new ClusterOperations(nodeId, metadata.view, status, peers, config.values.clusterSizeHint ?? 1);
  const objects = new ObjectOperations({ ...parts, finder, rows });
  const features = new FeatureOperations(metadata, name, (level) => peers?.featureObstacles(level) ?? []);
  const explainParts: ExplainParts = {
    ...tableParts,
    nodeId,
    topology,
    peerAlarms: broker.peerAlarms,
    rows,
    peers: questions,
    cluster,
    features,
    objects,
    tasks: (query) => operations.tasks.list(query),
    clock,
    time: parts.time,
    mqttExchange: () =>
      parts.frontEnds.status().some(({ protocol }) => protocol.includes('mqtt')) ? config.values.sessionExchange : null,
    startCommand: config.values.clusterStartCommand,
  };
  const explain = async () =>
    new (await import('../admin/explain/explain-operations.ts')).ExplainOperations(explainParts);
  if (questions !== null) {
    serveRows(questions, { ...tableParts, rows, topology });
    connectReplies(broker.replies, questions);
  }
  questions?.serveAbout(SLOW_CONSUMERS, async () =>
    JSON.stringify({ consumers: await slowConsumersOf(broker.topology) }),
  );
  questions?.serveAbout('withdrawals', async (question) => {
    const { ownWithdrawals } = await import('../admin/previews/withdrawals.ts');
    return JSON.stringify(await ownWithdrawals(broker, question as WithdrawalQuestion));
  });
  questions?.serveAbout('findings', async (question) => (await explain()).answer(question));
  questions?.serveAbout('statistics', (question) => statistics.answer(question));
  questions?.serveAbout('messages', async (question) => (await messages.get()).answerPeer(question));
  questions?.serveAbout('backup', async (question) => (await backups.get()).answerPeer(question));
  parts.access.onRevoked((user) => messages.loaded?.revoke(user));
  const queues = new QueueOperations(finder, (step, guard) =>
    step.type === 'purge-queue' || hasFeature(metadata.view, 'guarded_positions')
      ? messages.get().then((service) => service.destroy(step, guard))
      : null,
  );
  const changingWith = (last: LastSteps): ChangingOperations => ({
    objects,
    changes: (actor) => new ObjectChanges(objects, last, actor),
    users: new UserOperations(last.metadata, rules),
    vhosts: new VhostOperations(last.metadata, config.values.vhostsMax, vhostDefaults, (...loss) =>
      objects.checkLoss(...loss),
    ),
    policies: new PolicyOperations(last.metadata, exchangeTypes.policyKeys),
    parameters: new ParameterOperations(last.metadata, exchangeTypes.policyKeys, parts.access),
  });
  const operations: BrokerOperations = {
    node: { config, name, status, admission: () => admissionOf(parts) },
    cluster,
    tables: peers === null ? rows : new ClusterTables(rows, metadata.view, nodeId, finder, peers.questions),
    logins,
    ...changingWith({ metadata, queues }),
    features,
    records: metadata.view,
    preview: async (change, user) =>
      (await import('../admin/previews/dry-run.ts')).dryRun(change, changingWith, {
        objects,
        tasks: operations.tasks,
        user,
      }),
    messages: messages.get,
    backups: backups.get,
    queues,
    connections: new ConnectionOperations(nodeId, metadata.view, broker.connections, questions, (given) =>
      nameOfConnection(objects.survey(), given),
    ),
    replicas: new ReplicaOperations(metadata, parts.policies, replicas, peers, (queueId, source) =>
      broker.republish(queueId, source),
    ),
    members: new MemberOperations(metadata, nodeId, peers),
    tasks: { list: async () => [], listLocal: async () => [], restart: async () => {} },
    pluginMethods: new Map(),
    pluginOperations: new Map(),
    inspection,
    maintenance: new OnDemand(async () => new (await import('../admin/maintenance/maintenance.ts')).Maintenance(parts))
      .get,
    diagnostics: new OnDemand(
      async () => new (await import('../admin/maintenance/diagnostics.ts')).Diagnostics(parts, objects),
    ).get,
    drain: new DrainOperations(parts),
    definitions: new DefinitionOperations({
      ...{ metadata, exchangeTypes, nodeId, placement, objects },
      hashingAlgorithm: config.values.passwordHashing,
      defaults: vhostDefaults,
      limits: config.values,
      tasks: () => operations.tasks,
      problemOf: (parameter) => operations.parameters.problemOf(parameter),
    }),
    explain,
    statistics,
  };
  return operations;
}

function replicaRows(view: MetadataView, self: string, { replicas, questions }: ClusterPeers): ReplicaRows {
  return new ReplicaRows(view, replicas, (nodeId) => {
    const node = view.get('nodes', nodeId);
    return node !== null && isRunning(node, self, questions);
  });
}

function admissionOf({ metadata, nodeId, frontEnds, broker }: NodeParts): Admission {
  const { count, limits } = frontEnds.context.room;
  return {
    isDrained: metadata.view.get('nodes', nodeId)?.drain !== undefined,
    cutOff: broker.unserved.cutOff,
    acceptsAmqp: frontEnds.isListening && frontEnds.status().some(({ protocol }) => /^amqp(\/ssl)?$/.test(protocol)),
    connections: count,
    isFull: count >= limits.connections,
  };
}

function statusOf(parts: NodeParts): NodeStatus {
  const { name, nodeId, metadata, broker, stores, alarms, frontEnds } = parts;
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
    configFiles: parts.configFiles,
    logFiles: parts.log.locations,
    alarms: alarms.names(),
    warnings: parts.warnings.list(),
    faults: parts.warnings.faults(),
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
    isDrained: metadata.view.get('nodes', nodeId)?.drain !== undefined,
    cutOff: broker.unserved.cutOff,
    tags: parts.config.values.nodeTags,
  };
}
