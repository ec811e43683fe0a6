/**
 * The management node's operations on exchanges and bindings. The path of a binding is
 * `/bindings/src=X;dstq=Q;key=K;args=HASH`, with `dste` if the destination is an exchange.
 */

import { Amqp10Error } from '../../../../proto/amqp10/errors.ts';
import { pairsOfTable } from '../../../../proto/amqp10/header-values.ts';
import { typed, type Value } from '../../../../proto/amqp10/values.ts';
import { argumentsHash } from '../../../admin/objects/properties-key.ts';
import type { BindingRequest } from '../../../broker/front-end/session.ts';
import { decodedName, invalid } from './addresses.ts';
import { type ManagementClient, mapOf, NO_CONTENT, RequestBody, type Response } from './management-request.ts';

type Ends = Omit<BindingRequest, 'arguments'>;

export async function putExchange({ session }: ManagementClient, segment: string, body: Value): Promise<Response> {
  const fields = new RequestBody(body, ['type', 'durable', 'auto_delete', 'internal', 'arguments']);
  await session.declareExchange({
    name: decodedName(segment),
    type: fields.name('type', 'direct'),
    isPassive: false,
    isDurable: fields.flag('durable', true),
    isAutoDelete: fields.flag('auto_delete', false),
    isInternal: fields.flag('internal', false),
    arguments: fields.table('arguments'),
  });
  return NO_CONTENT;
}

export async function deleteExchange({ session }: ManagementClient, segment: string): Promise<Response> {
  await session.deleteExchange(decodedName(segment), false);
  return NO_CONTENT;
}

export async function postBinding({ session }: ManagementClient, _segment: string, body: Value): Promise<Response> {
  const keys = ['source', 'destination_queue', 'destination_exchange', 'binding_key', 'arguments'] as const;
  const fields = new RequestBody(body, keys);
  if (fields.has('destination_queue') === fields.has('destination_exchange')) {
    throw new Amqp10Error('invalid-field', 'a binding needs either destination_queue or destination_exchange');
  }
  const destinationKind = fields.has('destination_queue') ? 'queue' : 'exchange';
  await session.bind({
    source: fields.name('source'),
    destinationKind,
    destination: fields.name(`destination_${destinationKind}`),
    routingKey: fields.name('binding_key', ''),
    arguments: fields.table('arguments'),
  });
  return NO_CONTENT;
}

export async function getBindings(client: ManagementClient, query: string): Promise<Response> {
  const { ends } = parseSelection(query.replaceAll('+', ' '), '&');
  return { status: 200, body: typed('list', bindingsOf(client, ends).map(bindingMap)) };
}

export async function deleteBinding(client: ManagementClient, segment: string): Promise<Response> {
  const { ends, hash } = parseSelection(segment, ';');
  const candidates = hash === '' ? [{ ...ends, arguments: [] }] : bindingsOf(client, ends);
  const binding = candidates.find((candidate) => argumentsHash(candidate) === hash);
  if (binding !== undefined) await client.session.unbind(binding);
  return NO_CONTENT;
}

function parseSelection(text: string, separator: string): { readonly ends: Ends; readonly hash: string } {
  const parameters = text.split(separator);
  const [source, queue, exchange, routingKey, hash = ''] = ['src=', 'dstq=', 'dste=', 'key=', 'args='].map((prefix) => {
    const parameter = parameters.find((candidate) => candidate.startsWith(prefix));
    return parameter && decodedName(parameter.slice(prefix.length));
  });
  const destination = queue ?? exchange;
  if (source === undefined || destination === undefined || routingKey === undefined) {
    throw invalid('binding', text, 'src, dstq or dste, and key');
  }
  const destinationKind = queue === undefined ? 'exchange' : 'queue';
  return { ends: { source, destinationKind, destination, routingKey }, hash };
}

function bindingsOf({ session, node }: ManagementClient, ends: Ends): BindingRequest[] {
  const vhost = node.broker.topology.vhosts.get(session.identity.vhost);
  const destination = (ends.destinationKind === 'queue' ? vhost?.queues : vhost?.exchanges)?.get(ends.destination);
  return [...(destination?.bindingsTo.values() ?? [])]
    .map(({ definition }) => definition)
    .filter(({ source, routingKey }) => source === ends.source && routingKey === ends.routingKey);
}

function bindingMap(binding: BindingRequest): Value {
  const { source, destinationKind, destination, routingKey } = binding;
  const [src, dst, key] = [source, destination, routingKey].map(encodeURIComponent);
  const location = `/bindings/src=${src};dst${destinationKind[0]}=${dst};key=${key};args=${argumentsHash(binding)}`;
  return mapOf({
    source: typed('string', source),
    [`destination_${destinationKind}`]: typed('string', destination),
    binding_key: typed('string', routingKey),
    arguments: typed('map', pairsOfTable(binding.arguments)),
    location: typed('string', location),
  });
}
