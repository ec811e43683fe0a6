/** Creates the entries of the admin service for methods with one request and one reply. */
import type { Fields } from './admin-codec.ts';
import type { AdminMethod } from './admin-service.ts';
import type { AdminOperations } from './operations.ts';

type Handler = (operations: AdminOperations, request: Fields) => Promise<Fields> | Fields;

export function question(handle: Handler): AdminMethod {
  return { kind: 'unary', isChange: false, handle };
}

/** Returns a method that changes something. Its calls are recorded in the audit log. */
export function change(handle: Handler): AdminMethod {
  return { kind: 'unary', isChange: true, handle };
}

/** Like `change`, for a method with an empty reply. */
export function action(handle: (operations: AdminOperations, request: Fields) => Promise<unknown>): AdminMethod {
  return change(async (operations, request) => {
    await handle(operations, request);
    return {};
  });
}
