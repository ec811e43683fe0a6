/**
 * One stream of a link, on its own TCP or TLS socket: it sends and receives messages, and reports its end once. It does
 * not know the meaning of messages. `socket/slab-reader.ts` has the format.
 *
 * The messages of a turn are built in one reused buffer, and leave in one write. The receiver returns credit for the
 * bytes that it has handled. Without this window, small messages would wait behind everything that the kernels buffer.
 *
 * A few bytes can cause much work, such as the settles of many messages. So reading pauses for a turn after `BUSY_MS_MAX`.
 *
 * Source: docs/decisions/0044-bulk-data-on-a-socket.md.
 */

import type { Duplex } from 'node:stream';
import { poison } from '../../../proto/base/bytes/poison.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { writeSocket } from '../write-socket.ts';
import { PIECE_BYTES, UNPROVED_BYTES_MAX } from './link-codec.ts';
import { type ReadTarget, readInto } from './socket/read-into.ts';
import { CREDIT, PREFIX_BYTES, SlabReader, type SlabSink } from './socket/slab-reader.ts';

/**
 * The bytes that may be in transit on one connection. At least half of them arrive per round trip, which is 1 GB/s at
 * 1 ms. With less, small messages wait several round trips behind large ones. With more, they wait at a busy receiver.
 */
export const WINDOW_BYTES = 2 * 1024 * 1024;

export interface StreamSink {
  /** Called for each message. The bytes never change. */
  onMessage(bytes: Buffer): void;
  /** Called when bytes of a message have arrived, and more are missing. */
  onProgress?(): void;
  /**
   * Called once. Nothing follows. Not called after `destroy`.
   *
   * @param reason a text for people, or '' if the other end closed the stream normally
   */
  onClosed(reason: string): void;
}

/** How long the last message of a stream may take to be sent before the connection is destroyed. */
const LAST_MESSAGE_MS = 500;
/** The bytes of messages that one `CREDIT` stands for. Part of the protocol. */
const CREDIT_BYTES = 512 * 1024;
/** Room for a round of four large frames, and for the small ones between them. */
const WRITE_BYTES_MAX = (1024 + 16) * 1024;
const BUSY_MS_MAX = 10;
/** Messages that follow each other within this time count as one period of work. */
const IDLE_MS = 0.2;
const PLAIN_BYTES = 'plain text has arrived after the handshake';

export class PeerStream implements ReadTarget, SlabSink {
  /** HOST:PORT of the other end, for messages. */
  readonly address: string;
  /** Bytes of reserved messages that the connection has not accepted yet. */
  unsentBytes = 0;
  /** The bytes of all messages so far, in both directions. */
  carriedBytes = 0;
  /** Called when `unsentBytes` has decreased, or `reserve` may succeed again. */
  onRoom: () => void = () => {};
  private sink: StreamSink | null = null;
  /** `finishing` while the last message is being sent. A stream that is closed has also been destroyed. */
  private state: 'open' | 'finishing' | 'destroyed' | { readonly closedReason: string } = 'open';
  private lastTimer: NodeJS.Timeout | null = null;
  private socket: Duplex;
  /** The socket below the TLS of `encrypt`. */
  private wire: (Duplex & { readonly bytesRead?: number }) | null = null;
  private wireBytes = 0;
  /** Whether `onRead` was called since the last `checkProgress`. */
  private hasRead = false;
  private encryption: 'none' | 'starting' | 'on';
  private readonly reader = new SlabReader(this);
  /** Its first `unsentBytes` are reserved or being written. Empty before the proof. */
  private output = Buffer.alloc(0);
  private isWriting = false;
  /** Bytes of messages that may be sent without further credit. */
  private windowBytes = WINDOW_BYTES;
  /** Bytes of received messages for which no credit was returned yet. */
  private owedBytes = 0;
  private unprovedBytes = 0;
  private isPaused = false;
  private isYielding = false;
  private busySinceMs = 0;
  private handledAtMs = 0;
  /** Messages that arrived during a pause. The socket is not read while there are any. */
  private readonly held: Buffer[] = [];

  constructor(socket: Duplex, address: string, isEncrypted = false) {
    this.address = address;
    this.socket = socket;
    this.encryption = isEncrypted ? 'on' : 'none';
    this.watch(socket);
  }

