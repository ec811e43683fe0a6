/** Finds the consumers that new permissions would end. Each node judges its own clients, with the checks that end them. */

import {
  type PermissionDefinition,
  rowKey,
  type TopicPermissionDefinition,
} from '../../../cluster/metadata/definitions.ts';
import { MetadataState } from '../../../cluster/metadata/state.ts';
import { whenDecided } from '../../access/access.ts';
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { Slices } from '../../base/slices.ts';
import { count } from '../../base/words.ts';
import type { Fields } from '../objects/cluster-survey.ts';
import { queuesEndingWith } from '../objects/ended-clients.ts';
import type { ObjectParts } from '../objects/object-parts.ts';
import { type DeletionContext, endedEffect } from './deletion-preview.ts';
import { named, problem, warning } from './outcome.ts';
import { previewSuspensions } from './suspensions.ts';

/** A node with more of them counts as silent, because its answer must fit into one frame. */
const READERS_MAX = 20_000;
/** The other protocols close the whole connection. */
const KEEPS_CONNECTION = ['amqp091', 'amqp10'];

export type WithdrawalQuestion = {
  readonly user: string;
  readonly vhost: string;
  readonly permissions: readonly PermissionDefinition[];
  readonly topicPermissions: readonly TopicPermissionDefinition[];
};

type Withdrawal = Readonly<Record<'connection' | 'pid' | 'protocol' | 'queue', string>>;

export async function ownWithdrawals(broker: ObjectParts['broker'], { user, vhost, ...rows }: WithdrawalQuestion) {
  const [state, slices] = [new MetadataState(), new Slices()];
  for (const table of ['permissions', 'topicPermissions'] as const)
    for (const row of rows[table]) state.put(table, row);
  const rights = new InternalPermissions(state, () => {}).rightsOf(user);
  const found: Withdrawal[] = [];
  for (const { identity, reader, isRefused } of broker.judgeReaders({ user, vhost, rights })) {
    const { connectionName: connection, connectionId, protocol = 'amqp091' } = identity;
    for (const read of (await whenDecided(isRefused)) ? reader.reads() : []) {
      if ('name' in read) found.push({ connection, pid: `<${connectionId}>`, protocol, queue: read.name });
    }
    if (found.length > READERS_MAX) return null;
    await slices.pause();
  }
  return { found };
}

/** Asks every node about each of the users. */
async function findWithdrawals(users: readonly string[], vhost: string, context: DeletionContext) {
  const { before, after, survey, objects } = context;
  const { broker, nodeId, questions } = objects.parts;
  const topics = [...after.rows('topicPermissions')].filter((row) => row.vhost === vhost);
  const topicsByUser = Map.groupBy(topics, ({ user }) => user);
  // An import can change thousands of users, of whom few have consumers.
  const consumers = users.length > 1 ? await survey.consumers([...before.queuesOf(vhost)], ['user']) : null;
  const asked = consumers === null ? users : new Set(users).intersection(new Set(consumers.map((row) => row['user'])));
  const found: Withdrawal[] = [];
  let unknownCount = 0;
  const answers = [...before.rows('nodes')].map(async (node) => {
    for (const user of asked) {
      const permission = after.get('permissions', rowKey(user, vhost));
      const rows = { permissions: permission ? [permission] : [], topicPermissions: topicsByUser.get(user) ?? [] };
      const question = { about: 'withdrawals', user, vhost, ...rows };
      const answer = await (node.nodeId === nodeId
        ? ownWithdrawals(broker, question)
        : questions?.ask(node.nodeId, question));
      if (!answer) {
        if (!survey.silentNodes.has(node.name)) unknownCount++;
        return;
      }
      found.push(...((answer['found'] ?? []) as readonly Withdrawal[])); // made by `ownWithdrawals`
      await context.slices.pause();
    }
  });
  await Promise.all(answers);
  return { found, unknownCount };
}

export async function previewWithdrawals(users: readonly string[], vhost: string, context: DeletionContext) {
  const { before, after, survey, objects } = context;
  const { found, unknownCount } = await findWithdrawals(users, vhost, context);
  const queues = found.length === 0 ? [] : [...before.queuesOf(vhost)];
  const consumers = await survey.consumers(queues, ['queue_name', 'consumer_tag', 'connection', 'channel_pid']);
  const protocols = new Map(found.map(({ connection, queue, protocol }) => [`${connection}\n${queue}`, protocol]));
  const protocolOf = (row: Fields) => protocols.get(`${row['connection']}\n${row['queue_name']}`);
  // AMQP 0-9-1 closes the channel, with its other consumers.
  const channels = new Set(consumers.filter((row) => protocolOf(row) === 'amqp091').map((row) => row['channel_pid']));
  const closed = new Map<unknown, string>(
    found.filter(({ protocol }) => !KEEPS_CONNECTION.includes(protocol)).map((it) => [it.connection, it.pid]),
  );
  const isEnding = (row: Fields): boolean =>
    protocolOf(row) !== undefined || channels.has(row['channel_pid']) || closed.has(row['connection']);
  const ending = consumers.filter(isEnding);
  const tags = ending.map((row) => String(row['consumer_tag']));
  const sources = [...new Set(ending.map((row) => String(row['queue_name'])))];
  const ended = await queuesEndingWith(survey, queues, new Set(closed.values()), isEnding);
  const effects = [
    tags.length > 0 && warning('consumers-end', `Closes ${named(tags, 'consumer')}, of ${named(sources, 'queue')}.`),
    unknownCount > 0 && problem('unknown', `The consumers on ${count(unknownCount, 'node')} cannot be checked.`),
    endedEffect(ended),
    ...(await previewSuspensions({ users, vhost }, after, objects)),
  ];
  return { effects, dropped_messages: ended.count };
}
