/** Describes a connection for lists and statistics. */

import { plainTable } from '../../proto/amqp091/plain-table.ts';
import type { ConnectionStatus, TlsStatus } from '../broker/front-end.ts';
import { connectionFields } from '../network/connection-fields.ts';
import type { Connection } from './connection.ts';

export function connectionStatus(connection: Connection): ConnectionStatus {
  const { socket, identity, handshake, gate, outbox } = connection;
  let tls: TlsStatus | null | undefined;
  return {
    protocol: 'AMQP 0-9-1',
    ...connectionFields(identity, socket),
    isTls: socket.isTls,
    tls: () => {
      tls ??= socket.tlsStatus();
      return tls;
    },
    authMechanism: handshake.mechanism,
    state: stateOf(connection),
    heldBy: gate.heldBy,
    heartbeatSeconds: connection.heartbeatSeconds,
    frameMax: connection.tunedFrameMax,
    channelMax: connection.channelMax,
    channels: connection.channelSet.count,
    connectedAtMs: connection.connectedAtMs,
    sendPendingBytes: outbox.unsentBytes,
    counters: connection.counters,
    clientProperties: plainTable(handshake.clientProperties),
  };
}

function stateOf(connection: Connection): ConnectionStatus['state'] {
  if (connection.state === 'handshake') return 'starting';
  if (connection.state !== 'running') return 'closing';
  if (connection.isBlocked) return 'blocked';
  if (connection.context.broker.alarms.reason !== null) return 'blocking';
  return connection.gate.isOpen ? 'running' : 'flow';
}
