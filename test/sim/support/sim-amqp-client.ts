/**
 * A client that speaks AMQP 0-9-1 with the real front-end of a simulated node, on one channel. It runs outside that node,
 * so it goes on sending while the node is paused.
 */
import { amqp091 } from '../../../node/amqp091/protocol.ts';
import { FirstBytes } from '../../../node/network/accept/first-bytes.ts';
import { FrameParser } from '../../../proto/amqp091/frame-parser.ts';
import { methodFrame } from '../../../proto/amqp091/frame-writer.ts';
import { decodeMethod } from '../../../proto/amqp091/method-codec.ts';
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import { fieldTable } from '../../../proto/amqp091/plain-table.ts';
import { decodeProperties } from '../../../proto/amqp091/properties.ts';
import { bodyFrame, contextOf, headerFrame, PROTOCOL_HEADER, startOk } from '../../amqp091/support/client.ts';
import type { Job, JobChannel } from '../../support/chains.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { SimConnection } from './sim-connection.ts';
import { SimSocket } from './sim-socket.ts';

const BODY_FRAME_BYTES = 128_000;

export class SimAmqpClient implements JobChannel {
  isOpen = true;
  readonly socket: SimSocket;
  onDelivery: (tag: number, body: string, isRedelivered: boolean, replyTo: string | null) => void = () => {};
  onSubscribed = (): void => {};
  onPurged = (): void => {};
  /** Called once, when the consumer, the channel, the connection or the node has ended. */
  onLost: (reason: string) => void = () => {};
  private readonly world: BrokerWorld;
  private held: Buffer[] | null = null;
  private readonly unconfirmed = new Map<number, (isConfirmed: boolean) => void>();
  private readonly commits: (() => void)[] = [];
  private readonly mode: 'confirm' | 'tx';
  private publishedCount = 0;
  /** The delivery whose body follows. */
  private delivery = { tag: 0, isRedelivered: false, replyTo: null as string | null, bytes: 0, body: '' };

  /** Logs in and opens the channel, without waiting for the answers. */
  constructor(
    world: BrokerWorld,
    connection: SimConnection,
    mode: 'confirm' | 'tx',
    capabilities = {},
    context = contextOf(connection.broker, connection.timers, connection.part.process.turn),
  ) {
    this.world = world;
    this.mode = mode;
    world.hasFrontEnds = true;
    connection.onLost = () => this.close('the node has ended');
    const ignore = (): void => {};
    const parser = new FrameParser(
      {
        onMethod: (_channel, ...fields) => this.isOpen && this.onMethod(decodeMethod(...fields)!),
        onHeader: (_channel, bytes, start, end) => {
          this.delivery.bytes = Number(bytes.readBigUInt64BE(start + 4));
          this.delivery.replyTo = decodeProperties(bytes, start + 12, end).replyTo;
        },
        onBody: (_channel, bytes, start, end) => this.isOpen && this.onBody(bytes.toString('latin1', start, end)),
        onHeartbeat: ignore,
        onPublish: ignore,
      },
      131_072,
    );
    const onEnd = (): void => this.close('the node has closed the socket');
    this.socket = new SimSocket(world, connection, { onData: (bytes) => parser.push(bytes), onEnd });
    FirstBytes.take(this.socket, [amqp091(context)], context);
    this.send(PROTOCOL_HEADER);
    this.send(methodFrame(0, startOk('guest', 'guest', fieldTable({ capabilities }))));
    // The rest of the login, and all that the caller sends meanwhile, waits for connection.tune.
    this.held = [
      methodFrame(0, { name: 'connection.tune-ok', channelMax: 1, frameMax: 131_072, heartbeat: 0 }),
      methodFrame(0, { name: 'connection.open', virtualHost: connection.vhost }),
    ];
    this.request({ name: 'channel.open' });
    this.request(mode === 'tx' ? { name: 'tx.select' } : { name: 'confirm.select', noWait: false });
  }

  consume(queue: string, prefetchCount: number, noAck = false): void {
    this.request({ name: 'basic.qos', prefetchSize: 0, prefetchCount, global: false });
    const flags = { noLocal: false, noAck, exclusive: false, noWait: false };
    this.request({ name: 'basic.consume', queue, consumerTag: '', arguments: [], ...flags });
  }

  settle(deliveryTag: number, how: 'ack' | 'requeue' | 'reject'): void {
    if (how === 'ack') this.request({ name: 'basic.ack', deliveryTag, multiple: false });
    else this.request({ name: 'basic.reject', deliveryTag, requeue: how === 'requeue' });
  }

  publish(
    routingKey: string,
    job: Omit<Job, 'headers'> & { headers: Record<string, string | number>; exchange?: string; replyTo?: string },
    onAnswer = (_isConfirmed: boolean): void => {},
  ): void {
    const { body, headers, priority, exchange = '', replyTo = null } = job;
    this.request({ name: 'basic.publish', exchange, routingKey, mandatory: false, immediate: false });
    this.send(headerFrame(1, body.length, { deliveryMode: 2, headers: fieldTable(headers), priority, replyTo }));
    for (let at = 0; at < body.length; at += BODY_FRAME_BYTES)
      this.send(bodyFrame(1, body.slice(at, at + BODY_FRAME_BYTES)));
    if (this.mode === 'confirm') this.unconfirmed.set(++this.publishedCount, onAnswer);
  }

  commit(onCommitted: () => void): void {
    this.commits.push(onCommitted);
    this.request({ name: 'tx.commit' });
  }

  after(delayMs: number, run: () => void): void {
    this.world.after(delayMs, () => this.isOpen && run());
  }

  /** Closes the socket. */
  close(reason: string): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.socket.close();
    this.onLost(reason);
  }

  request(method: Method): void {
    this.send(methodFrame(1, method));
  }

  private send(bytes: Buffer): void {
    if (this.held !== null) this.held.push(bytes);
    else if (this.isOpen) this.socket.send(bytes);
  }

  private onBody(piece: string): void {
    this.delivery.body += piece;
    const { tag, body, bytes, isRedelivered, replyTo } = this.delivery;
    if (body.length === bytes) this.onDelivery(tag, body, isRedelivered, replyTo);
  }

  private onMethod(method: Method): void {
    if (method.name === 'basic.deliver')
      Object.assign(this.delivery, { tag: Number(method.deliveryTag), isRedelivered: method.redelivered, body: '' });
    else if (method.name === 'basic.consume-ok') this.onSubscribed();
    else if (method.name === 'queue.purge-ok') this.onPurged();
    else if (method.name === 'tx.commit-ok') this.commits.shift()!();
    else if (method.name === 'basic.cancel') this.close('the consumer was cancelled');
    else if (method.name === 'channel.close' || method.name === 'connection.close') this.close(method.replyText);
    else if (method.name === 'connection.tune') {
      const held = this.held!;
      this.held = null;
      this.send(Buffer.concat(held));
    } else if (method.name === 'basic.ack' || method.name === 'basic.nack') {
      const last = Number(method.deliveryTag);
      for (const [tag, onAnswer] of [...this.unconfirmed]) {
        if (tag > last || (tag < last && !method.multiple)) continue;
        this.unconfirmed.delete(tag);
        onAnswer(method.name === 'basic.ack');
      }
    }
  }
}
