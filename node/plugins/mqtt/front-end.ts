/**
 * The entry point of MQTT 3.1, 3.1.1 and 5. Listeners pass their sockets to it.
 *
 *   connection/    socket, login, order of requests, keep-alive
 *   publishing/    messages from the client to the exchange
 *   delivery/      messages from queues to the client
 *   mapping/       topics and properties, to and from AMQP
 *   interfaces/    what a connection uses of session/, exactly-once/ and retained/, whose state outlives it
 */

import type { ClientSocket } from '../../network/client-socket.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import { MqttConnection } from './connection/connection.ts';
import { ExchangeCheck } from './connection/exchange-check.ts';
import type { MqttContext, MqttParts } from './context.ts';
import { TopicMapping } from './mapping/topic-mapping.ts';
import type { MqttSettings } from './settings.ts';

/**
 * Room for topic and properties. A packet that exceeds max_message_size by more than this is refused before it is
 * buffered.
 */
const PUBLISH_HEAD_BYTES_MAX = 128 * 1024;

export class MqttFrontEnd {
  private readonly context: MqttContext;

  constructor(node: FrontEndContext, configured: MqttSettings, parts: MqttParts) {
    const packetBytesMax = Math.min(configured.packetBytesMax, node.settings.maxMessageBytes + PUBLISH_HEAD_BYTES_MAX);
    const settings = { ...configured, packetBytesMax };
    const topics = new TopicMapping(settings.isSparkplug);
    this.context = { node, settings, parts, topics, exchangeCheck: new ExchangeCheck(settings.exchange, node.log) };
  }

  /** Takes ownership of a socket. */
  serve(socket: ClientSocket): void {
    new MqttConnection(this.context, socket).start(this.context.settings.loginTimeoutMs);
  }
}
