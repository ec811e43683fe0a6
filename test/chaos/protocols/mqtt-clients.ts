/**
 * MQTT publishers and subscribers with QoS 1 and 2. With QoS 1, the promises are those of AMQP, and the flag DUP marks a
 * redelivery. With QoS 2, both clients resume their sessions on the next node, and the application must get each message
 * once and in order.
 *
 * Source: MQTT 5, sections 4.3 and 4.4.
 */
import type { IPublishPacket, Packet } from 'mqtt-packet';
import { RawMqttClient } from '../../plugins/mqtt/support/client.ts';
import { bodyOf, recordDelivery } from '../bodies.ts';
import type { Endpoint } from './endpoint.ts';
import { type Job, RoamingClient, WINDOW } from './roaming-client.ts';

const PING_MS = 1000;
const SESSION_SECONDS = 12 * 3600;
const FIRST_FAILURE_CODE = 0x80;

export interface MqttJob extends Job {
  readonly listener: 'mqtt' | 'webMqtt';
  readonly version: 4 | 5;
  readonly qos: 1 | 2;
  /** With QoS 2, the average time after which a client drops a working connection. Infinity: never. */
  readonly stayMs: number;
}

abstract class MqttClient extends RoamingClient<MqttJob> {
  private hasSession = false;

  protected abstract readonly isPersistent: boolean;
  /** Called after each login. */
  protected abstract resume(client: RawMqttClient): void | Promise<void>;
  protected abstract onPacket(client: RawMqttClient, packet: Packet): void;
  /** Called regularly. */
  protected publish(_client: RawMqttClient): void {}

  protected use(node: Endpoint): Promise<void> {
    return this.connected(node, this.job.listener, async (stream) => {
      const client = await RawMqttClient.connect(stream, {
        protocolVersion: this.job.version,
        clientId: this.name.replaceAll(' ', '-'),
        clean: !this.isPersistent,
        keepalive: Math.ceil(this.patienceMs / 1000),
        properties: { sessionExpiryInterval: this.isPersistent ? SESSION_SECONDS : 0 },
      });
      if (this.hasSession && !client.connack.sessionPresent) {
        this.job.book.onWrongAnswer(`${node.host} has no session for ${this.name}`);
      }
      this.hasSession = this.isPersistent;
      await this.resume(client);
      let pingAtMs = 0;
      const leaveAtMs = this.job.qos === 2 ? performance.now() + this.job.stayMs * (0.5 + Math.random()) : Infinity;
      await this.repeat(client, () => {
        if (performance.now() > leaveAtMs) throw new Error('it has moved by itself');
        for (const packet of client.unread.splice(0)) {
          if (packet.cmd === 'disconnect') throw new Error(`DISCONNECT ${JSON.stringify(packet.properties)}`);
          this.onPacket(client, packet);
        }
        this.publish(client);
        if (performance.now() < pingAtMs) return;
        pingAtMs = performance.now() + PING_MS;
        client.send({ cmd: 'pingreq' });
      });
    });
  }
}

/** With QoS 1, it has a clean session and gives up its unanswered messages. With QoS 2, it repeats them. */
export class MqttPublisher extends MqttClient {
  protected readonly isPersistent = this.job.qos === 2;
  /** By packet id, in the order of publishing. Few ids are used, so that each one is soon used again. */
  private readonly inFlight = new Map<number, { readonly number: number; isReleased: boolean }>();

  protected override get isWaiting(): boolean {
    return this.inFlight.size > 0;
  }

  protected resume(client: RawMqttClient): void {
    if (!this.isPersistent) this.inFlight.clear();
    for (const [messageId, { number, isReleased }] of this.inFlight) {
      client.send(isReleased ? { cmd: 'pubrel', messageId } : this.packetOf(messageId, number, true));
    }
  }

  protected onPacket(client: RawMqttClient, packet: Packet): void {
    if (packet.cmd !== 'puback' && packet.cmd !== 'pubrec' && packet.cmd !== 'pubcomp') return;
    const { book } = this.job;
    const { cmd, messageId = 0, reasonCode = 0 } = packet;
    const sent = this.inFlight.get(messageId);
    if (sent === undefined || sent.isReleased !== (cmd === 'pubcomp')) {
      book.onWrongAnswer(`${this.name} got an unexpected ${cmd} for packet ${messageId}`);
      return;
    }
    const isAccepted = reasonCode < FIRST_FAILURE_CODE;
    if (cmd !== 'pubcomp' && isAccepted) book.onConfirm(sent.number);
    else if (cmd !== 'pubcomp') book.count('refused or unknown');
    if (cmd === 'pubrec' && isAccepted) {
      sent.isReleased = true;
      client.send({ cmd: 'pubrel', messageId });
    } else this.inFlight.delete(messageId);
  }

  protected override publish(client: RawMqttClient): void {
    const { book, queue } = this.job;
    // Without a session, the order is guaranteed only within one connection.
    const publisher = `${this.name}.${this.isPersistent ? 1 : this.attempts}`;
    for (let messageId = 1; messageId <= WINDOW; messageId++) {
      if (this.inFlight.has(messageId)) continue;
      if (!this.takeTurn()) return;
      const number = book.onPublish(queue, publisher);
      this.inFlight.set(messageId, { number, isReleased: false });
      client.send(this.packetOf(messageId, number, false));
    }
  }

  private packetOf(messageId: number, number: number, dup: boolean): IPublishPacket {
    const { queue: topic, qos } = this.job;
    return { cmd: 'publish', topic, payload: bodyOf(number), qos, dup, retain: false, messageId };
  }
}

/** Has a persistent session, and subscribes only once. */
export class MqttSubscriber extends MqttClient {
  isSubscribed = false;
  protected override readonly isConsumer = true;
  protected readonly isPersistent = true;
  /** Packet ids of QoS 2 messages that the application has got, until their PUBREL. */
  private readonly unreleased = new Set<number>();

  protected async resume(client: RawMqttClient): Promise<void> {
    if (this.isSubscribed) return;
    const { queue, qos } = this.job;
    const granted = await client.subscribe(queue, qos);
    if (granted !== qos) throw new Error(`SUBACK ${granted}`);
    this.isSubscribed = true;
  }

  protected onPacket(client: RawMqttClient, packet: Packet): void {
    const { book, queue, qos } = this.job;
    const { messageId = 0 } = packet;
    if (packet.cmd === 'pubrel') {
      this.unreleased.delete(messageId);
      client.send({ cmd: 'pubcomp', messageId });
    }
    if (packet.cmd !== 'publish') return;
    if (packet.qos !== qos) book.onWrongAnswer(`${this.name} got a message with QoS ${packet.qos}`);
    const body = Buffer.from(packet.payload);
    if (qos === 1) book.onAck(recordDelivery(book, queue, body, packet.dup));
    else if (!this.unreleased.has(messageId)) {
      this.unreleased.add(messageId);
      recordDelivery(book, queue, body, false);
    }
    client.send({ cmd: qos === 1 ? 'puback' : 'pubrec', messageId });
  }
}
