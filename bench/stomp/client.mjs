// A STOMP 1.2 client for load, over TCP or WebSocket. In: encoded frames. Out: a call for each received frame, with
// its offsets. It decodes no headers, so that it costs less than the broker. Received bodies must not contain NUL.
import { once } from 'node:events';
import { connect } from 'node:net';
import { WebSocket } from 'ws';

const readBytes = 1024 * 1024;
const lineFeed = 0x0a;
const messageInitial = 'M'.charCodeAt(0);

export function frame(command, headers = {}, body = '') {
  const lines = Object.entries(headers).map(([name, value]) => `${name}:${value}\n`);
  return Buffer.from(`${command}\n${lines.join('')}\n${body}\0`);
}

/** Finds the frames in a stream. */
export class FrameScanner {
  #rest = null;
  #onFrame;

  /** @param onFrame called with (bytes, start, end); the NUL is at `end`. The bytes are valid during the call. */
  constructor(onFrame) {
    this.#onFrame = onFrame;
  }

  push(chunk) {
    let at = 0;
    if (this.#rest !== null) {
      at = chunk.indexOf(0) + 1;
      const joined = Buffer.concat([this.#rest, at === 0 ? chunk : chunk.subarray(0, at)]);
      this.#rest = at === 0 ? joined : null;
      if (at === 0) return;
      this.#onFrame(joined, 0, joined.length - 1);
    }
    for (;;) {
      while (at < chunk.length && chunk[at] === lineFeed) at++;
      const end = chunk.indexOf(0, at);
      if (end < 0) break;
      this.#onFrame(chunk, at, end);
      at = end + 1;
    }
    if (at < chunk.length) this.#rest = Buffer.from(chunk.subarray(at));
  }
}

export class LoadClient {
  /** Called with the offsets of each MESSAGE. */
  onMessage = () => {};
  /** Called for each CONNECTED and RECEIPT. */
  onAnswer = () => {};
  /** Called after all frames of one read. */
  onRead = () => {};
  #socket;
  #onFailure;
  #scanner = new FrameScanner((bytes, start, end) => {
    if (bytes[start] === messageInitial) this.onMessage(bytes, start, end);
    else if (bytes.toString('latin1', start, start + 5) !== 'ERROR') this.onAnswer();
    else this.#onFailure(new Error(bytes.toString('utf8', start, end).replaceAll('\n', ' ')));
  });

  /** @param onFailure called with an Error after an ERROR frame or the loss of the connection */
  static async open({ port, isWebSocket }, onFailure) {
    const client = new LoadClient();
    const read = (chunk) => {
      client.#scanner.push(chunk);
      client.onRead();
    };
    const onread = { buffer: Buffer.alloc(readBytes), callback: (count, buffer) => read(buffer.subarray(0, count)) };
    const socket = isWebSocket
      ? new WebSocket(`ws://127.0.0.1:${port}/ws`, 'v12.stomp', { perMessageDeflate: false }).on('message', read)
      : connect({ host: '127.0.0.1', port, noDelay: true, onread });
    client.#socket = socket;
    client.#onFailure = onFailure;
    socket.on('error', onFailure).on('close', () => onFailure(new Error('the broker closed the connection')));
    await once(socket, isWebSocket ? 'open' : 'connect');
    await client.ask(frame('CONNECT', { 'accept-version': '1.2', host: '/', login: 'guest', passcode: 'guest' }));
    return client;
  }

  write(bytes) {
    if (this.#socket instanceof WebSocket) this.#socket.send(bytes);
    else this.#socket.write(bytes);
  }

  /** Sends a frame and waits for its CONNECTED or RECEIPT. */
  ask(bytes) {
    return new Promise((resolve) => {
      this.onAnswer = resolve;
      this.write(bytes);
    });
  }

  destroy() {
    if (this.#socket instanceof WebSocket) this.#socket.terminate();
    else this.#socket.destroy();
  }
}
