// Plain loopback sockets for the systems that Warren is compared with.
import { once } from 'node:events';
import { connect } from 'node:net';

export async function dial(port) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  await once(socket, 'connect');
  return ignoreErrors(socket);
}

/** Connections are reset at the end of each run. `sampleLoad` notices a process that ends earlier. */
export function ignoreErrors(socket) {
  return socket.on('error', () => {});
}

/** Sends a total number of messages, which is the only acknowledgement of the bare program. */
export function sendCount(socket, count) {
  socket.write(uint32(count));
}

/** Reports the last total of each chunk. Loopback does not split a write of four bytes. */
export function onCount(socket, listener) {
  socket.on('data', (chunk) => listener(chunk.readUInt32BE(chunk.length - 4)));
}

export function uint32(value) {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
