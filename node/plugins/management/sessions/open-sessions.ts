/** Creates the parts of the web UI's login. Loaded with the first request to the management port. */

import { CLUSTER_KEY } from '../../../../cluster/metadata/keys.ts';
import { AuditLog } from '../../../admin/audit/audit.ts';
import type { NodeParts } from '../../../admin/node-parts.ts';
import type { Login } from '../../../http/login.ts';
import type { Route } from '../../../http/route.ts';
import { OauthClient } from './oauth-client.ts';
import { loginSettingsOf } from './oauth-resources.ts';
import { SessionCookie } from './session-cookie.ts';
import { sessionRoutes } from './session-routes.ts';
import { SessionStore } from './session-store.ts';
import { Sessions } from './sessions.ts';

export interface OpenSessions {
  readonly sessions: Sessions;
  readonly routes: readonly Route[];
}

export function openSessions(node: NodeParts, login: Login): OpenSessions {
  const { clock, log, metadata } = node;
  const config = loginSettingsOf(node.config);
  const store = new SessionStore(metadata, clock);
  node.access.onRevoked((user) => store.endLocal(user));
  const cookie = new SessionCookie(
    metadata.view.get('cluster', CLUSTER_KEY)?.clusterId ?? '',
    config.managementPathPrefix,
  );
  const oauth = new OauthClient(config, clock, log);
  const idleMs = config.loginSessionMinutes * 60_000;
  const sessions = new Sessions({ store, cookie, login, oauth, clock, idleMs, catchUp: () => metadata.catchUp() });
  return { sessions, routes: sessionRoutes({ config, sessions, cookie, oauth, audit: new AuditLog(log) }) };
}
