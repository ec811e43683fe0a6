/** Puts together what the management ports serve. Loaded with their first request. */

import type { BrowserPolicy } from '../../http/browser-policy.ts';
import type { HttpSite } from '../../http/http-services.ts';
import type { Login } from '../../http/login.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { apiRoutes } from './routes/all.ts';
import { loginSettingsOf } from './sessions/oauth-resources.ts';
import { type ManagementSettings, managementSettings } from './settings.ts';

export async function openSite(node: ServedNode, login: Login): Promise<HttpSite> {
  const values = node.config.read(managementSettings);
  const api = apiRoutes((await Promise.all(node.added.routes.map((load) => load()))).flat(), values.isReferencePrivate);
  const site = { pathPrefix: values.managementPathPrefix, browserPolicy: managementPolicy(values) };
  if (values.rabbitmqUiDir !== null) {
    const { withRabbitmqUi } = await import('./routes/rabbitmq-ui.ts');
    return { ...site, routes: await withRabbitmqUi(api, values.rabbitmqUiDir, loginSettingsOf(node.config)) };
  }
  const { sessions, routes } = (await import('./sessions/open-sessions.ts')).openSessions(node, login);
  return { ...site, sessions, routes: [...api, ...(await import('./routes/ui.ts')).uiRoutes, ...routes] };
}

function managementPolicy(values: ManagementSettings): BrowserPolicy {
  const headers = Object.entries({
    'content-security-policy': values.managementCsp,
    'referrer-policy': values.managementReferrerPolicy,
    'strict-transport-security': values.managementHsts,
    'x-content-type-options': values.managementContentTypeOptions,
    'x-frame-options': values.managementFrameOptions,
    'x-xss-protection': values.managementXssProtection,
  });
  return {
    allowedOrigins: values.managementCorsOrigins,
    preflightSeconds: values.managementCorsSeconds,
    hidesAllow: values.hidesAllowHeader,
    headers: Object.fromEntries(headers.flatMap(([name, value]) => (value === null ? [] : [[name, value]]))),
  };
}
