/**
 * A stream of a link over gRPC: the first handshake, the control stream up to protocol version 9, and the bulk stream up
 * to version 5. It is the same for the client and the server side of grpc-js.
 */
import type { ClientDuplexStream, ServerDuplexStream } from '@grpc/grpc-js';
import { PeerStream } from './stream.ts';

type Call = ClientDuplexStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>;

/** gRPC gets only this much at a time, so frames that arrive meanwhile are packed together. */
const UNSENT_BYTES_MAX = 512 * 1024;

export class GrpcStream extends PeerStream {
  private readonly call: Call;
  private readonly closeConnection: () => void;
  private readonly reserved: Buffer[] = [];

  constructor(call: Call, address: string, closeConnection: () => void) {
    super(address);
    this.call = call;
    this.closeConnection = closeConnection;
    call.on('error', (error: Error) => this.closed(reasonOf(error)));
    call.on('cancelled', () => this.closed('closed by the other end'));
    call.on('end', () => this.closed(''));
    call.on('close', () => this.closed('closed'));
  }

  /** IP:PORT of the other end, once it has answered. */
  get resolvedAddress(): string {
    return this.call.getPeer();
  }

  /** Does nothing, because `PeerServer` applies the limits below grpc-js. */
  admit(): void {}

  pause(): void {
    this.call.pause();
  }

  resume(): void {
    this.call.resume();
  }

  reserve(bytes: number): Buffer | null {
    if (this.unsentBytes >= UNSENT_BYTES_MAX) return null;
    const message = Buffer.allocUnsafe(bytes);
    this.reserved.push(message);
    this.unsentBytes += bytes;
    return message;
  }

  sendReserved(): void {
    if (this.reserved.length === 0) return;
    for (const message of this.reserved.splice(0)) {
      this.write(message, () => {
        this.unsentBytes -= message.length;
        this.onRoom();
      });
    }
  }

  protected startReading(): void {
    this.call.on('data', (message: Buffer) => this.deliver(message));
  }

  protected send(message: Buffer, onTaken?: () => void): void {
    this.call.write(message, onTaken);
  }

  protected end(): void {
    this.call.end();
  }

  protected cut(): void {
    if ('cancel' in this.call) this.call.cancel();
    this.closeConnection();
  }
}

function reasonOf(error: Error): string {
  return 'details' in error && typeof error.details === 'string' ? error.details : error.message;
}
