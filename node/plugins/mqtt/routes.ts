/** Routes for retained MQTT messages. They ignore topic permissions, so only administrators may use them. */

import type { JsonValue } from '../../../proto/base/json.ts';
import { badRequest, json, type Route, rows } from '../../http/route.ts';
import type { RecordSummary } from './retained/record.ts';

const path = '/api/mqtt/retained/:vhost';

export const retainedRoutes: readonly Route[] = [
  {
    method: 'GET',
    path,
    tag: 'administrator',
    summary: 'Lists the topics that have a retained MQTT message.',
    query: { filter: 'An MQTT topic filter. Default: all topics.' },
    handle: async ({ params: { vhost = '' }, query }, { retained }) =>
      rows(rowsOf(await retained.list(vhost, query.get('filter')))),
  },
  {
    method: 'DELETE',
    path,
    tag: 'administrator',
    summary: 'Deletes the retained MQTT messages that match a topic filter.',
    query: { filter: 'An MQTT topic filter. Required.' },
    handle: async ({ params: { vhost = '' }, query }, { retained }) => {
      const filter = query.get('filter');
      if (filter === null) throw badRequest('filter: expected an MQTT topic filter, such as %23 for #');
      return json({ deleted: await retained.clear(vhost, filter) });
    },
  },
];

async function* rowsOf(messages: AsyncIterable<RecordSummary>): AsyncGenerator<JsonValue> {
  for await (const { topic, payloadBytes, expiresAtMs } of messages) {
    yield { topic, payload_bytes: payloadBytes, expires_at: expiresAtMs };
  }
}
