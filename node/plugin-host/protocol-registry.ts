/** The protocols that have their own ports, and the plugins that open those ports. */
import type { TableName } from '../../cluster/metadata/definitions.ts';
import type { NodeConfig } from '../config/config.ts';
import { httpPublishPlans, type PortPlan, tcpPlans, webSocketPlans } from '../network/ports/port-plans.ts';
import type { PortService, ServiceParts } from '../network/ports/service.ts';
import { httpPublishSettingsOf } from '../plugins/http-publish/settings.ts';
import { mqttPorts, WEB_MQTT_PORTS, webMqttPorts } from '../plugins/mqtt/settings.ts';
import { STOMP_LOGIN_BYTES_MAX, stompPorts, WEB_STOMP_PORTS, webStompPorts } from '../plugins/stomp/settings.ts';

export interface PluginProtocol {
  /** Identifies the protocol in the counts of login attempts. */
  readonly name: string;
  /** If this table has rows, the service runs even without clients or plugins, for example to expire them. */
  readonly table: TableName | null;
  readonly plugins: readonly ProtocolPlugin[];
  /** Loads the code of the protocol. */
  start(parts: ServiceParts): Promise<PortService>;
}

export interface ProtocolPlugin {
  readonly name: string;
  /** True if it is not a plugin of RabbitMQ: its settings alone open its ports. */
  readonly isBuiltIn?: true;
  /** The beginning of `ConnectionStatus.protocol` of its connections. */
  readonly connectionProtocol: string;
  ports(values: NodeConfig): readonly PortPlan[];
}

export const pluginProtocols: readonly PluginProtocol[] = [
  {
    name: 'mqtt',
    table: 'mqttSessions',
    start: async (parts) => (await import('../plugins/mqtt/start.ts')).startMqtt(parts),
    plugins: [
      {
        name: 'rabbitmq_mqtt',
        connectionProtocol: 'MQTT',
        ports: (values) => tcpPlans('mqtt', mqttPorts.read(values)),
      },
      {
        name: 'rabbitmq_web_mqtt',
        connectionProtocol: 'Web MQTT',
        ports: (values) =>
          webSocketPlans('mqtt', webMqttPorts.read(values), {
            defaultPorts: WEB_MQTT_PORTS,
            subProtocols: ['mqtt', 'mqttv3.1'],
            isSubProtocolRequired: true,
            acceptsText: false,
            loginBytesMax: values['mqtt.packetBytesMaxBeforeLogin'],
            bodyBytesMax: Math.min(values.maxMessageBytes, values['mqtt.packetBytesMax']),
          }),
      },
    ],
  },
  {
    name: 'stomp',
    table: null,
    start: async (parts) => (await import('../plugins/stomp/start.ts')).startStomp(parts),
    plugins: [
      {
        name: 'rabbitmq_stomp',
        connectionProtocol: 'STOMP',
        ports: (values) => tcpPlans('stomp', stompPorts.read(values)),
      },
      {
        name: 'rabbitmq_web_stomp',
        connectionProtocol: 'Web STOMP',
        ports: (values) =>
          webSocketPlans('stomp', webStompPorts.read(values), {
            defaultPorts: WEB_STOMP_PORTS,
            subProtocols: ['v12.stomp', 'v11.stomp', 'v10.stomp', 'stomp'],
            isSubProtocolRequired: false,
            acceptsText: true,
            loginBytesMax: STOMP_LOGIN_BYTES_MAX,
            bodyBytesMax: Math.min(values.maxMessageBytes, values['stomp.frameBytesMax']),
          }),
      },
    ],
  },
  {
    name: 'http_publish',
    table: null,
    start: async (parts) => new (await import('../plugins/http-publish/front-end.ts')).HttpPublishFrontEnd(parts),
    plugins: [
      {
        name: 'http_publish',
        isBuiltIn: true,
        connectionProtocol: 'HTTP publish',
        ports: (values) => httpPublishPlans(httpPublishSettingsOf(values)),
      },
    ],
  },
];
