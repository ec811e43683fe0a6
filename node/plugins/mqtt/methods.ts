/** The methods of the admin service for retained MQTT messages. */
import { textOf } from '../../admin/admin-codec.ts';
import type { AdminMethod } from '../../admin/admin-service.ts';
import type { Cell } from '../../admin/operations.ts';

export const retainedMethods: Readonly<Record<string, AdminMethod>> = {
  ListRetainedMessages: {
    kind: 'table',
    handle: ({ retained }, request) => {
      async function* rows(): AsyncGenerator<readonly Cell[]> {
        const messages = await retained.list(textOf(request, 'vhost'), textOf(request, 'filter') || null);
        for await (const { topic, payloadBytes, expiresAtMs } of messages) {
          yield [topic, payloadBytes, expiresAtMs === null ? null : new Date(expiresAtMs).toISOString()];
        }
      }
      return { columns: ['topic', 'payload_bytes', 'expires_at'], rows: rows(), notes: [] };
    },
  },
  ClearRetainedMessages: {
    kind: 'unary',
    isChange: true,
    handle: async ({ retained }, request) => ({
      count: await retained.clear(textOf(request, 'vhost'), textOf(request, 'filter')),
    }),
  },
};
