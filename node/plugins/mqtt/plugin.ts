/**
 * MQTT over TCP and WebSocket. Sessions and retained messages belong to the cluster, so a node also loads their code
 * without a listener: to expire sessions, or because it leads a queue of retained messages.
 */

import { OnDemand } from '../../base/on-demand.ts';
import type { ResolvedConfig } from '../../config/config.ts';
import { tcpPlans, webSocketPlans } from '../../network/ports/port-plans.ts';
import type { BuiltIn, BuiltInHost, ClientProtocol, ServedNode } from '../../plugin-host/built-in.ts';
import { alwaysOn } from '../../plugin-host/catalogue.ts';
import { embedProtocol } from '../../plugin-host/embedding.ts';
import { ClientHistory } from './history.ts';
import { CLIENTS_SUBJECT } from './interfaces/operators.ts';
import { FLUSH_SUBJECT, RETAINED_QUEUE } from './interfaces/retained.ts';
import { retainedMethods } from './methods.ts';
import { retainedMetrics, sessionMetrics } from './metrics.ts';
import type { RetainedStore } from './retained/retained-store.ts';
import { sessionMethods } from './session-methods.ts';
import { mqttPorts, mqttSettings, settings, WEB_MQTT_PORTS, webMqttPorts } from './settings.ts';

export const mqtt: BuiltIn = {
  name: 'mqtt',
  config: settings,
  switches: {
    rabbitmq_mqtt: { description: 'MQTT on port 1883', settingGroup: 'mqtt' },
    rabbitmq_web_mqtt: {
      description: 'MQTT over WebSocket on port 15675',
      requires: ['rabbitmq_mqtt'],
      settingGroup: 'web_mqtt',
    },
    rabbitmq_web_mqtt_examples: alwaysOn('Page /examples/ on port 15675', 'rabbitmq_web_mqtt'),
  },
  embed: (node) => embedProtocol('mqtt', node),
  commands: async () => (await import('./commands.ts')).mqttCommands,
  serve: (node, host) => serveClients(node, host, serveRetained(node, host), serveOperators(node, host)),
};

function serveRetained(node: ServedNode, host: BuiltInHost): OnDemand<RetainedStore> {
  const store = new OnDemand(async () => new (await import('./retained/retained-store.ts')).RetainedStore(node));
  node.questions?.serveAbout('retained', async (question) => (await store.get()).answer(question));
  node.questions?.serveAbout(FLUSH_SUBJECT, (question) => store.loaded?.answerFlush(question) ?? null);
  node.broker.internalQueues.watchLeading(RETAINED_QUEUE, (queue) => void store.get().then((own) => own.lead(queue)));
  host.methods(retainedMethods(store.get));
  host.routes(async () => (await import('./routes.ts')).retainedRoutes(store.get));
  host.metrics('mqtt_retained_metrics', () => retainedMetrics(store.loaded?.totals()));
  host.onStop(() => store.stop());
  return store;
}

function serveOperators(node: ServedNode, host: BuiltInHost): ClientHistory {
  const history = new ClientHistory(node.time);
  const sessions = new OnDemand(
    async () => new (await import('./operators/session-operations.ts')).SessionOperations(node, history),
  );
  node.questions?.serveAbout(CLIENTS_SUBJECT, async (question) => (await sessions.get()).answer(question));
  host.methods(sessionMethods(sessions.get));
  host.routes(async () => (await import('./operators/routes.ts')).sessionRoutes(sessions.get));
  host.metrics('mqtt_session_metrics', () => sessionMetrics(node, history));
  return history;
}

function serveClients(
  node: ServedNode,
  host: BuiltInHost,
  retained: OnDemand<RetainedStore>,
  history: ClientHistory,
): void {
  const service = host.protocol({
    name: 'mqtt',
    ports: portsOf(node.config),
    start: async (context) => (await import('./start.ts')).startMqtt(node, context, await retained.get(), history),
  });
  host.whileEnabled(null, (stops) => {
    let isStopped = false;
    const startForSessions = (): void => {
      if (isStopped || service.loaded !== null || node.metadata.view.size('mqttSessions') === 0) return;
      service.get().catch((error: unknown) => node.log.warn('protocol mqtt could not be started', { error }));
    };
    node.metadata.subscribe({ onChanges: startForSessions });
    startForSessions();
    stops.add(() => {
      isStopped = true;
    });
  });
}

/** Returns the exchange of all topics. Other protocols need it to convert a response topic. */
export function topicExchangeOf(config: ResolvedConfig): string {
  return config.read(mqttSettings).exchange;
}

export function portsOf(config: ResolvedConfig): ClientProtocol['ports'] {
  const own = config.read(mqttSettings);
  const webPlans = webSocketPlans('mqtt', config.read(webMqttPorts), {
    defaultPorts: WEB_MQTT_PORTS,
    subProtocols: ['mqtt', 'mqttv3.1'],
    isSubProtocolRequired: true,
    acceptsText: false,
    loginBytesMax: own.packetBytesMaxBeforeLogin,
    bodyBytesMax: Math.min(config.values.maxMessageBytes, own.packetBytesMax),
  });
  return [
    { plugin: 'rabbitmq_mqtt', connectionProtocol: 'MQTT', plans: tcpPlans('mqtt', config.read(mqttPorts)) },
    { plugin: 'rabbitmq_web_mqtt', connectionProtocol: 'Web MQTT', plans: webPlans },
  ];
}
