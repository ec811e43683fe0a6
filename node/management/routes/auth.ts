/** Routes about logins: the counters of login attempts. */
import { attemptRows } from '../../admin/login-operations.ts';
import { json, NO_CONTENT, type Route } from '../route.ts';

function attemptRoutes(path: string, by: 'protocol' | 'source'): readonly Route[] {
  return [
    {
      method: 'GET',
      path,
      tag: 'monitoring',
      summary: `Returns the login attempts on a node by ${by}.`,
      handle: async ({ params }, { logins }) => json(attemptRows(await logins.attemptsOf(params['node'] ?? ''), by)),
    },
    {
      method: 'DELETE',
      path,
      // RabbitMQ 3.13 lets monitoring users erase the traces of an attack (CVE-2026-66069).
      tag: 'administrator',
      summary: 'Resets all counters of login attempts on a node.',
      handle: async ({ params }, { logins }) => {
        await logins.resetAttempts(params['node'] ?? '');
        return NO_CONTENT;
      },
    },
  ];
}

export const authRoutes: readonly Route[] = [
  ...attemptRoutes('/api/auth/attempts/:node', 'protocol'),
  ...attemptRoutes('/api/auth/attempts/:node/source', 'source'),
];
