/**
 * An MQTT client for tests that sends only what it is told to: it never acknowledges, pings or reconnects by
 * itself. It uses mqtt-packet, so an independent codec checks every packet of the broker.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { connect } from 'node:net';
import type { Duplex } from 'node:stream';
import {
  generate,
  type IConnackPacket,
  type IConnectPacket,
  type IDisconnectPacket,
  type IPublishPacket,
  type ISubscribePacket,
  type ISubscription,
  type Packet,
  parser,
} from 'mqtt-packet';
import type { ProtocolVersion, Qos } from '../../../../proto/mqtt/packets.ts';
import { WAIT_MS_MAX } from '../../../support/wait-for.ts';

export type PacketOf<Command extends Packet['cmd']> = Extract<Packet, { cmd: Command }>;
export type ConnectFields = Partial<IConnectPacket>;
export type SubscribeOptions = Pick<ISubscription, 'nl' | 'rap' | 'rh'> & Pick<ISubscribePacket, 'properties'>;

export class RawMqttClient {
  readonly socket: Duplex;
  readonly version: ProtocolVersion;
  /** Packets that have arrived and that `next` has not returned. */
  readonly unread: Packet[] = [];
  isClosed = false;
  private answer: IConnackPacket | null = null;
  private lastPacketId = 0;
  private readonly changes = new EventEmitter().setMaxListeners(0);

  private constructor(socket: Duplex, version: ProtocolVersion) {
    this.socket = socket;
    this.version = version;
    // The parser has no error listener, so an invalid packet fails the test.
    const packets = parser({ protocolVersion: version }).on('packet', (packet) => this.unread.push(packet));
    socket.on('data', (chunk: Buffer) => {
      packets.parse(chunk);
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
  static async open(target: number | Duplex, version: ProtocolVersion = 4): Promise<RawMqttClient> {
    if (typeof target !== 'number') return new RawMqttClient(target, version);
    const socket = connect({ host: '127.0.0.1', port: target, noDelay: true });
    await once(socket, 'connect');
    return new RawMqttClient(socket, version);
  }

  /** Opens a connection and expects a successful login. */
  static async connect(target: number | Duplex, fields: ConnectFields = {}): Promise<RawMqttClient> {
    const client = await RawMqttClient.open(target, fields.protocolVersion);
    const connack = await client.login(fields);
    assert.equal(connack.reasonCode ?? connack.returnCode, 0, `CONNECT was refused: ${JSON.stringify(connack)}`);
    return client;
  }

  get connack(): IConnackPacket {
    return this.answer ?? assert.fail('the client has not logged in');
  }

  /** Sends CONNECT: by default anonymous, with a clean session, a random identifier and no keep-alive. */
  async login(fields: ConnectFields = {}): Promise<IConnackPacket> {
    const protocolId = this.version === 3 ? 'MQIsdp' : 'MQTT';
    this.send({ cmd: 'connect', protocolId, protocolVersion: this.version, clientId: randomUUID(), ...fields });
    this.answer = await this.next('connack');
    return this.answer;
  }

  send(packet: Packet | Buffer): void {
    this.socket.write(Buffer.isBuffer(packet) ? packet : generate(packet, { protocolVersion: this.version }));
  }

  /** Takes the oldest packet of a type, and leaves the others in `unread`. Fails if the connection closes first. */
  async next<Command extends Packet['cmd']>(command: Command, packetId?: number): Promise<PacketOf<Command>> {
    const isWanted = (packet: Packet): packet is PacketOf<Command> =>
      packet.cmd === command && (packetId === undefined || packet.messageId === packetId);
    for (;;) {
      const packet = this.unread.find(isWanted);
      if (packet !== undefined) {
        this.unread.splice(this.unread.indexOf(packet), 1);
        return packet;
      }
      if (this.isClosed) this.fail(`the connection closed before ${command}`);
      await this.change(command);
    }
  }

  /** Returns the granted QoS, or the error code. */
  async subscribe(
    topic: string,
    qos: Qos = 0,
    { properties = {}, ...options }: SubscribeOptions = {},
  ): Promise<number> {
    const messageId = this.nextPacketId();
    this.send({ cmd: 'subscribe', messageId, properties, subscriptions: [{ topic, qos, ...options }] });
    return Number((await this.next('suback', messageId)).granted[0]);
  }

  /** Returns the reason code, which is 0 before MQTT 5. */
  async unsubscribe(filter: string): Promise<number> {
    const messageId = this.nextPacketId();
    this.send({ cmd: 'unsubscribe', messageId, unsubscriptions: [filter] });
    return (await this.next('unsuback', messageId)).granted?.[0] ?? 0;
  }

  /** Publishes with the complete handshake. Returns the reason code of PUBACK or PUBREC, or 0. */
  async publish(topic: string, payload: string | Buffer, fields: Partial<IPublishPacket> = {}): Promise<number> {
    const { qos = 0, messageId = this.nextPacketId() } = fields;
    this.send({ cmd: 'publish', topic, payload, dup: false, retain: false, ...fields, qos, messageId });
    if (qos === 0) return 0;
    const { reasonCode = 0 } = await this.next(qos === 1 ? 'puback' : 'pubrec', messageId);
    if (qos === 2 && reasonCode < 0x80) {
      this.send({ cmd: 'pubrel', messageId });
      await this.next('pubcomp', messageId);
    }
    return reasonCode;
  }

  /** Takes the next PUBLISH and completes its handshake. */
  async receive(): Promise<IPublishPacket> {
    const packet = await this.next('publish');
    const { qos, messageId = 0 } = packet;
    if (qos > 0) this.send({ cmd: qos === 1 ? 'puback' : 'pubrec', messageId });
    if (qos === 2) {
      await this.next('pubrel', messageId);
      this.send({ cmd: 'pubcomp', messageId });
    }
    return packet;
  }

  async ping(): Promise<void> {
    this.send({ cmd: 'pingreq' });
    await this.next('pingresp');
  }

  /** Sends DISCONNECT and waits until the broker has closed the connection. */
  async disconnect(fields: Partial<IDisconnectPacket> = {}): Promise<void> {
    this.send({ cmd: 'disconnect', ...fields });
    await this.closed();
  }

  async closed(): Promise<void> {
    while (!this.isClosed) await this.change('the end of the connection');
  }

  /** Closes the connection without DISCONNECT. */
  destroy(): void {
    this.socket.destroy();
  }

  private nextPacketId(): number {
    this.lastPacketId = (this.lastPacketId % 65_535) + 1;
    return this.lastPacketId;
  }

  private async change(awaited: string): Promise<void> {
    const signal = AbortSignal.timeout(WAIT_MS_MAX);
    await once(this.changes, 'change', { signal }).catch(() => this.fail(`timed out waiting for ${awaited}`));
  }

  private fail(problem: string): never {
    assert.fail(`${problem}; last unread packets: ${JSON.stringify(this.unread.slice(-3)).slice(0, 1000)}`);
  }
}
