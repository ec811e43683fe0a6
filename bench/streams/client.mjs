// A small client of the stream protocol for one publisher or one consumer. In: a port. Out: numbers of confirmed and
// delivered messages. It reads only the first bytes of each frame, so that the client does not limit the measurement.
import { connect } from 'node:net';

const keys = { declarePublisher: 1, publish: 2, confirm: 3, subscribe: 7, deliver: 8, credit: 9, unsubscribe: 12 };
const [create, remove, peerProperties, saslHandshake, saslAuthenticate, tune, open, close] = [
  13, 14, 17, 18, 19, 20, 21, 22,
];
/** Enough for the number of messages in PublishConfirm and in Deliver. */
const headBytes = 17;

export class StreamClient {
  /** Called with the number of messages. */
  onConfirm = () => {};
  onChunk = () => {};
  #socket;
  #head = Buffer.alloc(headBytes);
  /** Bytes of the current frame that have arrived. */
  #frameAt = 0;
  #onAnswer = () => {};
  #fail = () => {};

  constructor(port) {
    const onread = { buffer: Buffer.alloc(1024 * 1024), callback: (count, bytes) => this.#read(bytes, count) };
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true, onread });
    this.failed = new Promise((_, reject) => (this.#fail = reject));
    this.failed.catch(() => {}); // prevents an unhandled rejection if nobody is waiting
    this.#socket.on('error', this.#fail);
    this.#socket.on('close', () => this.#fail(new Error('the broker closed the connection')));
  }

  async open() {
    await this.#ask(peerProperties, number(4, 0));
    await this.#ask(saslHandshake);
    const tuned = new Promise((resolve) => (this.onTune = resolve));
    await this.#ask(saslAuthenticate, string('PLAIN'), number(4, 12), Buffer.from('\0guest\0guest'));
    await tuned;
    this.#socket.write(frame(tune, number(4, 1024 * 1024), number(4, 0)));
    await this.#ask(open, string('/'));
    return this;
  }

  create(stream) {
    return this.#ask(create, string(stream), number(4, 0));
  }

  delete(stream) {
    return this.#ask(remove, string(stream));
  }

  /** Declares a publisher. Returns a function that sends one frame of `count` messages of `size` bytes. */
  async publisher(stream, count, size) {
    await this.#ask(keys.declarePublisher, number(1, 0), string(''), string(stream));
    // One data section of AMQP 1.0.
    const message = [
      number(4, size),
      Buffer.from([0, 0x53, 0x75, 0xb0]),
      number(4, size - 8),
      Buffer.alloc(size - 8, 'x'),
    ];
    const entries = Array.from({ length: count }, (_, id) => [number(4, 0), number(4, id), ...message]);
    const bytes = frame(keys.publish, number(1, 0), number(4, count), Buffer.concat(entries.flat()));
    return () => this.#socket.write(bytes);
  }

  /** Subscribes at the first message. */
  subscribe(stream, credit) {
    return this.#ask(keys.subscribe, number(1, 0), string(stream), number(2, 1), number(2, credit), number(4, 0));
  }

  unsubscribe() {
    return this.#ask(keys.unsubscribe, number(1, 0));
  }

  close() {
    this.#socket.end(frame(close, number(4, 1), number(2, 1), string('')));
  }

  #ask(key, ...fields) {
    this.#socket.write(frame(key, number(4, 1), ...fields));
    const answer = new Promise((resolve, reject) => {
      this.#onAnswer = (code) => (code === 1 ? resolve() : reject(new Error(`request ${key} got code ${code}`)));
    });
    return Promise.race([answer, this.failed]);
  }

  #read(bytes, count) {
    const head = this.#head;
    let chunks = 0;
    for (let at = 0; at < count;) {
      const frameBytes = this.#frameAt < 4 ? 4 : head.readUInt32BE(0) + 4;
      const taken = Math.min(frameBytes - this.#frameAt, count - at);
      for (let i = 0; i < taken && this.#frameAt + i < headBytes; i++) head[this.#frameAt + i] = bytes[at + i];
      at += taken;
      this.#frameAt += taken;
      if (this.#frameAt < frameBytes || frameBytes === 4) continue;
      this.#frameAt = 0;
      const key = head.readUInt16BE(4);
      if (key === keys.deliver) chunks++;
      this.#take(key, head);
    }
    if (chunks > 0) this.#socket.write(frame(keys.credit, number(1, 0), number(2, chunks)));
  }

  #take(key, head) {
    if (key === keys.deliver) this.onChunk(head.readUInt32BE(13));
    else if (key === keys.confirm) this.onConfirm(head.readUInt32BE(9));
    else if (key === tune) this.onTune();
    else if (key < 0x8000) this.#fail(new Error(`the broker sent a frame with key ${key}`));
    else if (key !== 0x8000 + keys.credit) this.#onAnswer(head.readUInt16BE(12)); // credit may follow Unsubscribe
  }
}

function frame(key, ...fields) {
  const content = Buffer.concat(fields);
  return Buffer.concat([number(4, content.length + 4), number(2, key), number(2, 1), content]);
}

function number(bytes, value) {
  const encoded = Buffer.alloc(bytes);
  encoded.writeUIntBE(value, 0, bytes);
  return encoded;
}

function string(text) {
  return Buffer.concat([number(2, Buffer.byteLength(text)), Buffer.from(text)]);
}
