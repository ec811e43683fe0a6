/**
 * The socket between a client and a simulated node. The client sends and reads at its own rates, and the kernel takes only
 * a few bytes that the client has not read. As with TCP, a node that does not read learns of a close when it writes.
 */
import { FakeSocket } from '../../amqp091/support/fakes.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { SimConnection } from './sim-connection.ts';

/** From the node to the client, and from the client to the node. */
const FLIGHT_MS = 0.1;
const KERNEL_BYTES = 128 * 1024;
/** The most that the node gets in one read. A connection may keep its last one. */
export const READ_BYTES = 64 * 1024;
/** A slow client sends a piece after each such time. */
const PIECE_MS = 200;

export class SimSocket extends FakeSocket {
  sendBytesPerMs = Number.POSITIVE_INFINITY;
  /** 0: the client does not read. Call `read` after raising it from there. */
  readBytesPerMs = Number.POSITIVE_INFINITY;
  /** The most that the client takes from the kernel at once. */
  readBytesMax = Number.POSITIVE_INFINITY;
  unsentBytes = 0;
  unreadBytes = 0;
  /** The bytes that the node has read. */
  receivedBytes = 0;
  /** The writes that the kernel has not taken. Their pieces are memory of the node. */
  readonly untaken: { readonly pieces: readonly Buffer[]; readonly bytes: number; onWritten(): void }[] = [];
  private readonly world: BrokerWorld;
  private readonly connection: SimConnection;
  private readonly client: { onData(bytes: Buffer): void; onEnd(): void };
  private readonly unsent: Buffer[] = [];
  private readonly unread: Buffer[] = [];
  private isSending = false;
  private isReading = false;
  private isClosedByClient = false;

  constructor(world: BrokerWorld, connection: SimConnection, client: SimSocket['client']) {
    super();
    this.world = world;
    this.connection = connection;
    this.client = client;
  }

  // The client's side

  send(bytes: Buffer): void {
    this.unsent.push(bytes);
    this.unsentBytes += bytes.length;
    this.sendNext();
  }

  close(): void {
    this.connection.later(FLIGHT_MS, () => {
      this.isClosedByClient = true;
      if (!this.isPaused || this.untaken.length > 0) this.destroy();
    });
  }

  read(): void {
    if (this.isReading || this.unreadBytes === 0 || this.readBytesPerMs === 0) return;
    this.isReading = true;
    const bytes = take(this.unread, Math.min(this.readBytesMax, this.unreadBytes));
    this.world.after(FLIGHT_MS + bytes.length / this.readBytesPerMs, () => {
      this.isReading = false;
      this.unreadBytes -= bytes.length;
      this.client.onData(bytes);
      if (this.untaken.length > 0) this.connection.later(0, () => this.completeWrites());
      this.read();
    });
  }

  private sendNext(): void {
    if (this.isSending || this.isPaused || this.unsentBytes === 0) return;
    this.isSending = true;
    const bytesMax = Math.min(READ_BYTES, PIECE_MS * this.sendBytesPerMs);
    this.connection.later(FLIGHT_MS + Math.min(bytesMax, this.unsentBytes) / this.sendBytesPerMs, () => {
      this.isSending = false;
      if (this.isPaused || this.isDestroyed) return;
      const piece = take(this.unsent, Math.min(bytesMax, this.unsentBytes));
      this.unsentBytes -= piece.length;
      this.receivedBytes += piece.length;
      this.receive(piece);
      this.sendNext();
    });
  }

  // The node's side

  override write(pieces: readonly Buffer[], onWritten: () => void): void {
    if (this.isClosedByClient) this.connection.later(FLIGHT_MS, () => this.destroy());
    const bytes = Buffer.concat(pieces);
    this.unread.push(bytes);
    this.unreadBytes += bytes.length;
    this.untaken.push({ pieces, bytes: bytes.length, onWritten });
    this.completeWrites();
    this.read();
  }

  private completeWrites(): void {
    const { untaken } = this;
    const laterBytes = (): number => untaken.slice(1).reduce((sum, { bytes }) => sum + bytes, 0);
    while (untaken.length > 0 && (this.isDestroyed || this.unreadBytes - laterBytes() <= KERNEL_BYTES))
      untaken.shift()!.onWritten();
  }

  override resume(): void {
    super.resume();
    if (this.isClosedByClient) this.connection.later(0, () => this.destroy());
    else this.sendNext();
  }

  override destroy(): void {
    if (this.isDestroyed) return;
    super.destroy();
    this.completeWrites();
    this.world.after(2 * FLIGHT_MS, () => this.client.onEnd());
  }
}

/** Removes the first bytes from a list of buffers, and returns a copy of them. */
function take(buffers: Buffer[], bytes: number): Buffer {
  const piece = Buffer.concat(buffers, bytes);
  while (bytes > 0 && bytes >= buffers[0]!.length) bytes -= buffers.shift()!.length;
  if (bytes > 0) buffers[0] = buffers[0]!.subarray(bytes);
  return piece;
}
