/** The warrenctl command of STOMP. */
import {
  type ColumnSet,
  connectionsCommand,
  RENAMED_COLUMNS,
  SOCKET_COLUMNS,
} from '../../cli/commands/protocol-connections.ts';

const columns: ColumnSet = {
  common: [...SOCKET_COLUMNS, 'auth_mechanism', 'channels', 'channel_max', 'frame_max', 'client_properties'],
  renamed: { ...RENAMED_COLUMNS, connection: 'pid', peer_addr: 'peer_host' },
  details: ['session_id', 'version', 'implicit_connect', 'auth_login', 'channel'],
  onRequest: ['name', 'user', 'vhost'],
  usual: ['session_id', 'conn_name'],
};

export const stompCommands = [connectionsCommand('list_stomp_connections', ['STOMP', 'Web STOMP'], columns)];
