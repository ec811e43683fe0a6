/**
 * Routes that explain a queue, connection, policy or route in sentences. A user who may see an object may have it
 * explained. Only administrators may ask about the permissions of another user.
 */
import type { Explanation } from '../explain/finding.ts';
import { isObject, parseJson } from '../json-input.ts';
import { ObjectReader } from '../objects/object-reader.ts';
import { exchangeName } from '../objects/requests.ts';
import { type Answer, type ApiRequest, badRequest, json, notAuthorised, type Route } from '../route.ts';
import { ownClient } from './objects/clients.ts';

const USER = 'An internal user whose permissions are explained, too.';

export const explainRoutes: readonly Route[] = [
  {
    method: 'GET',
    path: '/api/explain/queue/:vhost/:queue',
    tag: 'management',
    summary: 'Says what is wrong with a queue, why, and what to do.',
    query: { user: USER },
    handle: async (request, { explain }) => {
      const { vhost = '', queue = '' } = request.params;
      return answerOf(await explain.queue(vhost, queue, askedUser(request)));
    },
  },
  {
    method: 'GET',
    path: '/api/explain/connection/:connection',
    tag: 'management',
    summary: 'Says why the publishers or consumers of a connection wait.',
    handle: async ({ params: { connection = '' }, query, user }, operations) => {
      await ownClient(new ObjectReader(query, operations), 'connections', connection, user, 'monitoring');
      return answerOf(await operations.explain.connection(connection));
    },
  },
  {
    method: 'GET',
    path: '/api/explain/policy/:vhost/:name',
    tag: 'policymaker',
    summary: 'Says to which queues and exchanges a policy applies, and why not to others.',
    handle: async ({ params: { vhost = '', name = '' } }, { explain }) => answerOf(await explain.policy(vhost, name)),
  },
  {
    method: 'GET',
    path: '/api/explain/route/:vhost/:exchange',
    tag: 'management',
    summary: 'Says where a message would go, without publishing it.',
    query: {
      routing_key: 'The routing key of the message.',
      headers: 'The headers of the message as a JSON object.',
      queue: 'A queue that should receive the message.',
      user: USER,
    },
    handle: async (request, { explain }) => {
      const { params, query } = request;
      const headers = parseJson(Buffer.from(query.get('headers') ?? '{}'));
      if (!isObject(headers)) throw badRequest('headers: expected a JSON object');
      const explanation = await explain.route({
        vhost: params['vhost'] ?? '',
        exchange: exchangeName(params['exchange']),
        routingKey: query.get('routing_key') ?? '',
        headers,
        queue: query.get('queue'),
        user: askedUser(request),
      });
      return answerOf(explanation);
    },
  },
];

function askedUser({ query, user }: ApiRequest): string | null {
  const name = query.get('user');
  if (name === null || name === user.name || user.has('administrator')) return name;
  throw notAuthorised('Not administrator user');
}

function answerOf({ subject, findings, walk }: Explanation): Answer {
  const answer = { subject, findings: findings.map((finding) => ({ ...finding })) };
  if (walk === undefined) return json(answer);
  const steps = walk.steps.map(({ exchange, type, bindings, matchCount, alternate }) => ({
    exchange,
    type,
    match_count: matchCount,
    bindings: bindings.map(({ kind, destination, routingKey }) => ({
      destination,
      destination_type: kind,
      routing_key: routingKey,
    })),
    alternate_exchange: alternate,
  }));
  return json({ ...answer, queues: walk.queues, steps });
}
