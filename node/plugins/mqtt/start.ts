/**
 * The entry point of MQTT 3.1, 3.1.1 and 5. Importing this file loads the code of the protocol.
 *
 *   connection/    socket, login, order of requests, keep-alive
 *   publishing/    messages from the client to the exchange
 *   delivery/      messages from queues to the client
 *   mapping/       topics and properties, to and from AMQP
 *   operators/     lists, explains and deletes sessions
 *   interfaces/    what a connection exchanges with session/, exactly-once/ and retained/, whose state outlives it
 */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { ProtocolService } from '../../network/ports/service.ts';
import { Admission } from './connection/admission.ts';
import { MqttConnection } from './connection/connection.ts';
import { ExchangeCheck } from './connection/exchange-check.ts';
import type { MqttContext } from './context.ts';
import { ExactlyOnceStates } from './exactly-once/states.ts';
import type { ClientHistory } from './history.ts';
import { TopicMapping } from './mapping/topic-mapping.ts';
import type { RetainedStore } from './retained/retained-store.ts';
import { NodeSessions } from './session/node-sessions.ts';
import { mqttSettings } from './settings.ts';

/** Room for topic and properties. A packet that exceeds max_message_size by more is refused before it is buffered. */
const PUBLISH_HEAD_BYTES_MAX = 128 * 1024;

export function startMqtt(
  parts: NodeParts,
  node: FrontEndContext,
  retained: RetainedStore,
  history: ClientHistory,
): ProtocolService {
  const { broker, metadata } = parts;
  const configured = parts.config.read(mqttSettings);
  const packetBytesMax = Math.min(configured.packetBytesMax, node.settings.maxMessageBytes + PUBLISH_HEAD_BYTES_MAX);
  const settings = { ...configured, packetBytesMax };
  const topics = new TopicMapping(settings.isSparkplug);
  const sessions = new NodeSessions({
    ...parts,
    retained,
    history,
    mapping: topics,
    exchange: settings.exchange,
    durableQueueType: settings.durableQueueType,
    expirySecondsMax: settings.sessionExpirySecondsMax,
    log: node.log,
  });
  parts.access.onRevoked((user) => sessions.onRevoked(user));
  const context: MqttContext = {
    node,
    settings,
    topics,
    exchangeCheck: new ExchangeCheck(settings.exchange, node.log),
    admission: new Admission(broker.clock),
    sessions,
    history,
    exactlyOnce: new ExactlyOnceStates(broker),
    retained,
    expiryTimeMs: () => parts.time.nowMs(),
    globalParameter: (name) => metadata.view.get('parameters', rowKey('', '', name))?.value ?? null,
  };
  sessions.start();
  return {
    serve: (socket) => new MqttConnection(context, socket).start(settings.loginTimeoutMs),
    stop: () => sessions.stop(),
  };
}
