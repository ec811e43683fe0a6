/** Routes about logins: how a browser gets a token, and the counters of login attempts. */

import { attemptRows } from '../../../admin/access/login-operations.ts';
import { hideCredentials } from '../../../config/secret.ts';
import { json, NO_CONTENT, type Route } from '../../../http/route.ts';
import { loginSettingsOf } from '../sessions/oauth-resources.ts';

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
  {
    method: 'GET',
    path: '/api/auth',
    tag: null,
    summary: 'Returns whether browsers log in with OAuth 2, and the public settings for it.',
    handle: (_request, { node }) => {
      const values = loginSettingsOf(node.config);
      if (!values.oauthBrowserEnabled) return json({ oauth_enabled: false });
      return json({
        oauth_enabled: true,
        oauth_resource_id: values.oauthResourceServerId ?? '',
        oauth_client_id: values.oauthBrowserClientId ?? '',
        oauth_provider_url: hideCredentials(values.oauthBrowserProviderUrl ?? values.oauthIssuer ?? ''),
        oauth_scopes: values.oauthBrowserScopes ?? '',
      });
    },
  },
  ...attemptRoutes('/api/auth/attempts/:node', 'protocol'),
  ...attemptRoutes('/api/auth/attempts/:node/source', 'source'),
];
