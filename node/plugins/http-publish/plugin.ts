/** Publishing over HTTP, on ports of its own. They are open if the settings name them. */

import type { PortPlan } from '../../network/ports/port-plans.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { HTTP_PUBLISH, type HttpPublishSettings, httpPublishSettings, settings } from './settings.ts';

export const httpPublish: BuiltIn = {
  name: 'http_publish',
  config: settings,
  embed(node) {
    node.setDefault(`${HTTP_PUBLISH}.ip`, node.host);
    if (node.options['httpPublish'] === true) node.setDefault(`${HTTP_PUBLISH}.port`, '0');
  },
  serve(node, host) {
    host.protocol({
      name: 'http_publish',
      ports: [
        { plugin: null, connectionProtocol: 'HTTP publish', plans: plansOf(node.config.read(httpPublishSettings)) },
      ],
      start: async (context) => new (await import('./front-end.ts')).HttpPublishFrontEnd(node, context),
    });
  },
};

function plansOf(settings: HttpPublishSettings): readonly PortPlan[] {
  const { host, plainPort, tlsPort, hasProxyProtocol, backlog } = settings;
  const common = { tcp: { backlog }, hasProxyProtocol, webSocket: null };
  const plans: PortPlan[] = [];
  if (plainPort !== null) {
    plans.push({
      ...common,
      protocol: 'http/publish',
      purpose: 'HTTP publishing',
      key: `${HTTP_PUBLISH}.port`,
      address: { host, port: plainPort, isExplicit: true },
      tls: null,
    });
  }
  if (tlsPort !== null) {
    plans.push({
      ...common,
      protocol: 'https/publish',
      purpose: 'HTTP publishing over TLS (HTTPS)',
      key: `${HTTP_PUBLISH}.ssl.port`,
      address: { host, port: tlsPort, isExplicit: true },
      tls: { prefix: `${HTTP_PUBLISH}.ssl`, settings: settings.tls },
    });
  }
  return plans;
}
