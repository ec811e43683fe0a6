/**
 * The entry point of AMQP 1.0. Importing this file loads the code of the protocol.
 *
 *   connection/    socket, SASL, open and close, alarms
 *   session/       windows, delivery ids and dispositions
 *   links/         credit; publishers, consumers, replies, management requests
 *   filters/       what a receiver selects from a stream: offsets, properties, SQL
 *   nodes/         what an address means; the management node
 */
import { Disposition, Flow, Transfer } from '../../../proto/amqp10/delivery-frames.ts';
import { OutgoingMessage } from '../../../proto/amqp10/outgoing-message.ts';
import { TAIL_PART_BYTES } from '../../../proto/entry/message.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import type { ClientSocket } from '../../network/client-socket.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import { topicExchangeOf } from '../mqtt/plugin.ts';
import { Amqp10Connection } from './connection/connection.ts';
import type { Amqp10Context } from './context.ts';
import { amqp10Settings } from './settings.ts';

export function startAmqp10(parts: NodeParts, node: FrontEndContext) {
  const context: Amqp10Context = {
    parts,
    node,
    settings: parts.config.read(amqp10Settings),
    // The payload of a transfer becomes one part of a body.
    frameBytesMax: Math.min(node.settings.frameMax || TAIL_PART_BYTES, TAIL_PART_BYTES),
    transfer: new Transfer(),
    disposition: new Disposition(),
    flow: new Flow(),
    outgoing: new OutgoingMessage(topicExchangeOf(parts.config)),
  };
  return {
    /** @param received the bytes that were read to detect the protocol */
    serve(socket: ClientSocket, handshakeMs = node.settings.handshakeTimeoutMs, received?: Buffer): void {
      const connection = new Amqp10Connection(context, socket);
      connection.start(handshakeMs);
      if (received !== undefined) connection.input.onData(received);
    },
    stop: () => undefined, // no state outlives a connection
  };
}
