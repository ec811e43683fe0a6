// A process with many light clients, which crowd.mjs starts. A client logs in, optionally subscribes, and is idle then.
// It retries on another node when the broker refuses it, closes its connection, or answers too late.
// In: messages of the parent, each with the current plan. Out: the counts of `report`, ten times a second.
import { connect } from 'node:net';
import { connect as connectTls, createSecureContext } from 'node:tls';
import * as frames from '../support/frames.mjs';

/** A client waits for a random time between half and one and a half times this before it retries. */
const retryMs = 1000;
/** The time limit of a subscription. Client libraries wait longer for it than for a login. */
const subscribeMsMax = 30_000;
/** Longer than a run, so the devices need not send pings. */
const keepAliveSeconds = 3600;
const secureContext = createSecureContext();

const report = { ready: 0, attempts: 0, arrivals: 0, messages: 0 };
let plan = null;

const mqttText = (text) => Buffer.concat([frames.uint16(text.length), Buffer.from(text)]);
const mqttPacket = (type, ...parts) => {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.from([type, body.length]), body]);
};

const amqpLogin = frames.method(
  0,
  10,
  11,
  frames.table([]),
  frames.shortString('PLAIN'),
  frames.longString('\0guest\0guest'),
  frames.shortString('en_US'),
);
const amqpOpen = frames.method(0, 10, 40, frames.shortString('/'), Buffer.alloc(2));

/**
 * `greeting` returns the first bytes of a client. `lengthOf` returns the length of the first packet, or Infinity if it
 * is not known yet. `take` handles one packet of the broker.
 */
const protocols = {
  mqtt: {
    greeting(index) {
      const flags = frames.uint8(plan.isSubscribing ? 0xc0 : 0xc2); // user, password, and perhaps a clean session
      const head = [mqttText('MQTT'), frames.uint8(4), flags, frames.uint16(keepAliveSeconds)];
      const login = plan.hasOwnUser ? `device-${index}` : 'guest';
      return mqttPacket(0x10, ...head, ...[`device-${index}`, login, login].map(mqttText));
    },
    lengthOf: (bytes) => (bytes.length < 2 ? Infinity : 2 + bytes[1]),
    take(client, packet) {
      const isConnack = packet[0] === 0x20 && packet[3] === 0;
      const isSuback = packet[0] === 0x90 && packet[4] === 1;
      if (isConnack) {
        const filter = mqttText(plan.filter ?? `devices/${client.index}/commands`);
        client.onLogin(mqttPacket(0x82, frames.uint16(1), filter, frames.uint8(1)));
      } else if (isSuback) client.onReady();
      else if (packet[0] >> 4 === 3) report.messages++;
      else client.socket.destroy();
    },
  },
  amqp: {
    greeting: () => Buffer.from('AMQP\0\0\x09\x01', 'latin1'),
    lengthOf: (bytes) => (bytes.length < 7 ? Infinity : bytes.readUInt32BE(3) + frames.frameOverheadBytes),
    take(client, frame) {
      if (frame[0] !== frames.methodFrame) return;
      const { socket } = client;
      switch (frame.readUInt32BE(7)) {
        case frames.id.start:
          return socket.write(amqpLogin);
        case frames.id.tune: {
          const tuned = frames.method(0, 10, 31, frame.subarray(11, 17), frames.uint16(0));
          return socket.write(Buffer.concat([tuned, amqpOpen]));
        }
        case frames.id.connectionOpenOk:
          return client.onLogin(frames.openChannel(1));
        case frames.id.channelOpenOk:
          return socket.write(frames.declareQueue(1, '', { exclusive: true }));
        case frames.id.declareOk:
          return socket.write(frames.consume(1, frame.subarray(12, 12 + frame[11]), { noAck: true }));
        case frames.id.consumeOk:
          return client.onReady();
        default:
          return socket.destroy(); // a close or a cancel
      }
    },
  },
};

class Client {
  socket = null;
  #isReady = false;
  #timer = null;
  #unread = null;

  constructor(index) {
    this.index = index;
    this.#connect(index % plan.ports.length);
  }

  onLogin(subscription) {
    if (!plan.isSubscribing) return this.onReady();
    this.#giveUpAfter(subscribeMsMax);
    this.socket.write(subscription);
  }

  onReady() {
    clearTimeout(this.#timer);
    this.#isReady = true;
    report.ready++;
    report.arrivals++;
  }

  #connect(node) {
    // From the address of the nodes, a client could take the port of one that is restarting.
    const localAddress = `127.0.0.${2 + (this.index % 250)}`;
    const address = { host: '127.0.0.1', port: plan.ports[node], localAddress, noDelay: true };
    report.attempts++;
    this.#unread = null;
    this.socket = plan.isTls ? connectTls({ ...address, secureContext, rejectUnauthorized: false }) : connect(address);
    this.socket.on('data', (chunk) => this.#read(chunk));
    this.socket.on('error', () => {}); // expected: refused or reset; `close` follows
    this.socket.on('close', () => this.#retry(node));
    this.socket.write(protocols[plan.protocol].greeting(this.index));
    this.#giveUpAfter(plan.loginMsMax);
  }

  #giveUpAfter(ms) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.socket.destroy(), ms);
  }

  #retry(node) {
    clearTimeout(this.#timer);
    if (this.#isReady) report.ready--;
    this.#isReady = false;
    const count = plan.ports.length;
    const other = (node + 1 + Math.floor(Math.random() * (count - 1))) % count;
    setTimeout(() => this.#connect(other), retryMs * (0.5 + Math.random()));
  }

  #read(chunk) {
    const { lengthOf, take } = protocols[plan.protocol];
    let bytes = this.#unread === null ? chunk : Buffer.concat([this.#unread, chunk]);
    for (let length = lengthOf(bytes); length <= bytes.length && !this.socket.destroyed; length = lengthOf(bytes)) {
      take(this, bytes.subarray(0, length));
      bytes = bytes.subarray(length);
    }
    this.#unread = bytes.length === 0 ? null : bytes;
  }
}

/** Starts the clients in slices, so that the first ones send their greeting while the others are created. */
function startFrom(index) {
  const end = Math.min(index + 100, plan.end);
  for (let at = index; at < end; at++) new Client(at);
  if (end < plan.end) setImmediate(startFrom, end);
}

process.on('message', (next) => {
  const isFirst = plan === null;
  plan = { ...plan, ...next };
  if (!isFirst) return;
  startFrom(plan.first);
  setInterval(() => process.send(report), 100);
});
process.on('disconnect', () => process.exit());
