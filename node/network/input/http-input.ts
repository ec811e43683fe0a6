/**
 * Passes the input of sockets to an HTTP server of Node.js, and limits the time that this takes in one turn.
 *
 * On its own, the server parses up to 2 MiB per connection and turn, in reads of 64 KiB. A single read can contain
 * hundreds of requests or thousands of chunks. Here it gets slices. After `INPUT_MS_OF_ALL_PER_TURN`, a connection that
 * has already passed a slice in this turn has to wait. It continues in a later turn, in the order of arrival.
 */
import type { Server } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Clock } from '../../../proto/base/clock.ts';
import { RingQueue } from '../../../proto/base/ring-queue.ts';
import { INPUT_MS_OF_ALL_PER_TURN } from './input-turn.ts';

/** A slice takes about a millisecond if it consists of the smallest chunks or requests. */
export const SLICE_BYTES = 8 * 1024;
/** After a slice that took less than `CHEAP_MS`, as in a plain body, the next one is larger while there is time. */
const LARGE_SLICE_BYTES = 64 * 1024;
const CHEAP_MS = 0.2;

interface Source {
  readonly socket: Duplex;
  /** The server's listener for 'data'. */
  readonly parse: (slice: Buffer) => void;
  /** The last turn in which a slice was parsed. */
  turn: number;
  isCheap: boolean;
  isWaiting: boolean;
}

export class HttpInput {
  private readonly server: Server;
  private readonly clock: Pick<Clock, 'monotonicMs'>;
  private readonly waiting = new RingQueue<Source>();
  private turn = 0;
  private isTurnEndScheduled = false;
  private spentMs = 0;

  constructor(server: Server, clock: Pick<Clock, 'monotonicMs'>) {
    this.server = server;
    this.clock = clock;
  }

  /** Gives a paused socket to the server, and starts reading. */
  serve(socket: Duplex): void {
    this.server.emit('connection', socket);
    const parse = socket.listeners('data').at(-1) as Source['parse'] | undefined;
    // Node.js does not document that the server listens for 'data'. If it reads in another way, it gets no slices.
    if (parse !== undefined) {
      const source: Source = { socket, parse, turn: -1, isCheap: false, isWaiting: false };
      // A new listener also stops the server from reading directly from the socket's handle.
      socket.off('data', parse).on('data', (chunk: Buffer) => this.onData(source, chunk));
    }
    socket.resume();
  }

  private get hasTime(): boolean {
    return this.spentMs < INPUT_MS_OF_ALL_PER_TURN;
  }

  private onData(source: Source, chunk: Buffer): void {
    const { socket } = source;
    let at = 0;
    while (at < chunk.length && !socket.destroyed) {
      // The server pauses the socket too, while a body or a response is not read. In that case, the server resumes it.
      if (!socket.isPaused() && !this.mayGoOn(source)) this.hold(source);
      if (socket.isPaused()) {
        socket.unshift(chunk.subarray(at));
        return;
      }
      const end = at + (source.isCheap && this.hasTime ? LARGE_SLICE_BYTES : SLICE_BYTES);
      this.parse(source, chunk.subarray(at, end));
      at = end;
    }
  }

  private mayGoOn(source: Source): boolean {
    return !source.isWaiting && (this.hasTime || source.turn !== this.turn);
  }

  private hold(source: Source): void {
    source.socket.pause();
    if (!source.isWaiting) this.waiting.push(source);
    source.isWaiting = true;
  }

  private parse(source: Source, slice: Buffer): void {
    if (!this.isTurnEndScheduled) setImmediate(this.endTurn);
    this.isTurnEndScheduled = true;
    source.turn = this.turn;
    const startMs = this.clock.monotonicMs();
    source.parse(slice);
    const tookMs = this.clock.monotonicMs() - startMs;
    source.isCheap = tookMs < CHEAP_MS;
    this.spentMs += tookMs;
  }

  private readonly endTurn = (): void => {
    this.isTurnEndScheduled = false;
    this.turn++;
    this.spentMs = 0;
    while (this.waiting.length > 0 && this.hasTime) {
      const source = this.waiting.shift()!;
      source.isWaiting = false;
      source.socket.resume().read(); // emits the held bytes immediately, so that their time counts
    }
  };
}
