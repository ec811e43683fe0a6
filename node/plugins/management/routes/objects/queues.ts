/** Routes that list, declare, purge and delete queues, and list their consumers. */

import { type QueueDefinition, rowKey } from '../../../../../cluster/metadata/definitions.ts';
import { isInternalQueue } from '../../../../../cluster/metadata/internal-queue.ts';
import { plainTable } from '../../../../../proto/amqp091/plain-table.ts';
import type { ObjectChanges } from '../../../../admin/objects/object-changes.ts';
import type { BrokerOperations } from '../../../../admin/operations.ts';
import {
  flagOf,
  isWanted,
  listAnswer,
  objectAnswer,
  objectList,
  valueAt,
  wantedOf,
  withoutPaging,
} from '../../../../http/list-query.ts';
import { type Answer, type ApiRequest, CREATED, NO_CONTENT, notFound, type Route } from '../../../../http/route.ts';
import { historyParameters } from '../../../../http/statistics-json.ts';
import { consumerObjects, ownerFields } from '../../objects/client-objects.ts';
import { ObjectReader } from '../../objects/object-reader.ts';
import { type QueueForm, queueObjects } from '../../objects/queue-objects.ts';
import {
  argumentsField,
  changing,
  declaredName,
  guardOf,
  LOSS_PARAMETER,
  listedVhosts,
  textField,
} from '../../objects/requests.ts';
import { route } from '../../route.ts';
import { optionalFlag } from '../administration/fields.ts';

const QUEUE = '/api/queues/:vhost/:queue';
const READ_PARAMETERS = {
  disable_stats: 'true omits counts and rates.',
  enable_queue_totals: 'true keeps the message counts in spite of disable_stats.',
  ...historyParameters('lengths', 'msg_rates'),
};
const COPY_PARAMETER = { copy: "true: during a migration, changes Warren's copy, which serves after the cutover." };

export const queueRoutes: readonly Route[] = [
  queueList('/api/queues', 'Lists the queues of all virtual hosts in which the user has a permission.', 'brief'),
  queueList('/api/queues/detailed', 'Lists the queues with all keys.', 'detailed'),
  queueList('/api/queues/:vhost', 'Lists the queues of a virtual host.', 'brief'),
  queueList(
    '/api/users/:user/queues',
    'Lists the queues that a user has declared, as far as the caller may see them.',
    'brief',
  ),
  route('GET', QUEUE, 'management', {
    summary: 'Returns a queue with its consumers.',
    query: READ_PARAMETERS,
    handle: showQueue,
  }),
  route('PUT', QUEUE, 'management', {
    takesAnyVhost: true,
    summary: 'Declares a queue. Needs the configure permission.',
    body: {
      durable: { type: 'boolean', text: 'The queue survives a restart. Default: true.' },
      auto_delete: { type: 'boolean', text: 'The queue is deleted after its last consumer. Default: false.' },
      arguments: { type: 'object', text: 'Arguments such as x-queue-type and x-message-ttl.' },
      node: { type: 'string', text: 'The member on which the queue is declared. Default: this node.' },
    },
    query: COPY_PARAMETER,
    handle: changing(declareQueue),
  }),
  route('DELETE', QUEUE, 'management', {
    summary: 'Deletes a queue with its messages. Needs the configure permission.',
    query: {
      'if-empty': 'true: only if it has no messages.',
      'if-unused': 'true: only if it has no consumers.',
      ...LOSS_PARAMETER,
      ...COPY_PARAMETER,
    },
    handle: changing(async (changes, request, operations) => {
      const { name } = queueOf(request, operations);
      const conditions = { ifEmpty: flagOf(request.query, 'if-empty'), ifUnused: flagOf(request.query, 'if-unused') };
      const count = await changes.deleteQueue(name, conditions, guardOf(request));
      return { ...NO_CONTENT, headers: { 'x-message-count': String(count ?? 'unknown') } };
    }),
  }),
  route('DELETE', `${QUEUE}/contents`, 'management', {
    summary: 'Deletes the ready messages of a queue. Needs the read permission.',
    query: LOSS_PARAMETER,
    handle: changing(async (changes, request, operations) => {
      await changes.purgeQueue(queueOf(request, operations).name, guardOf(request));
    }),
  }),
  pausing('pause', 'Stops the deliveries of a queue.'),
  pausing('resume', 'Continues the deliveries of a paused queue.'),
  consumerList('/api/consumers', 'Lists the consumers of the user. With the tag monitoring, of all users.'),
  consumerList('/api/consumers/:vhost', 'Lists the consumers that the user may see in a virtual host.'),
];

/** Returns the queue of the path. @throws ApiError 404 */
export function queueOf(
  { params: { vhost = '', queue = '' } }: ApiRequest,
  { objects }: BrokerOperations,
): QueueDefinition {
  const found = objects.declared.get('queues', rowKey(vhost, queue));
  if (found === null || isInternalQueue(found)) throw notFound();
  return found;
}

