/** AMQP 1.0, on the ports of AMQP 0-9-1 and over WebSocket. As in RabbitMQ 4, it needs no entry in the plugins file. */
import { webSocketPlans } from '../../network/ports/port-plans.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { alwaysOn } from '../../plugin-host/catalogue.ts';
import { amqp10Settings, loginFrameBytesMax, settings, WEB_AMQP_PORTS, webAmqpPorts } from './settings.ts';

export const amqp10: BuiltIn = {
  name: 'amqp10',
  config: settings,
  switches: {
    rabbitmq_amqp1_0: alwaysOn('AMQP 1.0 on the ports of AMQP 0-9-1'),
    rabbitmq_web_amqp: { description: 'AMQP 1.0 over WebSocket on port 15678', settingGroup: 'web_amqp' },
  },
  embed(node) {
    node.setDefault('web_amqp.tcp.ip', node.host);
    node.setDefault('web_amqp.tcp.port', '0');
  },
  commands: async () => (await import('./commands.ts')).amqp10Commands,
  serve(node, host) {
    const { config, frontEnds } = node;
    const plans = webSocketPlans('amqp', config.read(webAmqpPorts), {
      defaultPorts: WEB_AMQP_PORTS,
      subProtocols: ['amqp', 'AMQPWSB10'],
      isSubProtocolRequired: false,
      acceptsText: false,
      loginBytesMax: 2 * loginFrameBytesMax(frontEnds.context.settings), // sasl-init and open
      bodyBytesMax: config.values.maxMessageBytes,
    });
    const service = host.protocol({
      name: 'amqp10',
      ports: [{ plugin: 'rabbitmq_web_amqp', connectionProtocol: 'Web AMQP', plans }],
      start: async (context) => (await import('./start.ts')).startAmqp10(node, context),
    });
    if (!config.read(amqp10Settings).isEnabled) return;
    frontEnds.amqpProtocols.push({
      // The fifth byte selects the layer: AMQP, TLS or SASL.
      matches: (header) => header.toString('latin1', 0, 4) === 'AMQP' && header.toString('hex', 5) === '010000',
      load: () => (service.loaded === null ? service.get() : null),
      serve: (socket, header, rest, handshakeMs) =>
        service.loaded?.serve(socket, handshakeMs, Buffer.concat([header, rest])),
    });
  },
};
