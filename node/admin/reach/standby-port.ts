/**
 * Keeps the cluster port open for warrenctl while no links use it: on a single node with `cluster.join_port`, and on a
 * member whose broker is stopped. Connections are passed to the admin service, and outlive this listener.
 */
import type { Socket } from 'node:net';
import { GuardedListener } from '../../../cluster/drivers/peer/guarded-listener.ts';
import { detectTunnel } from '../../../cluster/drivers/peer/tool-tunnel.ts';
import type { PeerListening } from '../../discovery/cluster-settings.ts';
import type { Log } from '../../plugin-api/log.ts';
import { adminStrangers } from '../service/admin-server.ts';

export interface StandbyPlace extends PeerListening {
  /**
   * True if other members dial this port. Only the tunnels of warrenctl are then accepted, so that the members see a
   * stopped node.
   */
  readonly isMember: boolean;
}

/** Opens the port. Logs a warning and returns null if the port cannot be opened. */
export async function openStandbyPort(
  { host, port, isMember }: StandbyPlace,
  adopt: (socket: Socket) => void,
  log: Log,
): Promise<GuardedListener | null> {
  const onFault = (error: unknown): null => {
    log.warn(`port ${port} is not available to join_cluster and to warrenctl on other hosts: ${String(error)}`);
    return null;
  };
  const onCrowd = (max: number): void =>
    log.warn(`${max} connections to port ${port} are silent: the oldest are closed`);
  const listener = await GuardedListener.listen({ host, port, bounds: adminStrangers, onCrowd, onFault }).catch(
    onFault,
  );
  listener?.serve((socket) =>
    detectTunnel(socket, (isTunnel) => {
      if (isTunnel || !isMember) adopt(listener.release(socket));
      else socket.destroy();
    }),
  );
  return listener;
}