/** Returns the queues in the virtual host of the request, or else in all whose objects the user may list. */
export async function listedQueues(
  request: ApiRequest,
  operations: BrokerOperations,
): Promise<readonly QueueDefinition[]> {
  const vhosts = new Set(await listedVhosts(request, operations));
  return (await operations.objects.sortedQueues()).filter(
    (queue) => vhosts.has(queue.vhost) && !isInternalQueue(queue),
  );
}

function queueList(path: string, summary: string, form: QueueForm): Route {
  const handle: Route['handle'] = async (request, operations) => {
    const reader = new ObjectReader(request.query, operations);
    const queues = await listedQueues(request, operations);
    const { user } = request.params;
    // KEDA sums the queues that match a pattern, so those that only the old broker of a migration has must not be missing.
    const isSummed = user === undefined && request.query.get('use_regex') === 'true' && reader.copiedVhosts.size > 0;
    const vhosts = isSummed ? await listedVhosts(request, operations) : [];
    const uncopied = (await Promise.all(vhosts.map((vhost) => reader.requireServed(vhost))))
      .flat()
      .map((served) => ({ vhost: String(served['vhost']), name: String(served['name']), served }))
      .filter(({ vhost, name }) => operations.objects.declared.get('queues', rowKey(vhost, name)) === null);
    return listAnswer<QueueDefinition | (typeof uncopied)[number]>(
      {
        rows: user === undefined ? [...queues, ...uncopied] : queues.filter((queue) => queue.user === user),
        silentNodes: reader.silentNodes,
        nameOf: ({ name }) => name,
        valueOf: (queue, column) => (column === 'name' || column === 'vhost' ? queue[column] : undefined),
        complete: async (rows, wanted) => {
          const own = rows.filter((row): row is QueueDefinition => !('served' in row));
          const objects = await queueObjects(reader, own, wanted, form);
          let next = 0;
          return rows.map((row) => ('served' in row ? row.served : objects[next++]!));
        },
      },
      request.query,
    );
  };
  return route('GET', path, 'management', {
    takesVhostHeader: true,
    summary,
    query: READ_PARAMETERS,
    isShared: true,
    handle,
  });
}

function pausing(action: 'pause' | 'resume', summary: string): Route {
  return route('PUT', `${QUEUE}/${action}`, 'management', {
    summary: `${summary} Needs the configure permission.`,
    handle: changing(async (changes, request, operations) => {
      await changes.pauseQueue(queueOf(request, operations).name, action === 'pause');
    }),
  });
}

function consumerList(path: string, summary: string): Route {
  const handle: Route['handle'] = async ({ params: { vhost }, query, user }, operations) => {
    if (vhost !== undefined && operations.objects.declared.get('vhosts', vhost) === null) throw notFound();
    const queues = (await operations.objects.sortedQueues()).filter(
      (queue) => (vhost === undefined || queue.vhost === vhost) && user.maySee(queue.vhost) && !isInternalQueue(queue),
    );
    const reader = new ObjectReader(query, operations);
    const consumers = (await consumerObjects(reader, queues)).filter(
      (consumer) => user.has('monitoring') || valueAt(consumer, 'channel_details.user') === user.name,
    );
    return objectList(consumers, withoutPaging(query), reader.silentNodes());
  };
  const vhostRules = { takesAnyVhost: true, takesVhostHeader: true };
  return route('GET', path, 'management', { ...vhostRules, summary, isShared: true, isFresh: true, handle });
}

async function showQueue(request: ApiRequest, operations: BrokerOperations): Promise<Answer> {
  const queue = queueOf(request, operations);
  const reader = new ObjectReader(request.query, operations);
  const wanted = wantedOf(request.query);
  await reader.requireServed(queue.vhost);
  const [[object], owner, consumers] = await Promise.all([
    queueObjects(reader, [queue], wanted, 'detailed'),
    ownerFields(reader, queue),
    reader.hasStatistics && isWanted(wanted, 'consumer_details') ? consumerObjects(reader, [queue]) : [],
  ]);
  const details = reader.hasStatistics ? { consumer_details: consumers, incoming: [], deliveries: [] } : {};
  // Terraform replaces a queue, with its messages, if it reads other arguments than it has written.
  const declared = queue.hasAddedType && {
    arguments: plainTable(queue.arguments.filter(([key]) => key !== 'x-queue-type')),
  };
  return objectAnswer({ ...object, ...declared, ...owner, ...details }, request.query, reader.silentNodes());
}

async function declareQueue(
  changes: ObjectChanges,
  { params, body }: ApiRequest,
  operations: BrokerOperations,
): Promise<Answer> {
  const queue = {
    name: declaredName('queue', params['queue']),
    isDurable: optionalFlag(body, 'durable') ?? true,
    isAutoDelete: optionalFlag(body, 'auto_delete') ?? false,
    arguments: argumentsField(body),
    isReadBack: true,
  };
  const node = textField(body, 'node', '') || null;
  const isNew = operations.objects.declared.get('queues', rowKey(params['vhost'] ?? '', queue.name)) === null;
  await changes.declareQueue(queue, node);
  return isNew ? CREATED : NO_CONTENT;
}
