/** The methods of the admin service for logins. */
import { flagOf, textOf } from './admin-codec.ts';
import type { AdminMethod } from './admin-service.ts';
import { attemptRows } from './login-operations.ts';

const COUNT_COLUMNS = ['protocol', 'auth_attempts', 'auth_attempts_failed', 'auth_attempts_succeeded'];

export const loginMethods: Readonly<Record<string, AdminMethod>> = {
  ListLoginAttempts: {
    kind: 'table',
    handle: ({ logins }, request) => {
      const by = flagOf(request, 'bySource') ? 'source' : 'protocol';
      const columns = by === 'source' ? ['remote_address', 'username', ...COUNT_COLUMNS] : COUNT_COLUMNS;
      const rows = attemptRows(logins.attempts(), by).map((row) => columns.map((column) => row[column] ?? null));
      return { columns, rows, notes: [] };
    },
  },
  ResetLoginAttempts: {
    kind: 'unary',
    isChange: true,
    handle: async ({ logins, node }) => {
      await logins.resetAttempts(node.name);
      return {};
    },
  },
  TrackLoginAttempts: {
    kind: 'unary',
    isChange: true,
    handle: ({ logins }, request) => {
      logins.trackSources(flagOf(request, 'bySource'));
      return {};
    },
  },
  RevokeLogin: {
    kind: 'unary',
    isChange: true,
    handle: async ({ logins }, request) => ({ ...(await logins.revoke(textOf(request, 'name'))) }),
  },
};
