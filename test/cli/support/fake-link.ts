/**
 * A link from warrenctl directly to the service's table of methods: the same messages, without gRPC.
 */
import { cellToMessage, type Fields } from '../../../node/admin/admin-codec.ts';
import { adminMethods } from '../../../node/admin/admin-service.ts';
import type { AdminOperations } from '../../../node/admin/operations.ts';
import { AdminRefusal } from '../../../node/base/admin-refusal.ts';
import { type AdminLink, NodeRefusal } from '../../../node/cli/admin-link.ts';

export function createFakeLink(operations: AdminOperations): AdminLink {
  return {
    call: (method, request) =>
      translated(async () => {
        const entry = adminMethods[method];
        if (entry?.kind !== 'unary') throw new Error(`${method} is not a unary method`);
        return entry.handle(operations, withDefaults(request));
      }),
    stream: (method, request) => stream(operations, method, request),
    send: (method, requests) =>
      translated(async () => {
        const entry = adminMethods[method];
        if (entry?.kind !== 'import') throw new Error(`${method} takes no stream`);
        // The CLI sends the JSON document in parts, one per message.
        const messages = [...requests];
        const parts = messages.map((part) => Buffer.from(part['json'] as Uint8Array));
        return entry.handle(operations, Buffer.concat(parts).toString(), messages[0] ?? {});
      }),
    close: () => {},
  };
}

async function* stream(operations: AdminOperations, method: string, request: Fields): AsyncGenerator<Fields> {
  const entry = adminMethods[method];
  if (entry?.kind === 'export') for (const piece of entry.handle(operations)) yield { json: Buffer.from(piece) };
  if (entry?.kind !== 'table') return;
  const table = await translated(async () => entry.handle(operations, withDefaults(request)));
  const rows: Fields[] = [];
  for await (const row of table.rows) rows.push({ cells: row.map(cellToMessage) });
  yield { columns: table.columns, rows, notes: table.notes };
}

/** Drops undefined fields, because gRPC sends an absent field as its default. */
function withDefaults(request: Fields): Fields {
  return Object.fromEntries(Object.entries(request).filter(([, value]) => value !== undefined));
}

async function translated<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (error instanceof AdminRefusal) throw new NodeRefusal(error.kind, error.message);
    throw error;
  }
}
