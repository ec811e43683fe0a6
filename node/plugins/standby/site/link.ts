/** One connection between two sites. TLS with their shared secret authenticates both ends before the first block. */
import { connect, type Socket } from 'node:net';
import type { PeerAddress } from '../../../../cluster/transport/peer/address.ts';
import { encryptAsClient } from '../../../../cluster/transport/shared-key-tls.ts';
import { type Block, BlockReader, encodeBlock, NO_BODY } from '../../../../proto/standby/blocks.ts';
import type { LinkHead } from '../../../../proto/standby/calls.ts';
import { within } from '../../../base/within.ts';

export const CONNECT_MS = 5000;
const SILENCE_MS = 10_000;
const BEAT_MS = 1000;
/** A sender waits while more than this is unsent. */
const UNSENT_BYTES_MAX = 4 * 1024 * 1024;

/** A fault of the network or of the other site. */
export class LinkEnded extends Error {}

export class Link implements Disposable {
  private readonly socket: Socket;
  private readonly chunks: AsyncIterator<Buffer>;
  private readonly reader = new BlockReader<LinkHead>();
  private blocks: Iterator<Block<LinkHead>, undefined> = [].values();
  private room: PromiseWithResolvers<void> | null = null;
  private beats: NodeJS.Timeout | undefined;

  /** @param socket is encrypted */
  constructor(socket: Socket) {
    this.socket = socket;
    this.chunks = socket[Symbol.asyncIterator]();
    const wake = (): void => {
      this.room?.resolve();
      this.room = null;
    };
    socket.on('error', () => {}); // `next` reports it
    socket.on('drain', wake).on('close', wake);
  }

  /** @throws LinkEnded, or an error of the network */
  static async open({ host, port }: PeerAddress, key: Uint8Array, signal: AbortSignal): Promise<Link> {
    signal.throwIfAborted();
    const socket = connect({ host, port, noDelay: true });
    const abort = (): void => void socket.destroy();
    signal.addEventListener('abort', abort);
    socket.once('close', () => signal.removeEventListener('abort', abort));
    const secured = new Promise<Socket>((resolve, reject) => {
      const refused = (): void => reject(new LinkEnded('it has another secret as its standby cookie, or is no site'));
      socket.on('error', reject).on('close', () => reject(new LinkEnded('the connection was closed')));
      socket.once('connect', () => encryptAsClient(socket, key).then(resolve, refused));
    });
    const link = await within(CONNECT_MS, secured).catch((error: unknown) => {
      abort();
      throw error;
    });
    if (link !== null) return new Link(link);
    abort();
    throw new LinkEnded(`no answer within ${CONNECT_MS} ms`);
  }

  /** Sends without back-pressure. Nothing happens after the end of the connection. */
  tell(head: LinkHead, body = NO_BODY): void {
    const { socket } = this;
    if (!socket.writable) return;
    if (socket.writableCorked === 0) {
      socket.cork();
      process.nextTick(() => socket.uncork());
    }
    for (const part of encodeBlock({ head, body })) socket.write(part);
  }

  /** Resolves when the link has room again. @throws LinkEnded */
  async send(head: LinkHead, body = NO_BODY): Promise<void> {
    if (!this.socket.writable) throw new LinkEnded('the connection was closed');
    this.tell(head, body);
    if (this.socket.writableLength <= UNSENT_BYTES_MAX) return;
    this.room ??= Promise.withResolvers();
    await this.room.promise;
  }

  /** Keeps the other end from timing out, and tells it the time. */
  startBeats(wallMs: () => number): void {
    this.beats = setInterval(() => {
      if (this.socket.writableLength <= UNSENT_BYTES_MAX) this.tell({ type: 'beat', timeMs: wallMs() });
    }, BEAT_MS).unref();
  }

  /** @throws LinkEnded, also for a refusal; BadBlock */
  async next(): Promise<Block<LinkHead>> {
    for (;;) {
      const block = this.blocks.next().value;
      if (block?.head.type === 'refused') throw new LinkEnded(`it refuses: ${block.head.reason}`);
      if (block !== undefined) return block;
      const chunk = await within(
        SILENCE_MS,
        this.chunks.next().catch(() => ({ done: true, value: null }) as const),
      );
      if (chunk === null) throw new LinkEnded(`it was silent for ${SILENCE_MS} ms`);
      if (chunk.done === true) throw new LinkEnded('the connection was closed');
      this.blocks = this.reader.push(chunk.value);
    }
  }

  /** @throws as `next` */
  async expect<Type extends LinkHead['type']>(type: Type): Promise<Extract<LinkHead, { readonly type: Type }>> {
    const { head } = await this.next();
    if (head.type !== type) throw new LinkEnded(`it has sent '${head.type}' instead of '${type}'`);
    return head as Extract<LinkHead, { readonly type: Type }>; // checked above
  }

  /** Sends a last block, and waits until the other end has read it and closed the connection. */
  async finish(head: LinkHead): Promise<void> {
    this.tell(head);
    try {
      for (;;) await this.next();
    } catch {
      // The expected end of the connection.
    }
  }

  [Symbol.dispose](): void {
    clearInterval(this.beats);
    this.socket.destroy();
  }
}
