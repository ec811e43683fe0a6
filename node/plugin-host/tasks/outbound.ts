/** Opens the outgoing connections of tasks. */
import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import type { OutboundAddress } from '../../plugin-api/index.ts';

export async function connect({ host, port, isFromClient }: OutboundAddress, signal: AbortSignal): Promise<Socket> {
  if (isFromClient) throw new Error(`host '${host}' is not in warren.outbound.allow`);
  const socket = createConnection({ host, port, signal, noDelay: true }).on('error', () => {});
  await once(socket, 'connect');
  return socket;
}
