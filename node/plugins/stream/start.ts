/**
 * The entry point of the stream protocol. Importing this file loads the code of the protocol.
 *
 *   connection/    socket, login, requests, publishers, subscriptions
 *   operators/     lists, commands and routes
 */
import { Code } from '../../../proto/stream/frames.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import { counter } from '../../base/metric.ts';
import type { ClientSocket } from '../../network/client-socket.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { Metric } from '../../plugin-api/metric.ts';
import { Connection } from './connection/connection.ts';
import { PROTOCOL, type StreamContext } from './context.ts';
import { streamSettings } from './settings.ts';

export function startStream(parts: NodeParts, node: FrontEndContext) {
  const codeCounts = new Array<number>(Math.max(...Object.values(Code)) + 1).fill(0);
  const context: StreamContext = { parts, node, settings: parts.config.read(streamSettings), codeCounts };
  return {
    serve: (socket: ClientSocket) => new Connection(context, socket).start(node.settings.handshakeTimeoutMs),
    stop: () => undefined, // no state outlives a connection
    metrics: () => errorMetrics(codeCounts),
  };
}

function errorMetrics(codeCounts: readonly number[]): Metric[] {
  return Object.entries(Code)
    .filter(([, code]) => code > Code.ok && code < Code.noOffset)
    .map(([name, code]) =>
      counter(
        `rabbitmq_global_stream_error_${name.replace(/[A-Z]/g, '_$&').toLowerCase()}_total`,
        `Requests and messages of the stream protocol that were answered with code ${code}`,
        [{ labels: { protocol: PROTOCOL }, value: codeCounts[code]! }],
      ),
    );
}
