/** The entry of AMQP 0-9-1 in the registry of protocols. Headers of earlier versions are accepted too (behaviour 6). */

import type { ProtocolVersion } from '../../proto/amqp091/versions.ts';
import type { Protocol } from '../network/accept/protocol.ts';
import type { FrontEndContext } from '../network/front-end-context.ts';
import { ChannelPace } from './channel/channel-pace.ts';
import { Connection } from './connection/connection.ts';
import { StartFrame } from './connection/start-frame.ts';

/** The services and settings that all AMQP 0-9-1 connections of a node share. */
export interface AmqpContext extends FrontEndContext {
  readonly channelPace: ChannelPace;
  readonly startFrame: StartFrame;
}

const versionsByHeader: ReadonlyMap<string, ProtocolVersion> = new Map([
  ['AMQP\x00\x00\x09\x01', '0-9-1'],
  ['AMQP\x01\x01\x00\x09', '0-9-1'], // 0-9
  ['AMQP\x01\x01\x08\x00', '0-8'],
  ['AMQP\x01\x01\x09\x01', '0-8'], // the header of the first published 0-8 specification, which py-amqplib sends
]);

/** Creates the protocol once for all listeners of a node. */
export function amqp091(node: FrontEndContext): Protocol {
  const context = { ...node, channelPace: new ChannelPace(node.broker.clock), startFrame: new StartFrame() };
  return {
    matches: (header) => versionsByHeader.has(header.toString('latin1')),
    serve: (socket, header, rest, handshakeMs) => {
      const version = versionsByHeader.get(header.toString('latin1')) ?? '0-9-1';
      const connection = new Connection(socket, context);
      connection.start(version, handshakeMs);
      if (rest.length > 0) connection.onData(rest);
    },
  };
}
