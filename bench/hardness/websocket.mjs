// Offenders that misuse a WebSocket. They use STOMP; MQTT has the same code for WebSockets. A row fails if the broker's
// answer is not the expected one.
//
// Source of the frame format: RFC 6455, 5.2.
import { setTimeout as delay } from 'node:timers/promises';
import { frame } from '../stomp/client.mjs';
import { Client, flood } from '../support/client.mjs';
import { repeat } from '../support/frames.mjs';
import { openWithoutEnd } from './connecting.mjs';
import { connectFrame } from './stomp/client.mjs';
import { counted, expected, heldText, megabytes } from './words.mjs';

const settings = { 'web_stomp.tcp.port': '0', 'web_stomp.tcp.ip': '127.0.0.1' };
/** First bytes of frames: the opcode, and the bit that ends a message. */
const first = { continuation: 0x00, unfinished: 0x02, text: 0x81, binary: 0x82, close: 0x88, ping: 0x89 };
const answerMsMax = 20_000;
const lookMs = 2;

const all = {
  'slow-requests': waiting('1,000 sockets send 15 KB of their request and wait', 1000, async (address) => {
    const client = await WebSocketClient.dial(address);
    client.link.write(request(`a: ${'x'.repeat(15_000)}`).slice(0, -4));
    return client;
  }),
  'unfinished-messages': waiting('50 clients send 4 MB of a message and wait', 50, async (address) => {
    const client = await WebSocketClient.open(address);
    client.link.write(webFrame(first.unfinished, Buffer.alloc(4_000_000)));
    return client;
  }),
  'connects-drops': {
    what: 'opens a WebSocket, logs in, cuts',
    run: (world) => openWithoutEnd(world, async () => (await WebSocketClient.open(world.address)).link.cut()),
  },
  'other-origin': refused('asks for a WebSocket from a page of another host', 'dial', /^403/, () =>
    request('origin: https://other.example'),
  ),
  'large-without-login': refused('sends a message of 1 MB before its login', 'upgrade', /closed|close code/, () =>
    webFrame(first.binary, Buffer.alloc(1_000_000)),
  ),
  'huge-length': refused('announces a message of 100 GB', 'open', /1009/, () => frameHead(first.binary, 1e11)),
  'invalid-text': refused('sends text that is not UTF-8', 'open', /1007/, () => webFrame(first.text, Buffer.of(0xff))),
  'tiny-fragments': flooding('sends a message without end, in fragments of one byte', {
    start: webFrame(first.unfinished, Buffer.of(10)),
    bytes: repeat(webFrame(first.continuation, Buffer.of(10)), 10_000),
  }),
  'empty-messages': flooding('sends empty messages without end', {
    bytes: repeat(webFrame(first.binary, Buffer.alloc(0)), 10_000),
  }),
  pings: flooding('sends pings without end and never reads', {
    bytes: repeat(webFrame(first.ping, Buffer.alloc(125)), 500),
    isReading: false,
  }),
  'never-reads': flooding('publishes to a topic that it has subscribed to, and never reads', {
    start: webFrame(first.binary, frame('SUBSCRIBE', { id: 's', destination: '/topic/own' })),
    bytes: repeat(webFrame(first.binary, frame('SEND', { destination: '/topic/own' }, 'x'.repeat(1024))), 100),
    isReading: false,
  }),
};

export const webSocket = Object.fromEntries(
  Object.entries(all).map(([name, offender]) => [`ws-${name}`, { ...offender, settings, needsOwnBroker: true }]),
);

/** Keeps only the start and the end of what it receives. */
class WebSocketClient {
  #start = '';
  #end = Buffer.alloc(0);

  static async dial({ host, webStompPort }) {
    const client = new WebSocketClient();
    client.link = await Client.dial({ host, port: webStompPort }, { onData: (chunk) => client.#take(chunk) });
    return client;
  }

  static async upgrade(address) {
    const client = await WebSocketClient.dial(address);
    client.link.write(request());
    await client.until(() => client.#start.startsWith('HTTP/1.1 101'));
    return client;
  }

  static async open(address) {
    const client = await WebSocketClient.upgrade(address);
    client.link.write(webFrame(first.binary, connectFrame(address)));
    await client.until(() => client.#start.includes('CONNECTED'));
    return client;
  }

  async until(condition) {
    const untilMs = performance.now() + answerMsMax;
    while (!condition()) {
      if (this.link.isClosed || performance.now() > untilMs) throw new Error(`no answer: ${this.toldText()}`);
      await delay(lookMs);
    }
  }

  toldText() {
    const status = /^HTTP\/1\.1 ([45].*)/.exec(this.#start)?.[1];
    if (status !== undefined) return status;
    const at = this.#end.lastIndexOf(first.close);
    const isClose = at >= 0 && at + 4 <= this.#end.length && at + 2 + this.#end[at + 1] === this.#end.length;
    if (isClose) return `close code ${this.#end.readUInt16BE(at + 2)}`;
    return this.link.isClosed ? 'closed' : '';
  }

  #take(chunk) {
    if (this.#start.length < 1000) this.#start += chunk.toString('latin1', 0, 1000);
    this.#end = Buffer.concat([this.#end, chunk.subarray(-127)]).subarray(-127);
  }
}

/** Returns an offender that repeatedly connects with a function of `WebSocketClient`, and sends the same bytes. */
function refused(what, connect, answer, makeBytes) {
  const run = async (world) => {
    const bytes = makeBytes();
    const { did, told } = await openWithoutEnd(world, async (tell) => {
      const client = await WebSocketClient[connect](world.address);
      client.link.write(bytes);
      await client.until(() => client.toldText() !== '');
      tell(client.toldText());
      client.link.cut();
    });
    return { did, told: expected(told, answer) };
  };
  return { what, run };
}

function flooding(what, { start = Buffer.alloc(0), bytes, isReading = true }) {
  const run = async (world) => {
    const client = await WebSocketClient.open(world.address);
    client.link.write(start);
    await world.begin();
    if (!isReading) client.link.pause();
    const taken = await flood(client.link, world.untilMs, () => bytes);
    return { did: `${megabytes(taken * bytes.length)} sent`, told: client.toldText() || heldText(client.link, world) };
  };
  return { what, run };
}

function waiting(what, count, open) {
  const run = async (world) => {
    const clients = [];
    await world.begin();
    while (clients.length < count) clients.push(await open(world.address));
    await delay(Math.max(0, world.untilMs - performance.now()));
    const told = clients.map((client) => client.toldText()).filter((text) => text !== '');
    return { did: `${counted(told.length)} were closed`, told: told[0] };
  };
  return { what, run };
}

function request(...headers) {
  const upgrade = ['connection: upgrade', 'upgrade: websocket', 'sec-websocket-version: 13'];
  const key = `sec-websocket-key: ${btoa('sixteen letters.')}`;
  return ['GET /ws HTTP/1.1', 'host: a', ...upgrade, key, ...headers, '', ''].join('\r\n');
}

function webFrame(firstByte, payload) {
  return Buffer.concat([frameHead(firstByte, payload.length), payload]);
}

/** The mask is zero, so the payload stays as it is. */
function frameHead(firstByte, length) {
  if (length < 126) return Buffer.of(firstByte, 0x80 | length, 0, 0, 0, 0);
  if (length < 65_536) return Buffer.of(firstByte, 0x80 | 126, length >> 8, length & 0xff, 0, 0, 0, 0);
  const head = Buffer.alloc(14);
  head.set([firstByte, 0x80 | 127]);
  head.writeBigUInt64BE(BigInt(length), 2);
  return head;
}
