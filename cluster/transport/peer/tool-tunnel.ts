/**
 * Distinguishes connections of warrenctl from those of other nodes, so that both can use the cluster port. warrenctl
 * begins with an HTTP CONNECT request, whose target is ignored. A node begins with the preface of HTTP/2, or
 * with the hello of a socket.
 *
 * The listener limits the number and the duration of connections that have not yet sent enough bytes to be classified.
 *
 * Source: RFC 9110, 9.3.6 (CONNECT); RFC 9113, 3.4 (preface).
 */
import type { Socket } from 'node:net';

const REQUEST_START = 'CONNECT ';
const REQUEST_BYTES_MAX = 1024;

/** Reads the first bytes, then calls `done`. The socket is paused, and `rest` is the next data that it returns. */
export function detectTunnel(socket: Socket, done: (isTunnel: boolean, rest: Buffer) => void): void {
  let head: Buffer = Buffer.alloc(0);
  const finish = (isTunnel: boolean, rest: Buffer): void => {
    socket.off('data', onData).pause();
    if (rest.length > 0) socket.unshift(rest);
    // HTTP/2 must not take over a socket that has a write in progress.
    if (isTunnel) socket.write('HTTP/1.1 200 OK\r\n\r\n', () => done(true, rest));
    else done(false, rest);
  };
  const onData = (bytes: Buffer): void => {
    head = Buffer.concat([head, bytes]);
    const text = head.toString('latin1', 0, REQUEST_BYTES_MAX);
    const end = text.indexOf('\r\n\r\n');
    if (!REQUEST_START.startsWith(text.slice(0, REQUEST_START.length))) finish(false, head);
    else if (end !== -1) finish(true, head.subarray(end + 4));
    else if (head.length >= REQUEST_BYTES_MAX) socket.destroy();
  };
  socket.on('data', onData);
}
