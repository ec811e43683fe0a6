// A small AMQP 0-9-1 connection, for the requests of a benchmark and for misbehaving clients. It performs the handshake,
// then sends arbitrary bytes, so that the client does not limit a measurement. In: an address and frames. Out: the
// received methods and bodies, their number by id, and all error texts of the broker. Keeps no messages.
import { Socket } from 'node:net';
import * as frames from './frames.mjs';

const { id } = frames;
const openWithinMs = 20_000;
/** Maximum duration of one wait in `send` if the caller gives no deadline. */
const waitMsMax = 60_000;
/** Maximum number of different error texts that are kept. */
const sentencesMax = 20;

export class Client {
  /** Number of received methods, by id. */
  counts = new Map();
  receivedBytes = 0;
  /** Delivery tag of the last basic.deliver or basic.get-ok. */
  lastTag = 0;
  /** Total time in milliseconds that `send` waited because the broker did not read. */
  heldMs = 0;
  isClosed = false;
  answersChannelClose = true;
  /** Called with (id, payload) for each method. */
  onMethod = () => {};
  /** Called with the payload of each body frame, which is valid only during the call. */
  onBody = () => {};
  /** Error texts of the broker, and how often each was received. */
  told = new Map();

  #socket;
  #rest = Buffer.alloc(0);
  #isSlow = false;
  /** Rejects `failed`. It is null after that, and after `close`. */
  #reject = null;

  constructor(socketOptions) {
    /** Rejects when the connection ends or the broker closes a channel. */
    this.failed = new Promise((_, reject) => (this.#reject = reject));
    this.failed.catch(() => {}); // prevents an unhandled rejection if nobody is waiting
    // On request, reads single bytes, which is the slowest way to read.
    const callback = (_count, buffer) => {
      this.#read(Buffer.from(buffer));
      return !this.#isSlow;
    };
    const { isBytewise = false, onData = (chunk) => this.#read(chunk) } = socketOptions;
    const socket = new Socket(isBytewise ? { onread: { buffer: Buffer.alloc(1), callback } } : {});
    this.#socket = socket;
    socket.on('error', (error) => this.#tell(`socket: ${error.code}`));
    socket.on('close', () => {
      this.isClosed = true;
      this.#fail();
    });
    socket.on('data', onData);
  }

  /** Returns a connected socket without a handshake. The option `onData` replaces the AMQP parser. */
  static async dial({ host = '127.0.0.1', port }, socketOptions = {}) {
    const client = new Client(socketOptions);
    const socket = client.#socket;
    const connected = new Promise((resolve, reject) => {
      socket.once('connect', resolve);
      socket.once('error', reject);
    });
    socket.connect({ host, port, noDelay: true });
    await connected;
    return client;
  }

  /** Reads one byte per second from now on. The connection must have been opened with `isBytewise`. */
  readSlowly() {
    this.#isSlow = true;
    setInterval(() => this.#socket.resume(), 1000).unref();
  }

  /** Logs in and opens the channels 1 to `channels`. */
  static async open(address, options = {}) {
    const { channels = 1, socketOptions = {}, ...pretended } = options;
    const client = await Client.dial(address, socketOptions);
    await client.shakeHands(address, pretended);
    if (channels > 0) {
      client.write(Buffer.concat(Array.from({ length: channels }, (_, index) => frames.openChannel(index + 1))));
      await client.until(id.channelOpenOk, channels);
    }
    return client;
  }

  async shakeHands(address, { heartbeat = 0, knowsBlocked = true } = {}) {
    const { user = 'guest', password = 'guest', vhost = '/' } = address;
    this.write(Buffer.from('AMQP\0\0\x09\x01', 'latin1'));
    await this.until(id.start);
    const capabilities = frames.tableValue([
      ['connection.blocked', frames.truthValue(knowsBlocked)],
      ['consumer_cancel_notify', frames.truthValue(true)],
      ['basic.nack', frames.truthValue(true)],
      ['publisher_confirms', frames.truthValue(true)],
    ]);
    const properties = frames.table([['capabilities', capabilities]]);
    const login = [
      frames.shortString('PLAIN'),
      frames.longString(`\0${user}\0${password}`),
      frames.shortString('en_US'),
    ];
    this.write(frames.method(0, 10, 11, properties, ...login));
    const tune = await this.until(id.tune);
    this.write(frames.method(0, 10, 31, tune.subarray(4, 10), frames.uint16(heartbeat)));
    this.write(frames.method(0, 10, 40, frames.shortString(vhost), Buffer.alloc(2)));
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
   * Sends bytes and waits until the system has accepted them. Returns false if `untilMs` is reached or the connection
   * ends first.
   */
  async send(bytes, untilMs) {
    if (this.isClosed) return false;
    if (this.#socket.write(bytes)) {
      await new Promise(setImmediate); // process received data
      return true;
    }
    const startedAtMs = performance.now();
    const isTaken = await new Promise((resolve) => {
      const end = (isDone) => {
        clearTimeout(timer);
        this.#socket.off('drain', onDrain);
        this.#socket.off('close', onClose);
        resolve(isDone);
      };
      const timer = setTimeout(() => end(false), Math.max(0, Math.min(waitMsMax, untilMs - startedAtMs)));
      const onDrain = () => end(true);
      const onClose = () => end(false);
      this.#socket.once('drain', onDrain);
      this.#socket.once('close', onClose);
    });
    this.heldMs += performance.now() - startedAtMs;
    return isTaken;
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

  pause() {
    this.#socket.pause();
  }

  resume() {
    this.#socket.resume();
  }

  get unsentBytes() {
    return this.#socket.writableLength;
  }

  close() {
    this.#reject = null;
    this.write(frames.method(0, 10, 50, frames.uint16(200), frames.shortString(''), frames.uint32(0)));
    this.#socket.destroySoon();
  }

  /** Destroys the connection without the closing handshake, like a crash. */
  cut() {
    this.#socket.resetAndDestroy();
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
    this.receivedBytes += chunk.length;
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
    if (methodId === id.deliver) this.lastTag = payload.readUIntBE(7 + payload[4], 6);
    else if (methodId === id.getOk) this.lastTag = payload.readUIntBE(6, 6);
    else if (methodId === id.channelClose || methodId === id.connectionClose) this.#onClose(methodId, channel, payload);
    else if (methodId === id.blocked) this.#tell(`connection.blocked: ${payload.toString('utf8', 5)}`);
    else if (methodId === id.unblocked) this.#tell('connection.unblocked');
    else if (methodId === id.cancel) this.#tell('basic.cancel');
    else if (methodId === id.returned) this.#tell(`basic.return ${payload.readUInt16BE(4)}`);
    this.onMethod(methodId, payload);
  }

  #onClose(methodId, channel, payload) {
    const whose = methodId === id.channelClose ? 'channel' : 'connection';
    // Replace numbers in names. Otherwise names that contain a counter would create thousands of different
    // texts.
    const text = payload.toString('utf8', 7, 7 + payload[6]).replace(/-\d+'/g, "-N'");
    this.#tell(`${whose}.close ${payload.readUInt16BE(4)} ${text}`);
    this.#fail();
    if (whose === 'channel' && this.answersChannelClose) this.write(frames.closeChannelOk(channel));
    else if (whose === 'connection') this.write(frames.method(0, 10, 51));
  }
}

/** Sends the buffer that `next()` returns, repeatedly, until the time is over. @returns how many were sent */
export async function flood(client, untilMs, next) {
  let taken = 0;
  while (performance.now() < untilMs && !client.isClosed) {
    if (!(await client.send(next(), untilMs))) break;
    taken++;
  }
  return taken;
}
