/**
 * Answers the first handshake of a node of release 0.15.0, which runs it as a call of gRPC before it opens the sockets of
 * a link. Without an answer, that node could not join a cluster that is being upgraded, or learn why it is refused.
 *
 * gRPC puts one byte before the length of each message. Otherwise the call looks like a socket. A connection may make one
 * call, which ends after the bytes of a handshake.
 *
 * Source: gRPC, doc/PROTOCOL-HTTP2.md.
 */
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { PIECE_BYTES, UNPROVED_BYTES_MAX } from './link-codec.ts';

const NOT_COMPRESSED = Buffer.of(0);
const PREFIX_BYTES = 5;

/** Serves HTTP/2 on `socket`, and passes its call to `onCall`. Each write to the call must be one message. */
export function serveHttp2Hello(socket: Socket, onCall: (call: Duplex) => void): void {
  // HTTP/2 would parse all buffered bytes, even after the connection has ended.
  if (socket.readableLength > UNPROVED_BYTES_MAX) {
    socket.destroy();
    return;
  }
  let isFirst = true;
  const server = createServer({ maxSessionMemory: 4, settings: { maxConcurrentStreams: 1 } });
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => {}); // a fault of that connection: 'close' follows
    if (isFirst && headers[':path'] === '/warren.cluster.v1.Cluster/Control' && !stream.closed) {
      onCall(asSocket(stream, socket));
    } else {
      stream.session?.destroy();
    }
    isFirst = false;
  });
  server.emit('connection', socket);
}

function asSocket(stream: ServerHttp2Stream, socket: Socket): Duplex {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
  const call = new Duplex({
    read() {},
    write: (message, _encoding, done) => void stream.write(Buffer.concat([NOT_COMPRESSED, message]), () => done()),
  });
  let head: Buffer = Buffer.alloc(0);
  let receivedBytes = 0;
  stream.on('data', (bytes: Buffer) => {
    receivedBytes += Math.max(bytes.length, PIECE_BYTES);
    if (receivedBytes > UNPROVED_BYTES_MAX) return stream.session?.destroy();
    head = Buffer.concat([head, bytes]);
    while (head.length >= PREFIX_BYTES && head.length >= PREFIX_BYTES + head.readUInt32BE(1)) {
      const end = PREFIX_BYTES + head.readUInt32BE(1);
      call.push(head.subarray(1, end));
      head = head.subarray(end);
    }
  });
  stream.on('close', () => call.destroy());
  return call.on('close', () => socket.destroy());
}
