/**
 * Routes for MQTT sessions. A user sees the sessions of its virtual hosts, as it sees their queues and bindings. As with
 * connections, the addresses of other users need the tag `monitoring`.
 */
import type { JsonObject } from '../../../../proto/base/text/json.ts';
import { whenDecided } from '../../../access/access.ts';
import { Refusal } from '../../../broker/base/refusal.ts';
import { objectAnswer, pageCountOf, pageOf } from '../../../http/list-query.ts';
import {
  type Answer,
  type ApiRequest,
  type ApiUser,
  badRequest,
  json,
  notAuthorised,
  type Route,
} from '../../../http/route.ts';
import { lossOf, planDeletion } from './deletion.ts';
import { type Selection, selectionOf } from './selection.ts';
import type { SessionOperations } from './session-operations.ts';
import type { SessionSurvey } from './session-survey.ts';

const BASE = '/api/mqtt/sessions';
const FIRST_PAGE = new URLSearchParams({ page: '1' });
const NAMED_MAX = 10;
const CRITERIA = {
  client_id: 'Only the session with this client id.',
  name: 'Only sessions whose client id contains this text, in any case.',
  user: 'Only the sessions of this user.',
  state: 'connected or offline.',
  offline_for: 'Only sessions that have been offline for at least this long, such as 90s, 15m, 12h or 7d.',
};

export const sessionRoutes = (load: () => Promise<SessionOperations>): readonly Route[] => [
  listRoute(BASE, 'Returns a page of the MQTT sessions in all virtual hosts of the user.', load),
  listRoute(`${BASE}/:vhost`, 'Returns a page of the MQTT sessions in a virtual host.', load),
  {
    method: 'GET',
    path: `${BASE}/:vhost/delete-preview`,
    tag: 'management',
    summary: 'Counts what the deletion of the selected MQTT sessions would remove.',
    query: CRITERIA,
    handle: async (request) => {
      const survey = (await load()).survey();
      const { rows } = await planOf(survey, request);
      return answerOf(survey, { ...lossOf(rows), client_ids: rows.slice(0, NAMED_MAX).map((row) => row.client_id) });
    },
  },
  {
    method: 'DELETE',
    path: `${BASE}/:vhost`,
    tag: 'management',
    summary:
      'Deletes the selected MQTT sessions with their queues, wills and subscriptions. One criterion is required.',
    query: { ...CRITERIA, 'max-sessions': 'Answers 412 and deletes nothing if more sessions are selected.' },
    handle: async (request) => {
      const limit = request.query.get('max-sessions');
      if (limit !== null && !/^\d{1,15}$/.test(limit))
        throw badRequest('max-sessions: expected a number that is not negative');
      const sessions = await load();
      const survey = sessions.survey();
      const plan = await planOf(survey, request);
      const deleted = await sessions.delete(survey, plan, Number(limit ?? Infinity));
      return answerOf(survey, { ...lossOf(deleted), kept: plan.rows.length - deleted.length });
    },
  },
  {
    method: 'GET',
    path: '/api/explain/client/:vhost/:client',
    tag: 'management',
    summary: 'Says whether an MQTT client is connected, why it left, and what its session has.',
    handle: async ({ params: { vhost = '', client = '' }, user }) => {
      const id = { vhost, clientId: client };
      const { subject, findings } = await (await load()).explain(id, (owner) => seesConnections(user, owner));
      return json({ subject, findings });
    },
  },
];

function listRoute(path: string, summary: string, load: () => Promise<SessionOperations>): Route {
  const handle: Route['handle'] = async (request) => {
    const { query, user } = request;
    const page = pageOf(new URLSearchParams([...query, ...FIRST_PAGE]))!;
    const survey = (await load()).survey();
    const selection = selectionIn(await vhostsOf(survey, request), request);
    const { total, count, sessions } = await survey.find(
      selection,
      page.number * page.size,
      (page.number - 1) * page.size,
    );
    const pageCount = pageCountOf(page, count);
    const rows = await Array.fromAsync(survey.rowsOf(sessions));
    return answerOf(survey, {
      filtered_count: count,
      item_count: rows.length,
      page: page.number,
      page_count: pageCount,
      page_size: page.size,
      total_count: total,
      items: rows.map((row) => (seesConnections(user, row.user) ? row : { ...row, connection: null })),
    });
  };
  const query = { ...CRITERIA, page: 'The number of the page. Default: 1.', page_size: 'From 1 to 500. Default: 100.' };
  return { method: 'GET', path, tag: 'management', summary, query, handle };
}

async function vhostsOf({ node }: SessionSurvey, { params: { vhost }, user }: ApiRequest): Promise<string[]> {
  if (vhost !== undefined) return [vhost];
  const listed: string[] = [];
  for (const { name } of [...node.metadata.view.rows('vhosts')])
    if (await whenDecided(() => user.mayList(name))) listed.push(name);
  return listed;
}

function selectionIn(vhosts: readonly string[], { query }: ApiRequest): Selection {
  return selectionOf(vhosts, {
    clientId: query.get('client_id'),
    search: query.get('name'),
    user: query.get('user'),
    state: query.get('state'),
    offlineFor: query.get('offline_for'),
  });
}

async function planOf(survey: SessionSurvey, request: ApiRequest) {
  // A mistyped criterion would select more sessions than intended.
  const unknown = request.query.keys().find((name) => !Object.hasOwn(CRITERIA, name) && name !== 'max-sessions');
  if (unknown !== undefined) throw badRequest(`${unknown}: expected one of ${Object.keys(CRITERIA).join(', ')}`);
  try {
    return await planDeletion(survey, selectionIn([request.params['vhost'] ?? ''], request), request.user);
  } catch (error) {
    throw error instanceof Refusal && error.kind === 'access-refused' ? notAuthorised('Access refused.') : error;
  }
}

function seesConnections(viewer: ApiUser, owner: string | null): boolean {
  return viewer.has('monitoring') || viewer.name === owner;
}

function answerOf({ cluster }: SessionSurvey, value: JsonObject): Answer {
  return objectAnswer(value, new URLSearchParams(), [...cluster.silentNodes]);
}
