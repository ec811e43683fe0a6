/** The warrenctl command that lists the connections of the stream protocol. The other commands are declared operations. */
import {
  type ColumnSet,
  connectionsCommand,
  RENAMED_COLUMNS,
  SOCKET_COLUMNS,
} from '../../../cli/commands/protocol-connections.ts';
import { PROTOCOL } from '../context.ts';

const columns: ColumnSet = {
  common: [
    ...SOCKET_COLUMNS,
    ...['pid', 'node', 'user', 'vhost', 'auth_mechanism', 'connected_at', 'client_properties', 'frame_max'],
    ...['peer_cert_subject', 'peer_cert_issuer', 'peer_cert_validity'],
  ],
  renamed: { ...RENAMED_COLUMNS, heartbeat: 'timeout' },
  details: ['publishers', 'subscriptions'],
  onRequest: ['name'],
  usual: ['conn_name'],
};

export const streamCommands = [connectionsCommand('list_stream_connections', [PROTOCOL], columns)];
