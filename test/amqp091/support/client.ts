/** An AMQP client on a FakeSocket. It sends methods and content, and decodes the broker's output. */

import assert from 'node:assert/strict';
import { amqp091 } from '../../../node/amqp091/protocol.ts';
import type { Timers } from '../../../node/base/timers.ts';
import { ConnectionRoom } from '../../../node/network/accept/connection-room.ts';
import { FirstBytes } from '../../../node/network/accept/first-bytes.ts';
import { HANDSHAKES_MAX, Handshakes } from '../../../node/network/accept/handshakes.ts';
import { Endings } from '../../../node/network/consuming/endings.ts';
import type { FrontEndContext, FrontEndSettings } from '../../../node/network/front-end-context.ts';
import { InputTurn } from '../../../node/network/input/input-turn.ts';
import { Spool } from '../../../node/network/input/spool.ts';
import { BufferPool } from '../../../node/network/output/buffer-pool.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import { FrameParser } from '../../../proto/amqp091/frame-parser.ts';
import { methodFrame, writeBodyFrame, writeHeaderFrame } from '../../../proto/amqp091/frame-writer.ts';
import { decodeMethod } from '../../../proto/amqp091/method-codec.ts';
import type { Method, MethodName } from '../../../proto/amqp091/methods.generated.ts';
import { encodeProperties, type Properties } from '../../../proto/amqp091/properties.ts';
import type { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import { FakeBroker, FakeSocket, FakeTimers, FakeTurns, fakeAccess } from './fakes.ts';

export const PROTOCOL_HEADER = Buffer.from('AMQP\x00\x00\x09\x01', 'latin1');

export const defaultSettings: FrontEndSettings = {
  frameMax: 131_072,
  initialFrameMax: 8192,
  channelMax: 2047,
  heartbeatSeconds: 60,
  handshakeTimeoutMs: 10_000,
  mechanisms: ['PLAIN', 'AMQPLAIN'],
  certificateLogin: { from: 'distinguished_name', sanType: 'dns', sanIndex: 0 },
  maxMessageBytes: 1_000_000,
  channelConsumersMax: Infinity,
  defaultPrefetch: 0,
  consumerTimeoutMs: 0,
};

export const allCapabilities: FieldTable = [
  [
    'capabilities',
    {
      t: 'F',
      v: [
        ['consumer_cancel_notify', { t: 't', v: true }],
        ['connection.blocked', { t: 't', v: true }],
        ['authentication_failure_close', { t: 't', v: true }],
      ],
    },
  ],
];

/** A frame from the broker: a method, a content header or a body. */
export type Seen =
  | { readonly channel: number; readonly method: Method }
  | { readonly channel: number; readonly content: 'header' | 'body'; readonly bytes: Buffer }
  | { readonly channel: 0; readonly heartbeat: true };

export function contextOf(broker: FrontEndContext['broker'], timers: Timers, turn: TurnQueue): FrontEndContext {
  return {
    broker,
    access: fakeAccess,
    timers,
    buffers: new BufferPool(),
    settings: defaultSettings,
    product: { name: 'Warren', version: '0.1.0', platform: 'test', clusterName: () => 'c', clusterId: () => 'id' },
    log: { info() {}, warning() {} },
    handshakes: new Handshakes(HANDSHAKES_MAX, () => {}),
    room: new ConnectionRoom({ descriptors: Infinity, connections: Infinity }, { giveUpOldest: () => false }, () => {}),
    endings: new Endings(turn),
    relay: { current: null },
    inputTurn: new InputTurn(turn, broker.clock),
    spool: new Spool({
      broker,
      timers,
      memory: { roomBytes: Infinity, collectEarly: () => 0 },
      disk: null,
      open: assert.fail,
      warn() {},
    }),
  };
}

export class TestClient {
  readonly timers = new FakeTimers();
  readonly turns = new FakeTurns();
  readonly socket = new FakeSocket();
  readonly broker = new FakeBroker(this.timers, this.turns.turn);
  readonly log: string[] = [];
  readonly context: FrontEndContext;
  private readWrites = 0;
  private readonly parser: FrameParser;
  private seen: Seen[] = [];

  /** @param real replaces fakes of the context */
  constructor(settings: Partial<FrontEndSettings> = {}, real: Partial<FrontEndContext> = {}) {
    this.context = {
      ...contextOf(this.broker, this.timers, this.turns.turn),
      settings: { ...defaultSettings, ...settings },
      log: { info: (text) => void this.log.push(text), warning: (text) => void this.log.push(text) },
      ...real,
    };
    const { seen } = this;
    this.parser = new FrameParser(
      {
        onMethod: (channel, classId, methodId, bytes, start, end) => {
          this.seen.push({ channel, method: decodeMethod(classId, methodId, bytes, start, end)! });
        },
        onHeader: (channel, bytes, start, end) => {
          this.seen.push({ channel, content: 'header', bytes: Buffer.from(bytes.subarray(start, end)) });
        },
        onBody: (channel, bytes, start, end) => {
          this.seen.push({ channel, content: 'body', bytes: Buffer.from(bytes.subarray(start, end)) });
        },
        onHeartbeat: () => void this.seen.push({ channel: 0, heartbeat: true }),
        onPublish: () => {
          throw new Error(`a broker does not publish, ${seen.length}`);
        },
      },
      131_072,
    );
    FirstBytes.take(this.socket, [amqp091(this.context)], this.context);
  }

  get session() {
    return this.broker.session!;
  }

  /** Runs promises and turns until the broker is idle. */
  async settle(): Promise<void> {
    for (let i = 0; i < 20; i++) {
      await Promise.resolve();
      this.turns.endAll();
    }
  }

  /** Advances the clock, and ends turns meanwhile. */
  pass(ms: number): void {
    for (let i = 0; i < ms; i++) {
      this.timers.advance(1);
      this.turns.endAll();
    }
  }

  /** Returns the frames that the broker has sent since the last call. */
  async look(): Promise<Seen[]> {
    await this.settle();
    while (this.readWrites < this.socket.writes.length) this.parser.push(this.socket.writes[this.readWrites++]!);
    const seen = this.seen;
    this.seen = [];
    return seen;
  }

  /** Like `look`, but returns short texts such as `1 basic.ack` and `1 header`. */
  async names(): Promise<string[]> {
    return (await this.look()).map(nameOf);
  }

  async methods(): Promise<Method[]> {
    return (await this.look()).flatMap((seen) => ('method' in seen ? [seen.method] : []));
  }

  /** Asserts that the broker sent only the method `name`, and returns it. */
  async one<N extends MethodName>(name: N): Promise<Extract<Method, { name: N }>> {
    const methods = await this.methods();
    const [first] = methods;
    if (methods.length !== 1 || first === undefined || !isNamed(first, name)) {
      throw new Error(`expected one ${name}, got ${methods.map((method) => method.name).join(', ') || 'nothing'}`);
    }
    return first;
  }

  send(channel: number, ...methods: Method[]): void {
    this.socket.receive(Buffer.concat(methods.map((method) => methodFrame(channel, method))));
  }

  raw(bytes: Buffer): void {
    this.socket.receive(bytes);
  }

  /** Sends the method, header and body frames in one chunk. */
  publish(channel: number, body: string, options: PublishOptions = {}): void {
    this.socket.receive(publishFrames(channel, body, options));
  }

  /** Performs the handshake, from the protocol header to open-ok. */
  async open(heartbeat = 0, clientProperties: FieldTable = allCapabilities, frameMax = 131_072): Promise<this> {
    this.raw(PROTOCOL_HEADER);
    await this.one('connection.start');
    this.send(0, startOk('guest', 'guest', clientProperties));
    await this.one('connection.tune');
    this.send(
      0,
      { name: 'connection.tune-ok', channelMax: 2047, frameMax, heartbeat },
      { name: 'connection.open', virtualHost: '/' },
    );
    await this.one('connection.open-ok');
    return this;
  }

  async openChannel(channel = 1): Promise<this> {
    this.send(channel, { name: 'channel.open' });
    await this.one('channel.open-ok');
    return this;
  }
}

export async function openClient(settings: Partial<FrontEndSettings> = {}): Promise<TestClient> {
  return (await new TestClient(settings).open()).openChannel();
}

export interface PublishOptions {
  readonly exchange?: string;
  readonly routingKey?: string;
  readonly mandatory?: boolean;
  readonly immediate?: boolean;
  readonly properties?: Partial<Properties>;
}

export function publishFrames(channel: number, body: string, options: PublishOptions = {}): Buffer {
  const { exchange = '', routingKey = 'q', mandatory = false, immediate = false } = options;
  const method = methodFrame(channel, { name: 'basic.publish', exchange, routingKey, mandatory, immediate });
  return Buffer.concat([method, headerFrame(channel, body.length, options.properties), bodyFrame(channel, body)]);
}

export function headerFrame(channel: number, bodyBytes: number, properties: Partial<Properties> = {}): Buffer {
  const raw = encodeProperties(properties);
  const frame = Buffer.alloc(raw.length + 20);
  writeHeaderFrame(frame, 0, channel, bodyBytes, raw, 0, raw.length);
  return frame;
}

export function bodyFrame(channel: number, body: string): Buffer {
  if (body === '') return Buffer.alloc(0);
  const frame = Buffer.alloc(body.length + 8);
  writeBodyFrame(frame, 0, channel, Buffer.from(body, 'latin1'), 0, body.length);
  return frame;
}

export function startOk(user: string, password: string, clientProperties: FieldTable): Method {
  const response = Buffer.from(`\0${user}\0${password}`);
  return { name: 'connection.start-ok', clientProperties, mechanism: 'PLAIN', response, locale: 'en_US' };
}

export function nameOf(seen: Seen): string {
  if ('heartbeat' in seen) return 'heartbeat';
  return `${seen.channel} ${'method' in seen ? seen.method.name : seen.content}`;
}

function isNamed<N extends MethodName>(method: Method, name: N): method is Extract<Method, { name: N }> {
  return method.name === name;
}
