/** The connections of one listener of a third party. The first client loads this file. */
import { type Accepted, type ListenerTls, withSteps } from '../../network/accept/acceptor.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { SocketService } from '../../network/ports/service.ts';
import type { Listener } from '../../plugin-api/index.ts';
import { PluginConnection } from './connection.ts';

/** @param tls for STARTTLS */
export async function serveListener(
  node: FrontEndContext,
  plugin: string,
  listener: Listener,
  tls: ListenerTls | null,
): Promise<SocketService> {
  const connections = new Set<PluginConnection>();
  let isStopped = false;
  const accept = (accepted: Accepted, isStarted = false): void => {
    const connection = new PluginConnection(node, { plugin, protocol: listener.protocol }, accepted);
    connections.add(connection);
    connection.signal.addEventListener('abort', () => connections.delete(connection));
    if (connection.transport.isTls) connection.start(listener, isStarted ? 'started' : 'implicit', null);
    else connection.start(listener, 'none', tls === null ? null : () => handshake(accepted));
  };
  const handshake = await withSteps({ proxy: null, tls }, node, (accepted) =>
    isStopped ? accepted.socket.destroy() : accept(accepted, true),
  );
  const stop = (): void => {
    isStopped = true;
    for (const connection of connections) connection.close(`plugin ${plugin} has stopped`);
  };
  return { accept, stop };
}
