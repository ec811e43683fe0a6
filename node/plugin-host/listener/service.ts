/** The connections of one listener of a third party. The first client loads this file. */
import type { Acceptor } from '../../network/accept/acceptor.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { SocketService } from '../../network/ports/service.ts';
import type { Listener } from '../../plugin-api/index.ts';
import { PluginConnection } from './connection.ts';

export function serveListener(node: FrontEndContext, plugin: string, listener: Listener): SocketService {
  const connections = new Set<PluginConnection>();
  const accept: Acceptor = (accepted) => {
    const connection = new PluginConnection(node, { plugin, protocol: listener.protocol }, accepted);
    connections.add(connection);
    connection.signal.addEventListener('abort', () => connections.delete(connection));
    connection.start(listener);
  };
  const stop = (): void => {
    for (const connection of connections) connection.close(`plugin ${plugin} has stopped`);
  };
  return { accept, stop };
}
