/**
 * One interface for connections of the four client protocols. All of them publish with confirms to `amq.topic`, the only
 * exchange that MQTT reaches, and consume with acknowledgements. Addresses have the forms that RabbitMQ 3.13 knows.
 *
 * Messages say that they are transient, which is RabbitMQ's default. Otherwise one that survives a restart would count as late.
 */
import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import { type ChannelModel, type ConfirmChannel, connect } from 'amqplib';
import { MqttClient } from 'mqtt';
import rhea, { type Delivery, type EventContext, type Session } from 'rhea';
import { connectAmqp10 } from '../../chaos/protocols/amqp10-clients.ts';
import { RawStompClient } from '../../support/stomp/client.ts';
import type { Protocol } from './cases.ts';

export const EXCHANGE = 'amq.topic';
const PREFETCH = 20;
const HEARTBEAT_SECONDS = 60;

/** Calls `answered` after a confirm or a nack. Without credit, it drops the message and calls `answered` at once. */
export type Send = (body: Buffer, answered: () => void) => void;

export interface Connection {
  /** @param channel `other` opens a channel or a session, if the protocol has them */
  sender(routingKey: string, channel: 'main' | 'other'): Promise<Send>;
  /** MQTT subscribes to the topic with the name of the queue. */
  consume(queue: string, onBody: (body: Buffer) => void): Promise<void>;
  /** For what only AMQP 0-9-1 can do. */
  readonly amqplib?: { readonly model: ChannelModel; readonly main: ConfirmChannel };
}

export interface Dial {
  readonly host: string;
  /** Only AMQP 0-9-1 can use another one than `/`. */
  readonly vhost: string;
  /** Destroys the socket. */
  readonly signal: AbortSignal;
  closed(): void;
  /** The broker has ended a consumer, a link, a session or a channel. */
  broken(incident: 'cancelled' | 'channelClosed'): void;
  log(text: unknown): void;
}

export const dialers: Readonly<Record<Protocol, (dial: Dial) => Promise<Connection>>> = {
  amqp091,
  amqp10,
  mqtt,
  stomp,
};

async function amqp091({ host, vhost, signal, closed, broken, log }: Dial): Promise<Connection> {
  const socketOptions = { noDelay: true, signal };
  const model = await connect(
    `amqp://${host}/${encodeURIComponent(vhost)}?heartbeat=${HEARTBEAT_SECONDS}`,
    socketOptions,
  );
  model.on('error', log).on('close', closed);
  const open = async (): Promise<ConfirmChannel> =>
    (await model.createConfirmChannel()).on('error', log).on('error', () => broken('channelClosed'));
  const main = await open();
  await main.prefetch(PREFETCH);
  return {
    amqplib: { model, main },
    async sender(routingKey, which) {
      const channel = which === 'main' ? main : await open();
      return (body, answered) =>
        unlessClosed(() => channel.publish(EXCHANGE, routingKey, body, { persistent: false }, answered));
    },
    async consume(queue, onBody) {
      await main.consume(queue, (message) => {
        if (message === null) return broken('cancelled');
        onBody(message.content);
        unlessClosed(() => main.ack(message));
      });
    },
  };
}

export function unlessClosed(use: () => void): void {
  try {
    use();
  } catch {
    // A fault: amqplib throws if the channel has ended, which its events report too.
  }
}

async function amqp10(dial: Dial): Promise<Connection> {
  const connection = connectAmqp10(await socketOf(dial, 5672), 1000 * HEARTBEAT_SECONDS);
  for (const part of ['sender', 'receiver', 'session'] as const) {
    connection.on(`${part}_close`, (context: EventContext) => {
      dial.log(`${part} closed: ${JSON.stringify(context[part]?.error)}`);
      dial.broken('channelClosed');
    });
  }
  await once(connection, 'connection_open');
  const open = (): Session => {
    const session = connection.create_session();
    session.open();
    return session;
  };
  const main = open();
  return {
    async sender(routingKey, which) {
      const target = `/exchange/${EXCHANGE}/${routingKey}`;
      const sender = (which === 'main' ? main : open()).open_sender({ target, snd_settle_mode: 0 });
      const waiting = new WeakMap<Delivery, () => void>();
      sender.on('settled', ({ delivery }: EventContext) => waiting.get(delivery!)?.());
      await once(sender, 'sendable');
      return (body, answered) => {
        // In rhea, a message without credit would hold up all links of its session.
        if (sender.sendable())
          waiting.set(sender.send({ durable: false, body: rhea.message.data_section(body) }), answered);
        else answered();
      };
    },
    async consume(queue, onBody) {
      const receiver = main.open_receiver({ source: `/amq/queue/${queue}`, credit_window: PREFETCH });
      receiver.on('message', ({ message }: EventContext) => onBody(message!.body.content));
      await once(receiver, 'receiver_open');
    },
  };
}

async function mqtt(dial: Dial): Promise<Connection> {
  const socket = await socketOf(dial, 1883);
  const options = { username: 'guest', password: 'guest', reconnectPeriod: 0, keepalive: HEARTBEAT_SECONDS };
  const client = new MqttClient(() => socket, options).on('error', dial.log);
  await new Promise((resolve) => client.once('connect', resolve));
  const topicOf = (routingKey: string): string => routingKey.replaceAll('.', '/');
  return {
    sender: async (routingKey) => (body, answered) => client.publish(topicOf(routingKey), body, { qos: 1 }, answered),
    async consume(queue, onBody) {
      await client.on('message', (_topic, body) => onBody(body)).subscribeAsync(topicOf(queue), { qos: 1 });
    },
  };
}

async function stomp(dial: Dial): Promise<Connection> {
  const socket = await socketOf(dial, 61613);
  const client = await RawStompClient.connect(socket, { login: 'guest', passcode: 'guest' });
  const waiting: (() => void)[] = [];
  const receiptFor = (answered: () => void): number => waiting.push(answered) - 1;
  let deliver = (_body: Buffer): void => {};
  socket.on('data', () => {
    for (const { command, headers, body } of client.unread.splice(0)) {
      if (command === 'RECEIPT') waiting[Number(headers['receipt-id'])]!();
      else if (command === 'MESSAGE') {
        deliver(body);
        client.send('ACK', { id: headers['ack']! });
      } else socket.destroy(new Error(`${command} ${headers['message']}: ${body}`));
    }
  });
  return {
    sender: async (routingKey) => (body, answered) => {
      const headers = { destination: `/topic/${routingKey}`, 'content-length': body.length, persistent: false };
      client.send('SEND', { ...headers, receipt: receiptFor(answered) }, body);
    },
    consume(queue, onBody) {
      deliver = onBody;
      const headers = {
        id: 1,
        destination: `/amq/queue/${queue}`,
        ack: 'client-individual',
        'prefetch-count': PREFETCH,
      };
      return new Promise((resolve) => client.send('SUBSCRIBE', { ...headers, receipt: receiptFor(resolve) }));
    },
  };
}

async function socketOf({ host, signal, closed, log }: Dial, port: number): Promise<Socket> {
  const socket = createConnection({ host, port, signal, noDelay: true }).on('error', log).on('close', closed);
  await once(socket, 'connect');
  return socket;
}
