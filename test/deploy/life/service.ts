/**
 * The Service for clients: one address that forwards new connections to a pod that is ready. Open connections
 * stay with their pod.
 */
import { createServer, type Socket, connect as tcpConnect } from 'node:net';
import type { Owner } from '../support/machine.ts';

/** @param ready returns the addresses of the pods that are ready @returns the port on 127.0.0.1 */
export async function startService(context: Owner, port: number, ready: () => readonly string[]): Promise<number> {
  const sockets = new Set<Socket>();
  let next = 0;
  const server = createServer((client) => {
    const hosts = ready();
    const host = hosts[next++ % hosts.length];
    if (host === undefined) {
      client.destroy();
      return;
    }
    const pod = tcpConnect({ host, port });
    for (const [one, other] of [
      [client, pod],
      [pod, client],
    ] as const) {
      sockets.add(one);
      one.pipe(other);
      one.on('error', () => {}); // expected: pods end
      one.on('close', () => {
        sockets.delete(one);
        other.destroy();
      });
    }
  });
  context.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      if (address === null || typeof address === 'string') reject(new Error('no port'));
      else resolve(address.port);
    });
  });
}
