/**
 * Routes that explain the cluster, an object or a route in sentences, and the route that removes a node, which findings
 * offer as a fix. A user who may see an object may ask for its explanation. Only administrators may ask about the
 * permissions of another user.
 */

import { isObject, type JsonObject } from '../../../../proto/base/text/json.ts';
import { whenDecided } from '../../../access/access.ts';
import type { Explanation, Finding, Viewer } from '../../../admin/explain/finding.ts';
import type { RouteWalk } from '../../../admin/explain/walk-types.ts';
import type { BrokerOperations } from '../../../admin/operations.ts';
import { removeWithoutLoss } from '../../../admin/peers/node-removal.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../../../broker/base/names.ts';
import { parseJson } from '../../../http/json-input.ts';
import { type Answer, type ApiRequest, badRequest, json, notAuthorised, type Route } from '../../../http/route.ts';
import { textFilter } from '../objects/node-texts.ts';
import { ObjectReader } from '../objects/object-reader.ts';
import { exchangeName, listedVhosts } from '../objects/requests.ts';
import { route } from '../route.ts';
import { ownClient } from './objects/clients.ts';

const USER = 'An internal user whose permissions are explained, too.';

export const explainRoutes: readonly Route[] = [
  clusterRoute('/api/explain/cluster', 'Returns the most serious findings of all nodes, queues and exchanges.'),
  clusterRoute(
    '/api/explain/cluster/:vhost',
    'Returns the most serious findings of the nodes and of one virtual host.',
  ),
  route('GET', '/api/explain/node/:node', 'monitoring', {
    summary: 'Says what is wrong with a node, and what its failure means for the queues.',
    handle: async (request, operations) => {
      const { subject, findings } = await (await operations.explain()).node(request.params['node'] ?? '');
      return json({ subject, findings: filtered(findings, request, operations) });
    },
  }),
  route('DELETE', '/api/nodes/:node', 'administrator', {
    summary: 'Removes a stopped node from the cluster permanently. Refused if messages could be lost.',
    handle: ({ params: { node = '' } }, { objects, cluster }) => removeWithoutLoss(objects.declared, cluster, node),
  }),
  route('GET', '/api/explain/exchange/:vhost/:exchange', 'management', {
    summary: 'Says which recent routing keys reached no queue, and which binding nearly matches them.',
    handle: async (request, operations) => {
      const { vhost = '', exchange } = request.params;
      const viewer = await viewerOf(request, operations);
      return answerOf(await (await operations.explain()).exchange(vhost, exchangeName(exchange), viewer));
    },
  }),
  route('GET', '/api/explain/queue/:vhost/:queue', 'management', {
    summary: 'Says what is wrong with a queue, why, and what to do.',
    query: { user: USER },
    handle: async (request, operations) => {
      const { vhost = '', queue = '' } = request.params;
      const seesContent = await operations.changes({ user: request.user, vhost }).isAllowed('read', 'queue', queue);
      return answerOf(await (await operations.explain()).queue(vhost, queue, askedUser(request), seesContent));
    },
  }),
  route('GET', '/api/explain/connection/:connection', 'management', {
    summary: 'Says why the publishers or consumers of a connection wait.',
    handle: async ({ params: { connection = '' }, query, user }, operations) => {
      const reader = new ObjectReader(query, operations);
      const own = user.has('monitoring')
        ? null
        : await ownClient(reader, 'connections', connection, user, 'monitoring');
      return answerOf(await (await operations.explain()).connection(own?.name ?? connection));
    },
  }),
  route('GET', '/api/explain/policy/:vhost/:name', 'policymaker', {
    summary: 'Says to which queues and exchanges a policy applies, and why not to others.',
    handle: async ({ params: { vhost = '', name = '' } }, { explain }) =>
      answerOf(await (await explain()).policy(vhost, name)),
  }),
  route('GET', '/api/explain/route/:vhost/:exchange', 'management', {
    summary: 'Says where a message would go, without publishing it.',
    query: {
      routing_key: 'The routing key of the message.',
      headers: 'The headers of the message as a JSON object.',
      queue: 'A queue that should receive the message.',
      user: USER,
    },
    handle: async (request, { explain }) => {
      const { params, query } = request;
      const headers = parseJson(Buffer.from(query.get('headers') ?? '{}'), { isExact: true });
      if (!isObject(headers)) throw badRequest('headers: expected a JSON object');
      const explanation = await (await explain()).route({
        vhost: params['vhost'] ?? '',
        exchange: exchangeName(params['exchange']),
        routingKey: query.get('routing_key') ?? '',
        headers,
        queue: query.get('queue'),
        user: askedUser(request),
      });
      return answerOf(explanation);
    },
  }),
];

function clusterRoute(path: string, summary: string): Route {
  return route('GET', path, 'management', {
    summary,
    isShared: true,
    handle: async (request, operations) => {
      const found = await (await operations.explain()).cluster(await viewerOf(request, operations));
      return json({
        subject: found.subject,
        summary: found.summary,
        healthy: found.isHealthy,
        nodes: found.nodeCount,
        queues: found.queueCount,
        longest_wait_ms: found.longestWaitMs,
        findings: filtered(found.findings, request, operations),
      });
    },
  });
}

/** Removes the names of foreign objects from the findings of nodes. */
function filtered(findings: readonly Finding[], { user }: ApiRequest, operations: BrokerOperations): Finding[] {
  const shown = textFilter(user, operations);
  return findings.map((one) => ({
    ...one,
    sentence: shown(one.sentence),
    evidence: [...new Set(one.evidence.map(shown))],
  }));
}

async function viewerOf(request: ApiRequest, operations: BrokerOperations): Promise<Viewer> {
  const { user, params } = request;
  // Static shovels are listed in the virtual host ''.
  const ofStatics = user.has('administrator') && params['vhost'] === undefined ? [''] : [];
  return {
    vhosts: [...(await listedVhosts(request, operations)), ...ofStatics],
    seesNodes: user.has('monitoring'),
    mayRead: ({ definition: { vhost, name }, hasTopicPermissions }, routingKey) =>
      whenDecided(
        () =>
          user.has('administrator') ||
          (user.rights.isAllowed(vhost, 'read', 'exchange', name || DEFAULT_EXCHANGE_ALIAS) &&
            (!hasTopicPermissions || user.rights.isTopicAllowed(vhost, name, 'read', routingKey, null))),
      ),
  };
}

function askedUser({ query, user }: ApiRequest): string | null {
  const name = query.get('user');
  if (name === null || name === user.name || user.has('administrator')) return name;
  throw notAuthorised('Not administrator user');
}

function answerOf({ subject, findings, walk, closedQueues = [], deadLetters = [] }: Explanation): Answer {
  const answer = { subject, findings };
  if (walk === undefined) return json(answer);
  const later = deadLetters.map((dead) => ({
    queue: dead.queue,
    exchange: dead.exchange,
    routing_key: dead.routingKey,
    ...walkJson(dead.walk),
  }));
  return json({ ...answer, ...walkJson(walk), closed_queues: closedQueues, dead_letters: later });
}

function walkJson(walk: RouteWalk): JsonObject {
  const steps = walk.steps.map(({ exchange, type, bindings, matchCount, alternate, stored }) => ({
    exchange,
    type,
    match_count: matchCount,
    bindings: bindings.map(({ kind, destination, routingKey }) => ({
      destination,
      destination_type: kind,
      routing_key: routingKey,
    })),
    alternate_exchange: alternate,
    ...(stored === null ? {} : { stored }),
  }));
  return { queues: walk.queues, steps };
}