  private watch(socket: Duplex): void {
    socket.on('error', (error) => this.closed(error.message));
    socket.on('end', () => this.closed(''));
    socket.on('close', () => this.closed('closed'));
  }

  private get isWritable(): boolean {
    return this.state === 'open' && this.encryption !== 'starting';
  }

  get isEncrypted(): boolean {
    return this.encryption === 'on';
  }

  /** TLS detects damaged messages by itself. */
  get hasChecksums(): boolean {
    return !this.isEncrypted;
  }

  get isOver(): boolean {
    return this.state !== 'open' && this.state !== 'finishing';
  }

  /** Passes all further messages to `sink`. The first call starts the flow. */
  listen(sink: StreamSink): void {
    const isFirst = this.sink === null;
    this.sink = sink;
    if (typeof this.state === 'object') sink.onClosed(this.state.closedReason);
    else if (isFirst) this.startReading();
  }

  /**
   * Sends one message without waiting for room.
   * @param onTaken called when the connection has accepted the message, or never will
   */
  write(bytes: Buffer, onTaken?: () => void): void {
    if (!this.isWritable) {
      onTaken?.();
      return;
    }
    this.windowBytes -= bytes.length;
    this.socket.write(Buffer.concat([prefixOf(bytes.length), bytes]), onTaken);
  }

  /**
   * Writes a last message, waits a moment for it to be sent, and ends the connection.
   *
   * @param onTaken as in `write`
   */
  finish(bytes: Buffer, onTaken: () => void = () => {}): void {
    if (!this.isWritable) {
      this.destroy();
      onTaken();
      return;
    }
    this.lastTimer = setTimeout(() => this.destroy(), LAST_MESSAGE_MS);
    this.write(bytes, onTaken);
    this.state = 'finishing';
    this.sink = ignoreMessages;
    this.socket.end();
    this.resume();
  }

  /** Ends the connection immediately. The sink is not called any more. */
  destroy(): void {
    if (this.isOver) return;
    this.state = 'destroyed';
    this.sink = ignoreMessages;
    if (this.lastTimer !== null) clearTimeout(this.lastTimer);
    this.socket.destroy();
  }

  /**
   * Continues with TLS on the same connection, and then calls `onEncrypted`. Further bytes that arrived in plain text end
   * the stream, because anybody on the network could have added them.
   */
  encrypt(start: (socket: Duplex) => Promise<Duplex>, onEncrypted = (): void => {}): void {
    this.encryption = 'starting';
    start(this.socket).then(
      (secured) => {
        this.watch(secured);
        if (this.reader.isInMessage || this.held.length > 0) this.closed(PLAIN_BYTES);
        if (this.isOver) return;
        this.wire = this.socket;
        this.socket = secured;
        this.encryption = 'on';
        onEncrypted();
        if (!this.isOver) this.startReading();
      },
      (error: unknown) => this.closed(`TLS has failed: ${errorText(error)}`),
    );
  }

  /** Reports the bytes of an incomplete record of TLS, which can take long on a slow network. Call it regularly. */
  checkProgress(): void {
    const bytes = this.wire?.bytesRead ?? 0;
    if (bytes > this.wireBytes && !this.hasRead) this.sink?.onProgress?.();
    this.wireBytes = bytes;
    this.hasRead = false;
  }

  /** Lifts the limits of the handshake. Call it when the other end has proved that it knows the cookie. */
  admit(): void {
    this.reader.isAdmitted = true;
    this.output = Buffer.allocUnsafeSlow(WRITE_BYTES_MAX);
  }

  /** Buffers further messages. Flow control then soon stops the other end from sending. */
  pause(): void {
    this.isPaused = true;
  }

  /** Ends a pause. No message is passed on inside this call. */
  resume(): void {
    this.isPaused = false;
    process.nextTick(this.takeHeld);
  }

  /** Returns the memory for the next message, or null until `onRoom`. Fill it, and then call `sendReserved`. */
  reserve(bytes: number): Buffer | null {
    const end = this.unsentBytes + PREFIX_BYTES + bytes;
    if (this.isWriting || this.windowBytes <= 0 || end > this.output.length) return null;
    const start = this.output.writeUInt32BE(bytes, this.unsentBytes);
    this.unsentBytes = end;
    this.windowBytes -= bytes;
    this.carriedBytes += bytes;
    return this.output.subarray(start, end);
  }

