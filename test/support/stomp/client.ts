/**
 * A STOMP client for tests that sends only what it is told to. It has its own simple parser, so the codec of the broker
 * does not check itself. Headers are neither escaped nor unescaped.
 */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import { WAIT_MS_MAX } from '../wait-for.ts';

export type Headers = Readonly<Record<string, string | number | boolean>>;

export interface Frame {
  readonly command: string;
  /** The header lines in their order. */
  readonly lines: readonly string[];
  /** The first value of each name. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

export function frameBytes(command: string, headers: Headers = {}, body: string | Buffer = ''): Buffer {
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}\n`);
  return Buffer.concat([Buffer.from(`${command}\n${lines.join('')}\n`), Buffer.from(body), Buffer.of(0)]);
}

export class RawStompClient {
  readonly socket: Duplex;
  /** Frames that have arrived and that `next` has not returned. */
  readonly unread: Frame[] = [];
  /** Line ends between frames. */
  lineEndCount = 0;
  isClosed = false;
  private input: Buffer = Buffer.alloc(0);
  private lastReceipt = 0;
  private readonly changes = new EventEmitter().setMaxListeners(0);

  private constructor(socket: Duplex) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer | string) => {
      this.input = Buffer.concat([this.input, Buffer.from(chunk)]);
      this.parse();
      this.changes.emit('change');
    });
    for (const event of ['end', 'error', 'close']) {
      socket.on(event, () => {
        this.isClosed = true;
        this.changes.emit('change');
      });
    }
  }

  /** Opens a connection to a port on loopback, or uses the given stream. Sends nothing. */
  static async open(target: number | Duplex): Promise<RawStompClient> {
    if (typeof target !== 'number') return new RawStompClient(target);
    const socket = connect({ host: '127.0.0.1', port: target, noDelay: true });
    await once(socket, 'connect');
    return new RawStompClient(socket);
  }

  /** Opens a connection and expects a successful login, by default with STOMP 1.2 and without credentials. */
  static async connect(target: number | Duplex, headers: Headers = {}): Promise<RawStompClient> {
    const client = await RawStompClient.open(target);
    client.send('CONNECT', { 'accept-version': '1.2', ...headers });
    await client.next('CONNECTED');
    return client;
  }

  send(command: string, headers: Headers = {}, body: string | Buffer = ''): void {
    this.socket.write(frameBytes(command, headers, body));
  }

  /** Sends a frame and waits for its receipt. */
  async request(command: string, headers: Headers = {}, body: string | Buffer = ''): Promise<void> {
    const receipt = `r${++this.lastReceipt}`;
    this.send(command, { ...headers, receipt }, body);
    await this.next('RECEIPT', ({ headers }) => headers['receipt-id'] === receipt);
  }

  /** Takes the oldest frame of a kind, and leaves the others in `unread`. Fails if the connection closes first. */
  async next(command: string, isWanted: (frame: Frame) => boolean = () => true): Promise<Frame> {
    for (;;) {
      const index = this.unread.findIndex((frame) => frame.command === command && isWanted(frame));
      if (index >= 0) return this.unread.splice(index, 1)[0]!;
      if (this.isClosed) this.fail(`the connection closed before ${command}`);
      await this.change(command);
    }
  }

  /** Returns the bodies of the next messages as text. */
  async bodies(count: number): Promise<string[]> {
    const bodies: string[] = [];
    while (bodies.length < count) bodies.push((await this.next('MESSAGE')).body.toString());
    return bodies;
  }

  /** Returns the header `message` and the body of the next ERROR. */
  async error(): Promise<string> {
    const { headers, body } = await this.next('ERROR');
    return `${headers['message']}: ${body}`.trimEnd();
  }

  async closed(): Promise<void> {
    while (!this.isClosed) await this.change('the end of the connection');
  }

  /** Closes the connection without DISCONNECT. */
  destroy(): void {
    this.socket.destroy();
  }

  private parse(): void {
    for (;;) {
      for (; this.input[0] === 0x0a; this.lineEndCount++) this.input = this.input.subarray(1);
      const headEnd = this.input.indexOf('\n\n');
      if (headEnd < 0) return;
      const [command = '', ...lines] = this.input.toString('utf8', 0, headEnd).split('\n');
      const headers = Object.fromEntries(lines.map((line) => line.split(/:(.*)/s, 2)).reverse());
      const start = headEnd + 2;
      const length = headers['content-length'];
      const end = length === undefined ? this.input.indexOf(0, start) : start + Number(length);
      if (end < 0 || end >= this.input.length) return;
      assert.equal(this.input[end], 0, `${command} must end with NUL`);
      this.unread.push({ command, lines, headers, body: this.input.subarray(start, end) });
      this.input = this.input.subarray(end + 1);
    }
  }

  private async change(awaited: string): Promise<void> {
    const signal = AbortSignal.timeout(WAIT_MS_MAX);
    await once(this.changes, 'change', { signal }).catch(() => this.fail(`timed out waiting for ${awaited}`));
  }

  private fail(problem: string): never {
    const frames = this.unread.slice(-3).map(({ command, lines, body }) => [command, ...lines, body].join('|'));
    assert.fail(`${problem}; last unread frames: ${frames.join('\n').slice(0, 1000)}`);
  }
}
