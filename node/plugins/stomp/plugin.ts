/** STOMP over TCP and WebSocket. */

import type { ResolvedConfig } from '../../config/config.ts';
import { tcpPlans, webSocketPlans } from '../../network/ports/port-plans.ts';
import type { BuiltIn, ClientProtocol } from '../../plugin-host/built-in.ts';
import { alwaysOn } from '../../plugin-host/catalogue.ts';
import { embedProtocol } from '../../plugin-host/embedding.ts';
import { settings, stompPorts, stompSettings, WEB_STOMP_PORTS, webStompPorts } from './settings.ts';

export const stomp: BuiltIn = {
  name: 'stomp',
  config: settings,
  switches: {
    rabbitmq_stomp: { description: 'STOMP on port 61613', settingGroup: 'stomp' },
    rabbitmq_web_stomp: {
      description: 'STOMP over WebSocket on port 15674',
      requires: ['rabbitmq_stomp'],
      settingGroup: 'web_stomp',
    },
    rabbitmq_web_stomp_examples: alwaysOn('Page /examples/ on port 15674', 'rabbitmq_web_stomp'),
  },
  embed: (node) => embedProtocol('stomp', node),
  commands: async () => (await import('./commands.ts')).stompCommands,
  serve(node, host) {
    host.protocol({
      name: 'stomp',
      ports: portsOf(node.config),
      start: async (context) => (await import('./start.ts')).startStomp(node, context),
    });
  },
};

export function portsOf(config: ResolvedConfig): ClientProtocol['ports'] {
  const own = config.read(stompSettings);
  const webPlans = webSocketPlans('stomp', config.read(webStompPorts), {
    defaultPorts: WEB_STOMP_PORTS,
    subProtocols: ['v12.stomp', 'v11.stomp', 'v10.stomp', 'stomp'],
    isSubProtocolRequired: false,
    acceptsText: true,
    loginBytesMax: own.loginBytesMax,
    bodyBytesMax: Math.min(config.values.maxMessageBytes, own.frameBytesMax),
  });
  return [
    { plugin: 'rabbitmq_stomp', connectionProtocol: 'STOMP', plans: tcpPlans('stomp', config.read(stompPorts)) },
    { plugin: 'rabbitmq_web_stomp', connectionProtocol: 'Web STOMP', plans: webPlans },
  ];
}
