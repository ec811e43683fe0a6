/** Routes that list, declare and delete exchanges. */

import { type ExchangeDefinition, rowKey } from '../../../../../cluster/metadata/definitions.ts';
import { plainTable } from '../../../../../proto/amqp091/plain-table.ts';
import type { JsonObject } from '../../../../../proto/base/text/json.ts';
import { hiddenMembers } from '../../../../admin/hidden-values.ts';
import type { ObjectChanges } from '../../../../admin/objects/object-changes.ts';
import { byVhostAndName } from '../../../../admin/objects/order.ts';
import type { BrokerOperations } from '../../../../admin/operations.ts';
import { Slices } from '../../../../base/slices.ts';
import { flagOf, listAnswer, objectAnswer, type Wanted, wantedOf } from '../../../../http/list-query.ts';
import { type Answer, type ApiRequest, CREATED, NO_CONTENT, notFound, type Route } from '../../../../http/route.ts';
import { historyParameters } from '../../../../http/statistics-json.ts';
import { ObjectReader } from '../../objects/object-reader.ts';
import {
  argumentsField,
  changing,
  declaredName,
  exchangeName,
  guardOf,
  LOSS_PARAMETER,
  listedVhosts,
  textField,
} from '../../objects/requests.ts';
import { route } from '../../route.ts';
import { seesSecrets } from '../administration/answers.ts';
import { optionalFlag } from '../administration/fields.ts';

const DELAYED_TYPE = 'x-delayed-message';
const EXCHANGE = '/api/exchanges/:vhost/:exchange';
const READ_PARAMETERS = { disable_stats: 'true omits counts and rates.', ...historyParameters('msg_rates') };

export const exchangeRoutes: readonly Route[] = [
  exchangeList('/api/exchanges', 'Lists the exchanges of all virtual hosts in which the user has a permission.'),
  exchangeList('/api/exchanges/:vhost', 'Lists the exchanges of a virtual host.'),
  route('GET', EXCHANGE, 'management', {
    summary: 'Returns an exchange. The default exchange is called amq.default.',
    query: READ_PARAMETERS,
    handle: async (request, operations) => {
      const { query } = request;
      const reader = new ObjectReader(query, operations);
      const exchange = exchangeOf(request, operations);
      const [object] = await exchangeObjects(operations, reader, [exchange], wantedOf(query));
      const real = seesSecrets(request) && { arguments: plainTable(exchange.arguments) };
      return objectAnswer({ ...object, ...real, incoming: [], outgoing: [] }, query, reader.silentNodes());
    },
  }),
  route('PUT', EXCHANGE, 'management', {
    takesAnyVhost: true,
    summary: 'Declares an exchange. Needs the configure permission.',
    body: {
      type: { type: 'string', text: 'One of the exchange_types of the overview. Default: direct.' },
      durable: { type: 'boolean', text: 'The exchange survives a restart. Default: true.' },
      auto_delete: { type: 'boolean', text: 'The exchange is deleted after its last binding. Default: false.' },
      internal: { type: 'boolean', text: 'Clients cannot publish to the exchange. Default: false.' },
      arguments: { type: 'object', text: 'Arguments such as alternate-exchange.' },
    },
    handle: changing(declareExchange),
  }),
  route('DELETE', EXCHANGE, 'management', {
    summary: 'Deletes an exchange with its bindings. Needs the configure permission.',
    query: { 'if-unused': 'true: only if it is not the source of a binding.', ...LOSS_PARAMETER },
    handle: changing(async (changes, request, operations) => {
      const ifUnused = flagOf(request.query, 'if-unused');
      await changes.deleteExchange(exchangeOf(request, operations).name, { ifUnused }, guardOf(request));
    }),
  }),
];

function exchangeOf(
  { params: { vhost = '', exchange } }: ApiRequest,
  { objects }: BrokerOperations,
): ExchangeDefinition {
  const found = objects.declared.get('exchanges', rowKey(vhost, exchangeName(exchange)));
  if (found === null) throw notFound();
  return found;
}

function exchangeList(path: string, summary: string): Route {
  const handle: Route['handle'] = async (request, operations) => {
    const reader = new ObjectReader(request.query, operations);
    const vhosts = new Set(await listedVhosts(request, operations));
    const listed = [...operations.objects.declared.rows('exchanges')].filter(({ vhost }) => vhosts.has(vhost));
    return listAnswer(
      {
        rows: await new Slices().sorted(listed, byVhostAndName),
        silentNodes: reader.silentNodes,
        nameOf: ({ name }) => name,
        aliasOf: ({ name }) => (name === '' ? '(AMQP default) amq.default' : null),
        valueOf: (exchange, column) => (column === 'name' || column === 'vhost' ? exchange[column] : undefined),
        complete: (exchanges, wanted) => exchangeObjects(operations, reader, exchanges, wanted),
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

async function exchangeObjects(
  { objects, tasks }: BrokerOperations,
  reader: ObjectReader,
  exchanges: readonly ExchangeDefinition[],
  wanted: Wanted,
): Promise<readonly JsonObject[]> {
  const [counters, delayed] = await Promise.all([
    reader.counters('exchanges', exchanges, ({ vhost, name }) => rowKey(vhost, name), wanted),
    delayedCounts(tasks, exchanges, wanted),
  ]);
  return exchanges.map((exchange, i) => {
    const policy = objects.policyOf(exchange);
    return {
      name: exchange.name,
      vhost: exchange.vhost,
      type: exchange.type,
      durable: exchange.isDurable,
      auto_delete: exchange.isAutoDelete,
      internal: exchange.isInternal,
      arguments: hiddenMembers(plainTable(exchange.arguments)),
      user_who_performed_action: exchange.user,
      ...(policy === null ? {} : { policy }),
      ...counters[i],
      ...delayed.get(rowKey(exchange.vhost, exchange.name)),
    };
  });
}

/** Returns `messages_delayed` by the key of the exchange. It is absent while the exchange's task does not run. */
async function delayedCounts(
  tasks: BrokerOperations['tasks'],
  exchanges: readonly ExchangeDefinition[],
  { keys }: Wanted,
): Promise<ReadonlyMap<string, JsonObject>> {
  const kind = DELAYED_TYPE;
  const [first, second] = exchanges.filter(({ type }) => type === kind);
  if (first === undefined || keys?.has('messages_delayed') === false) return new Map();
  const statuses = await tasks.list(second === undefined ? { kind, vhost: first.vhost, name: first.name } : { kind });
  return new Map(statuses.map(({ vhost, name, gauges }) => [rowKey(vhost, name), gauges]));
}

async function declareExchange(
  changes: ObjectChanges,
  { params, body }: ApiRequest,
  operations: BrokerOperations,
): Promise<Answer> {
  const exchange = {
    name: exchangeName(declaredName('exchange', params['exchange'])),
    type: textField(body, 'type', 'direct'),
    isDurable: optionalFlag(body, 'durable') ?? true,
    isAutoDelete: optionalFlag(body, 'auto_delete') ?? false,
    isInternal: optionalFlag(body, 'internal') ?? false,
    arguments: argumentsField(body),
  };
  const isNew = operations.objects.declared.get('exchanges', rowKey(params['vhost'] ?? '', exchange.name)) === null;
  await changes.declareExchange(exchange);
  return isNew ? CREATED : NO_CONTENT;
}
