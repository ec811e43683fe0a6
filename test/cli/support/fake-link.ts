/**
 * A link from warrenctl directly to the service's table of methods: the same messages, without gRPC.
 */
import { cellToMessage, type Fields, loadAdminMethods } from '../../../node/admin/admin-codec.ts';
import type { AdminOperations } from '../../../node/admin/operations.ts';
import { adminMethods } from '../../../node/admin/service/admin-service.ts';
import { AdminRefusal } from '../../../node/base/admin-refusal.ts';
import { type AdminLink, NodeRefusal } from '../../../node/cli/admin-link.ts';

const definitions = loadAdminMethods();

export function createFakeLink(operations: AdminOperations): AdminLink {
  return {
    call: (method, request) =>
      translated(async () => {
        const entry = adminMethods[method];
        if (entry?.kind !== 'unary') throw new Error(`${method} is not a unary method`);
        const { responseSerialize, responseDeserialize } = definitions.get(method)!;
        const reply = await entry.handle(operations, received(method, request));
        return responseDeserialize(responseSerialize(reply));
      }),
    stream: (method, request) => stream(operations, method, request),
    send: (method, requests) =>
      translated(async () => {
        const entry = adminMethods[method];
        if (entry?.kind !== 'import') throw new Error(`${method} takes no stream`);
        // The CLI sends the JSON document in parts, one per message.
        const messages: Fields[] = [];
        for await (const request of requests) messages.push(request);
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
  const table = await translated(async () => entry.handle(operations, received(method, request)));
  const rows: Fields[] = [];
  for await (const row of table.rows) rows.push({ cells: row.map(cellToMessage) });
  yield { columns: table.columns, rows, notes: table.notes };
}

/** Returns the request as the server decodes it. */
function received(method: string, request: Fields): Fields {
  const { requestSerialize, requestDeserialize } = definitions.get(method)!;
  return requestDeserialize(requestSerialize(request));
}

async function translated<T>(run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (error instanceof AdminRefusal) throw new NodeRefusal(error.kind, error.message);
    throw error;
  }
}
