/** The methods of the admin service for retained MQTT messages. */
import { textField } from '../../admin/admin-codec.ts';
import type { AdminMethod } from '../../admin/operations.ts';
import type { Cell } from '../../admin/table.ts';
import type { RetainedStore } from './retained/retained-store.ts';

export const retainedMethods = (store: () => Promise<RetainedStore>): Readonly<Record<string, AdminMethod>> => ({
  ListRetainedMessages: {
    kind: 'table',
    handle: (_operations, request) => {
      async function* rows(): AsyncGenerator<readonly Cell[]> {
        const { listRetained } = await import('./retained/operations.ts');
        const messages = await listRetained(
          await store(),
          textField(request, 'vhost'),
          textField(request, 'filter') || null,
        );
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
    handle: async (_operations, request) => {
      const { clearRetained } = await import('./retained/operations.ts');
      return { count: await clearRetained(await store(), textField(request, 'vhost'), textField(request, 'filter')) };
    },
  },
});
