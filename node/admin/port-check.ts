/** The parts of `ping` and `check_port_connectivity` that warrenctl shares with the node's answer to a probe. */
import { connect } from 'node:net';

/** Interfaces of a listener that listens on all addresses. */
const EVERY_INTERFACE: readonly string[] = ['[::]', '::', '0.0.0.0'];

export const PING_PASSED = 'Ping succeeded';

export function portsPassed(ports: readonly number[], nodeName: string): string {
  return `Successfully connected to ports ${[...ports].sort((a, b) => a - b).join(', ')} on node ${nodeName}.`;
}

export function hostOfListener(listenerInterface: string, nodeHost: string): string {
  return EVERY_INTERFACE.includes(listenerInterface) ? nodeHost : listenerInterface;
}

export function canConnect(host: string, port: number, patienceMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: patienceMs });
    const end = (isOpen: boolean) => () => {
      socket.destroy();
      resolve(isOpen);
    };
    socket.once('connect', end(true)).once('error', end(false)).once('timeout', end(false));
  });
}