  sendReserved(): void {
    if (this.isWriting || this.unsentBytes === 0 || !this.isWritable) return;
    this.isWriting = true;
    writeSocket(this.socket, this.output.subarray(0, this.unsentBytes), this.onWritten);
  }

  nextBuffer(): Buffer {
    return this.reader.nextBuffer();
  }

  onRead(bytes: number): boolean {
    this.hasRead = true;
    this.reader.onRead(bytes);
    if (this.reader.isInMessage) this.sink?.onProgress?.();
    if (!this.reader.isAdmitted) {
      this.unprovedBytes += Math.max(bytes, PIECE_BYTES);
      if (this.unprovedBytes > UNPROVED_BYTES_MAX)
        this.closed(`more than ${UNPROVED_BYTES_MAX} bytes arrived before the authentication`);
    }
    return this.held.length === 0;
  }

  onMessage(message: Buffer): void {
    if (this.isPaused || this.isYielding || this.held.length > 0) this.held.push(message);
    else this.handle(message);
  }

  onCredit(): void {
    const wasExhausted = this.windowBytes <= 0;
    this.windowBytes += CREDIT_BYTES;
    if (this.windowBytes > WINDOW_BYTES) this.closed('the other end has acknowledged bytes that were not sent');
    else if (wasExhausted) this.onRoom();
  }

  onMalformed(text: string): void {
    this.closed(text);
  }

  private startReading(): void {
    const { socket } = this;
    // The listener has read the first bytes to recognise the connection.
    const head: Buffer | null = socket.readableLength > 0 ? socket.read() : null;
    if (head !== null) this.copyIn(head);
    if (!readInto(socket, this)) socket.on('data', (chunk: Buffer) => this.copyIn(chunk));
    socket.resume();
  }

  private closed(reason: string): void {
    if (typeof this.state === 'object') return;
    const sink = this.isOver ? null : this.sink;
    this.destroy();
    this.state = { closedReason: reason };
    sink?.onClosed(reason);
  }

  private readonly onWritten = (): void => {
    poison(this.output, this.unsentBytes);
    this.isWriting = false;
    this.unsentBytes = 0;
    this.onRoom();
  };

  private readonly takeHeld = (): void => {
    while (!this.isPaused && !this.isYielding && this.held.length > 0) this.handle(this.held.shift()!);
    if (this.held.length === 0) this.socket.resume();
  };

  private readonly endYield = (): void => {
    this.isYielding = false;
    this.busySinceMs = performance.now();
    this.takeHeld();
  };

  private handle(message: Buffer): void {
    if (this.encryption === 'starting') this.closed(PLAIN_BYTES);
    const sinceMs = performance.now();
    if (sinceMs - this.handledAtMs > IDLE_MS) this.busySinceMs = sinceMs;
    this.sink?.onMessage(message);
    this.handledAtMs = performance.now();
    if (this.handledAtMs - this.busySinceMs > BUSY_MS_MAX) {
      this.isYielding = true;
      setImmediate(this.endYield);
    }
    this.carriedBytes += message.length;
    this.owedBytes += message.length;
    if (this.owedBytes < CREDIT_BYTES) return;
    this.owedBytes -= CREDIT_BYTES;
    // With immediate credit, the sender could prolong this turn and delay all other sockets.
    setImmediate(this.sendCredit);
  }

  private readonly sendCredit = (): void => {
    if (this.isWritable) this.socket.write(prefixOf(CREDIT));
  };

  private copyIn(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.isOver;) {
      const bytes = chunk.copy(this.nextBuffer(), 0, at);
      at += bytes;
      if (!this.onRead(bytes)) this.socket.pause();
    }
  }
}

function prefixOf(value: number): Buffer {
  const prefix = Buffer.allocUnsafe(PREFIX_BYTES);
  prefix.writeUInt32BE(value);
  return prefix;
}

export const ignoreMessages: StreamSink = { onMessage() {}, onClosed() {} };
