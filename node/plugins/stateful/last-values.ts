/** The operations that list and delete the values of an `x-lvc` exchange. The task of the exchange answers them. */
import type { Host, Json, OperationCall } from '../../plugin-api/index.ts';
import type { Cache } from './cache.ts';
import { lastValueKind } from './kinds.ts';

type ListRequest = { readonly type: 'list'; readonly after: string | null; readonly limit: number };
export type LastValueRequest = ListRequest | { readonly type: 'delete'; readonly key: string };

const EXCHANGE_FIELDS = {
  vhost: { type: 'vhost' },
  exchange: { type: 'string', isRequired: true, isAudited: true, summary: 'An exchange of type x-lvc' },
} as const;

export function addLastValueOperations(host: Pick<Host, 'operation' | 'askTask'>): void {
  const ask = async (call: OperationCall, vhost: string, name: string, request: LastValueRequest): Promise<Json> => {
    await call.checkPermission(request.type === 'list' ? 'read' : 'write', 'exchange', name);
    return host
      .askTask({ kind: lastValueKind.type, vhost, name }, request)
      .catch((refusal: Error) => call.refuse(refusal.message));
  };
  host.operation({
    name: 'list_last_values',
    summary: 'Lists the keys for which an x-lvc exchange has a message, sorted',
    fields: {
      ...EXCHANGE_FIELDS,
      after: { type: 'string', summary: 'The last key of the previous page' },
      limit: { type: 'integer', default: 100, min: 1, max: 1000, summary: 'The maximum number of keys' },
    },
    tag: 'management',
    isChange: false,
    run: ({ vhost, exchange, after, limit }, call) => ask(call, vhost, exchange, { type: 'list', after, limit }),
  });
  host.operation({
    name: 'delete_last_value',
    summary: 'Deletes the message that an x-lvc exchange has for a key, if any',
    fields: { ...EXCHANGE_FIELDS, key: { type: 'string', isRequired: true, summary: 'The routing key' } },
    tag: 'management',
    isChange: true,
    run: ({ vhost, exchange, key }, call) => ask(call, vhost, exchange, { type: 'delete', key }),
  });
}

export function lastValues(cache: Cache, { after, limit }: ListRequest, nowMs: number): Json {
  const keys = [...cache.slots.keys()].filter(
    (key) => (after === null || key > after) && cache.get(key, nowMs) !== null,
  );
  return keys
    .sort()
    .slice(0, limit)
    .map((key) => {
      const { group, expiresAtMs } = cache.slots.get(key)!;
      const { bodyBytes, storedAtMs } = group.message!;
      return {
        key,
        body_bytes: bodyBytes,
        published_at: new Date(storedAtMs).toISOString(),
        expires_in_ms: expiresAtMs === null ? null : Math.ceil(expiresAtMs - nowMs),
      };
    });
}
