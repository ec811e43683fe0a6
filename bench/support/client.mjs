// A small AMQP 0-9-1 connection, for the requests of a benchmark. It performs the handshake,
// then sends arbitrary bytes, so that the client does not limit a measurement. In: an address and frames. Out: the
// received methods and bodies, their number by id, and all error texts of the broker. Keeps no messages.
import { once } from 'node:events';
import { connect } from 'node:net';
import * as frames from './frames.mjs';

const { id } = frames;
const openWithinMs = 20_000;
/** Maximum number of different error texts that are kept. */
const sentencesMax = 20;

export class Client {
  /** Number of received methods, by id. */
  counts = new Map();
  isClosed = false;
  /** Called with (id, payload) for each method. */
  onMethod = () => {};
  /** Called with the payload of each body frame, which is valid only during the call. */
  onBody = () => {};
  /** Error texts of the broker, and how often each was received. */
  told = new Map();

  #socket;
  #rest = Buffer.alloc(0);
  /** Rejects `failed`. It is null after that, and after `close`. */
  #reject = null;

  constructor(socket) {
    /** Rejects when the connection ends or the broker closes a channel. */
    this.failed = new Promise((_, reject) => (this.#reject = reject));
    this.failed.catch(() => {}); // prevents an unhandled rejection if nobody is waiting
    this.#socket = socket;
    socket.on('error', (error) => this.#tell(`socket: ${error.code}`));
    socket.on('close', () => {
      this.isClosed = true;
      this.#fail();
    });
    socket.on('data', (chunk) => this.#read(chunk));
  }

  /** Logs in and opens channel 1. */
  static async open({ port }) {
    const client = new Client(connect({ host: '127.0.0.1', port, noDelay: true }));
    await once(client.#socket, 'connect');
    await client.#shakeHands();
    client.write(frames.openChannel(1));
    await client.until(id.channelOpenOk);
    return client;
  }

  async #shakeHands() {
    this.write(Buffer.from('AMQP\0\0\x09\x01', 'latin1'));
    await this.until(id.start);
    const capabilities = frames.tableValue([
      ['connection.blocked', frames.truthValue(true)],
      ['consumer_cancel_notify', frames.truthValue(true)],
      ['basic.nack', frames.truthValue(true)],
      ['publisher_confirms', frames.truthValue(true)],
    ]);
    const properties = frames.table([['capabilities', capabilities]]);
    const login = [frames.shortString('PLAIN'), frames.longString('\0guest\0guest'), frames.shortString('en_US')];
    this.write(frames.method(0, 10, 11, properties, ...login));
    const tune = await this.until(id.tune);
    this.write(frames.method(0, 10, 31, tune.subarray(4, 10), frames.uint16(0)));
    this.write(frames.method(0, 10, 40, frames.shortString('/'), Buffer.alloc(2)));
    await this.until(id.connectionOpenOk);
  }

  count(methodId) {
    return this.counts.get(methodId) ?? 0;
  }

  write(bytes) {
    return !this.isClosed && this.#socket.write(bytes);
  }

  /** Sends `request` and returns the payload of the method `expected`. It replaces `onMethod`. */
  ask(request, expected) {
    const arrived = new Promise((resolve) => {
      this.onMethod = (methodId, payload) => methodId === expected && resolve(payload);
    });
    this.write(request);
    return Promise.race([arrived, this.failed]);
  }

  /**
   * Resolves with the payload of the `count`th method with this id since the beginning of the connection.
   * Rejects if it does not arrive.
   */
  until(methodId, count = 1, withinMs = openWithinMs) {
    return new Promise((resolve, reject) => {
      const giveUpAtMs = performance.now() + withinMs;
      const look = setInterval(() => {
        if (this.count(methodId) >= count) settle(() => resolve(this.lastPayload));
        else if (this.isClosed || performance.now() > giveUpAtMs) {
          const said = this.toldText() || 'nothing';
          settle(() => reject(new Error(`method ${methodId.toString(16)} x ${count} did not come; told: ${said}`)));
        }
      }, 2);
      const settle = (end) => {
        clearInterval(look);
        end();
      };
    });
  }

  close() {
    this.#reject = null;
    this.write(frames.method(0, 10, 50, frames.uint16(200), frames.shortString(''), frames.uint32(0)));
    this.#socket.destroySoon();
  }

  toldText() {
    return [...this.told].map(([text, times]) => (times === 1 ? text : `${text} (${times} times)`)).join('; ');
  }

  #fail() {
    this.#reject?.(new Error(this.toldText() || 'the broker closed the connection'));
    this.#reject = null;
  }

  #tell(text) {
    if (this.told.has(text) || this.told.size < sentencesMax) this.told.set(text, (this.told.get(text) ?? 0) + 1);
  }

  #read(chunk) {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    while (bytes.length - at >= frames.frameOverheadBytes) {
      const end = at + frames.frameOverheadBytes + bytes.readUInt32BE(at + 3);
      if (end > bytes.length) break;
      if (bytes[at] === frames.bodyFrame) this.onBody(bytes.subarray(at + 7, end - 1));
      else if (bytes[at] === frames.methodFrame)
        this.#take(bytes.readUInt16BE(at + 1), bytes.subarray(at + 7, end - 1));
      at = end;
    }
    this.#rest = at === 0 ? bytes : Buffer.from(bytes.subarray(at));
  }

  #take(channel, payload) {
    const methodId = payload.readUInt32BE(0);
    this.counts.set(methodId, this.count(methodId) + 1);
    this.lastPayload = payload;
    if (methodId === id.channelClose || methodId === id.connectionClose) this.#onClose(methodId, channel, payload);
    else if (methodId === id.blocked) this.#tell(`connection.blocked: ${payload.toString('utf8', 5)}`);
    else if (methodId === id.unblocked) this.#tell('connection.unblocked');
    else if (methodId === id.cancel) this.#tell('basic.cancel');
    else if (methodId === id.returned) this.#tell(`basic.return ${payload.readUInt16BE(4)}`);
    this.onMethod(methodId, payload);
  }

  #onClose(methodId, channel, payload) {
    const whose = methodId === id.channelClose ? 'channel' : 'connection';
    const text = payload.toString('utf8', 7, 7 + payload[6]);
    this.#tell(`${whose}.close ${payload.readUInt16BE(4)} ${text}`);
    this.#fail();
    if (whose === 'channel') this.write(frames.closeChannelOk(channel));
    else this.write(frames.method(0, 10, 51));
  }
}
