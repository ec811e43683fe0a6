/** Routes for the members of the cluster: their resources, their memory, and the reset of their statistics. */

import type { JsonObject, JsonValue } from '../../../../proto/base/text/json.ts';
import type { NodeStatistics } from '../../../admin/statistics/operations.ts';
import { flagOf, objectAnswer, objectList, withoutPaging, withSilentNodes } from '../../../http/list-query.ts';
import { json, NO_CONTENT, notFound, type Route } from '../../../http/route.ts';
import { counterFields, historyOf, historyParameters } from '../../../http/statistics-json.ts';
import { textFilter } from '../objects/node-texts.ts';
import { asJson } from '../objects/object-reader.ts';
import { route } from '../route.ts';

export const nodeRoutes: readonly Route[] = [
  route('GET', '/api/nodes', 'monitoring', {
    summary: 'Lists the members of the cluster with their resources.',
    query: historyParameters('node_stats'),
    isShared: true,
    handle: async ({ query, user }, operations) => {
      const nodes = await operations.statistics.nodes(historyOf(query));
      const shown = textFilter(user, operations);
      return objectList(
        nodes.map((node) => nodeFields(node, shown)),
        withoutPaging(query),
        silentOf(nodes),
      );
    },
  }),
  route('GET', '/api/nodes/:node', 'monitoring', {
    summary: 'Returns one member of the cluster with its resources.',
    query: { memory: 'true adds what the memory is used for.', ...historyParameters('node_stats') },
    isShared: true,
    handle: async ({ params, query, user }, operations) => {
      const { statistics } = operations;
      const found = (await statistics.nodes(historyOf(query))).find(({ name }) => name === params['node']);
      if (found === undefined) throw notFound();
      const memory = flagOf(query, 'memory')
        ? { memory: (await statistics.memory(found.name)) ?? 'not_available' }
        : {};
      // RabbitMQ's UI asks for the references to Erlang binaries.
      const binary = flagOf(query, 'binary') ? { binary: 'not_available' } : {};
      const fields = nodeFields(found, textFilter(user, operations));
      return objectAnswer({ ...fields, ...asJson({ ...memory, ...binary }) }, query, silentOf([found]));
    },
  }),
  route('GET', '/api/nodes/:node/memory', 'monitoring', {
    summary: 'Returns what a node uses its memory for, in bytes.',
    handle: async ({ params }, { statistics }) => {
      const memory = await statistics.memory(params['node'] ?? '');
      return json({ memory: memory === null ? 'not_available' : asJson(memory) });
    },
  }),
  route('GET', '/api/nodes/:node/memory/relative', 'monitoring', {
    summary: 'Returns what a node uses its memory for, in percent.',
    handle: async ({ params }, { statistics }) => {
      const memory = await statistics.memory(params['node'] ?? '');
      return json({ memory: memory === null ? 'not_available' : relative(memory) });
    },
  }),
  resetRoute('/api/reset', 'Drops the rates and histories of all members.'),
  resetRoute('/api/reset/:node', 'Drops the rates and histories of one member.'),
];

function nodeFields(
  { name, type, isRunning, isDrained, facts, counters }: NodeStatistics,
  shown: (text: string) => string,
): JsonObject {
  const general = { name, type, running: isRunning, being_drained: isDrained, cluster_links: [] };
  if (facts === null) return general;
  const warnings = [facts['warnings'] ?? []].flat().map(String).map(shown);
  return { ...asJson(facts), warnings, ...counterFields(counters), ...general };
}

function silentOf(nodes: readonly NodeStatistics[]): readonly string[] {
  return nodes.filter(({ facts }) => facts === null).map(({ name }) => name);
}

function resetRoute(path: string, summary: string): Route {
  const handle: Route['handle'] = async ({ params: { node = null } }, { statistics }) =>
    withSilentNodes(NO_CONTENT, (await statistics.reset(node)).silentNodes);
  return route('DELETE', path, 'administrator', { summary, handle });
}

function relative(memory: Readonly<Record<string, unknown>>): JsonObject {
  const parts = Object.entries(memory).filter((entry): entry is [string, number] => typeof entry[1] === 'number');
  const sum = parts.reduce((total, [, bytes]) => total + bytes, 0);
  const percents: [string, JsonValue][] = parts.map(([name, bytes]) => [name, Math.round((100 * bytes) / sum)]);
  return Object.fromEntries([...percents, ['total', 100]]);
}
