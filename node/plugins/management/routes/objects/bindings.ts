/** Routes that list, create and delete bindings. Lists include the implicit bindings of the default exchange. */

import { type BindingDefinition, rowKey } from '../../../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../../../cluster/metadata-client.ts';
import { plainTable } from '../../../../../proto/amqp091/plain-table.ts';
import type { JsonObject } from '../../../../../proto/base/text/json.ts';
import type { ObjectChanges } from '../../../../admin/objects/object-changes.ts';
import { compareTexts } from '../../../../admin/objects/order.ts';
import { hasPropertiesKey, propertiesKey } from '../../../../admin/objects/properties-key.ts';
import type { BrokerOperations } from '../../../../admin/operations.ts';
import { defaultBinding } from '../../../../admin/tables/table-operations.ts';
import { Slices } from '../../../../base/slices.ts';
import { listAnswer, objectAnswer, withoutPaging } from '../../../../http/list-query.ts';
import { type Answer, type ApiRequest, badRequest, notFound, type Route } from '../../../../http/route.ts';
import { argumentsField, changing, exchangeName, listedVhosts, textField } from '../../objects/requests.ts';
import { route } from '../../route.ts';
import { listedQueues } from './queues.ts';

type Bindings = readonly BindingDefinition[];
type Ends = Pick<BindingDefinition, 'vhost' | 'source' | 'destinationKind' | 'destination'>;

const BETWEEN = '/api/bindings/:vhost/e/:source/:dtype/:destination';

export const bindingRoutes: readonly Route[] = [
  bindingList(
    '/api/bindings',
    'Lists the bindings of all virtual hosts in which the user has a permission.',
    allBindings,
  ),
  bindingList('/api/bindings/:vhost', 'Lists the bindings of a virtual host.', allBindings),
  bindingList(
    '/api/exchanges/:vhost/:exchange/bindings/source',
    'Lists the bindings whose source is the exchange.',
    ({ params: { vhost = '', exchange = '' } }, { objects: { declared } }) =>
      exchangeName(exchange) === ''
        ? Array.from(declared.queuesOf(vhost), defaultBinding)
        : [...declared.bindingsFrom(vhost, exchange)],
  ),
  bindingList(
    '/api/exchanges/:vhost/:exchange/bindings/destination',
    'Lists the bindings whose destination is the exchange.',
    ({ params: { vhost = '', exchange } }, { objects }) =>
      bindingsTo(objects.declared, vhost, 'exchange', exchangeName(exchange)),
  ),
  bindingList(
    '/api/queues/:vhost/:queue/bindings',
    'Lists the bindings of a queue.',
    ({ params: { vhost = '', queue = '' } }, { objects }) => bindingsTo(objects.declared, vhost, 'queue', queue),
  ),
  bindingList(BETWEEN, 'Lists the bindings from an exchange to a queue (dtype q) or an exchange (e).', bindingsBetween),
  route('POST', BETWEEN, 'management', {
    summary:
      'Creates a binding, or takes it over. Needs the read permission on the source and write on the destination.',
    body: {
      routing_key: { type: 'string', text: 'The routing key or pattern. Default: empty.' },
      arguments: { type: 'object', text: 'Arguments such as x-match.' },
    },
    handle: changing(bind),
  }),
  route('GET', `${BETWEEN}/:props`, 'management', {
    summary: 'Returns the binding whose properties_key is props.',
    handle: (request, operations) =>
      objectAnswer(bindingObject(bindingOf(request, operations), operations), request.query),
  }),
  route('DELETE', `${BETWEEN}/:props`, 'management', {
    summary:
      'Deletes the binding whose properties_key is props. Needs the same permissions as its creation, except for its own user.',
    handle: changing((changes, request, operations) => changes.unbind(bindingOf(request, operations))),
  }),
];

function bindingList(
  path: string,
  summary: string,
  find: (request: ApiRequest, operations: BrokerOperations) => Bindings | Promise<Bindings>,
): Route {
  const handle: Route['handle'] = async (request, operations) =>
    listAnswer(
      {
        rows: await new Slices().sorted(await find(request, operations), compareBindings),
        nameOf: ({ source }) => source,
        valueOf: () => undefined,
        complete: (bindings) => bindings.map((binding) => bindingObject(binding, operations)),
      },
      withoutPaging(request.query),
    );
  return route('GET', path, 'management', { takesVhostHeader: true, summary, handle });
}

async function bind(changes: ObjectChanges, request: ApiRequest): Promise<Answer> {
  const { body } = request;
  const binding = {
    ...endsOf(request),
    routingKey: textField(body, 'routing_key', ''),
    arguments: argumentsField(body),
  };
  await changes.bind(binding);
  // The location is relative to the path of the request.
  const location = [binding.destination, propertiesKey(binding)].map(encodeURIComponent).join('/');
  return { status: 201, headers: { location } };
}

async function allBindings(request: ApiRequest, operations: BrokerOperations): Promise<Bindings> {
  const implicit = (await listedQueues(request, operations)).map(defaultBinding);
  const vhosts = new Set(await listedVhosts(request, operations));
  return implicit.concat([...operations.objects.declared.rows('bindings')].filter(({ vhost }) => vhosts.has(vhost)));
}

function bindingsTo(declared: MetadataView, vhost: string, kind: 'queue' | 'exchange', name: string): Bindings {
  const queue = kind === 'queue' ? declared.get('queues', rowKey(vhost, name)) : null;
  return [...(queue === null ? [] : [defaultBinding(queue)]), ...declared.bindingsTo(vhost, kind, name)];
}

function bindingsBetween(request: ApiRequest, { objects }: BrokerOperations): Bindings {
  const { vhost, source, destinationKind, destination } = endsOf(request);
  return bindingsTo(objects.declared, vhost, destinationKind, destination).filter((found) => found.source === source);
}

function bindingOf(request: ApiRequest, operations: BrokerOperations): BindingDefinition {
  const { props = '' } = request.params;
  const found = bindingsBetween(request, operations).find((binding) => hasPropertiesKey(binding, props));
  if (found === undefined) throw notFound();
  return found;
}

function endsOf({ params: { vhost = '', source, dtype, destination = '' } }: ApiRequest): Ends {
  const from = { vhost, source: exchangeName(source) };
  if (dtype === 'q') return { ...from, destinationKind: 'queue', destination };
  if (dtype === 'e') return { ...from, destinationKind: 'exchange', destination: exchangeName(destination) };
  throw badRequest('destination type: expected q for a queue or e for an exchange');
}

function bindingObject(binding: BindingDefinition, { objects }: BrokerOperations): JsonObject {
  return {
    source: binding.source,
    vhost: binding.vhost,
    destination: binding.destination,
    destination_type: binding.destinationKind,
    routing_key: binding.routingKey,
    arguments: plainTable(binding.arguments),
    properties_key: propertiesKey(binding),
    user: binding.user,
    suspended: objects.parts.broker.topology.isSuspended(binding),
  };
}

function compareBindings(a: BindingDefinition, b: BindingDefinition): number {
  return (
    compareTexts(a.vhost, b.vhost) ||
    compareTexts(a.source, b.source) ||
    compareTexts(a.destination, b.destination) ||
    compareTexts(a.routingKey, b.routingKey)
  );
}
