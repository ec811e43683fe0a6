/**
 * The connections of one play, made with amqplib and rhea. A client can stop reading its socket, as a program with one
 * thread does during a job. They all end with the play.
 */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import amqp, { type Channel, type ChannelModel } from 'amqplib';
import rhea, { type EventContext } from 'rhea';
import type { Workers } from './installation.ts';

/** A channel waits for its socket above this backlog. With the default, 100 MB would seem sent at once. */
const OUTPUT_FRAMES_MAX = 32;

export interface Login {
  readonly port: number;
  readonly vhost: string;
  readonly username: string;
  readonly password: string;
  /** Gets the reason if the broker ends the connection, one of its channels, or a consumer. */
  onClosed(reason: string): void;
  onProgress(): void;
}

export interface Reader {
  setReading(isReading: boolean): void;
}

export interface Delivery {
  readonly queue: string;
  readonly id: string;
  readonly body: Buffer;
  /** Resolves when the connection takes further output. */
  reply(body: Buffer): Promise<void>;
  fail(how: 'requeue' | 'reject'): void;
}

export interface Subscription extends Reader {
  /** @param isAll the worker has no other unacknowledged delivery before the last of these */
  acknowledge(deliveries: readonly Delivery[], isAll: boolean): void;
}

export class Connection implements Reader {
  readonly model: ChannelModel;
  readonly socket: Socket;
  private readonly login: Login;

  constructor(model: ChannelModel, login: Login) {
    this.model = model;
    this.login = login;
    this.socket = Reflect.get(model.connection, 'stream');
    model.on('error', () => {}); // `close` follows, with the same error
    model.on('close', (error) => login.onClosed(error?.message ?? 'the connection was closed'));
  }

  watched<Kind extends Channel>(channel: Kind): Kind {
    channel.on('error', (error) => this.login.onClosed(error.message));
    channel.on('cancel', () => this.login.onClosed('a consumer was cancelled'));
    return channel;
  }

  async channel(): Promise<Channel> {
    return this.watched(await this.model.createChannel({ highWaterMark: OUTPUT_FRAMES_MAX }));
  }

  /** amqplib pulls its input with `read`, so `pause` would have no effect. */
  setReading(isReading: boolean): void {
    if (!isReading) this.socket.read = () => null;
    else if (Reflect.deleteProperty(this.socket, 'read')) this.socket.emit('readable');
  }
}

export class Clients {
  private readonly sockets: Socket[] = [];
  private isEnded = false;

  async connect(login: Login): Promise<Connection> {
    const { port, vhost, username, password } = login;
    const address = { hostname: '127.0.0.1', port, vhost, username, password, heartbeat: 0 };
    const connection = new Connection(await amqp.connect(address, { noDelay: true }), login);
    this.keep(connection.socket);
    return connection;
  }

  subscribe(login: Login, workers: Workers, queues: readonly string[], take: (delivery: Delivery) => void) {
    return workers.protocol === '1.0'
      ? this.subscribeWithRhea(login, workers, queues[0]!, take)
      : this.subscribeWithAmqplib(login, workers, queues, take);
  }

  end(): void {
    this.isEnded = true;
    for (const socket of this.sockets) this.keep(socket);
  }

  private keep(socket: Socket): void {
    if (this.isEnded) socket.destroy(new Error('the play has ended'));
    else this.sockets.push(socket);
  }

  private async subscribeWithAmqplib(
    login: Login,
    { prefetch, ackBatch }: Workers,
    queues: readonly string[],
    take: (delivery: Delivery) => void,
  ): Promise<Subscription> {
    const connection = await this.connect(login);
    const channel = await connection.channel();
    const messages = new WeakMap<Delivery, amqp.Message>();
    const onMessage = (queue: string, message: amqp.Message): void => {
      const { messageId: id, replyTo } = message.properties;
      const delivery: Delivery = {
        queue,
        id,
        body: message.content,
        async reply(body) {
          if (!channel.sendToQueue(replyTo, body, { messageId: id })) await once(channel, 'drain');
        },
        fail: (how) => channel.reject(message, how === 'requeue'),
      };
      messages.set(delivery, message);
      take(delivery);
    };
    await channel.prefetch(prefetch);
    for (const queue of queues) {
      await channel.checkQueue(queue);
      await channel.consume(queue, (message) => message && onMessage(queue, message), { noAck: ackBatch === 0 });
      login.onProgress();
    }
    return {
      setReading: (isReading) => connection.setReading(isReading),
      acknowledge(deliveries, isAll) {
        for (const delivery of isAll ? deliveries.slice(-1) : deliveries) channel.ack(messages.get(delivery)!, isAll);
      },
    };
  }

  /** The worker gives one credit for each job that it settles, so that credit works like a prefetch. */
  private async subscribeWithRhea(
    { port, vhost, username, password, onClosed }: Login,
    { prefetch, ackBatch }: Workers,
    queue: string,
    take: (delivery: Delivery) => void,
  ): Promise<Subscription> {
    const address = { host: '127.0.0.1', port, hostname: `vhost:${vhost}`, username, password };
    const container = rhea.create_container();
    const connection = container.connect({
      ...address,
      reconnect: false,
      session_buffer_size: 8192,
    });
    const socket: Socket = connection['socket'];
    this.keep(socket.setNoDelay());
    for (const event of ['connection_close', 'session_close', 'receiver_close', 'disconnected']) {
      connection.on(event, ({ error, receiver }: EventContext) =>
        onClosed(`${event}: ${JSON.stringify(error ?? receiver?.error ?? connection.error)}`),
      );
    }
    container.on('error', (error) => onClosed(String(error)));
    const receiver = connection.open_receiver({
      source: `/queues/${queue}`,
      credit_window: prefetch === 0 ? 2000 : 0,
      autoaccept: false,
      snd_settle_mode: ackBatch === 0 ? 1 : 0,
    });
    receiver.add_credit(prefetch);
    const transfers = new WeakMap<Delivery, rhea.Delivery>();
    let settling = Promise.resolve();
    let lastOutcome = 'accept';
    const settle = (delivery: Delivery, outcome: 'accept' | 'release' | 'reject'): void => {
      // If rhea settles two neighbours in one turn, it sends the outcome of the first for both.
      if (outcome !== lastOutcome) settling = settling.then(() => nextTurn());
      lastOutcome = outcome;
      settling = settling.then(() => {
        transfers.get(delivery)![outcome]();
        if (prefetch > 0) receiver.add_credit(1);
      });
    };
    receiver.on('message', ({ message, delivery: transfer }: EventContext) => {
      const delivery: Delivery = {
        queue,
        id: String(message!.message_id),
        body: message!.body.content,
        reply: () => Promise.reject(new Error('only workers of AMQP 0-9-1 reply')),
        fail: (how) => settle(delivery, how === 'requeue' ? 'release' : 'reject'),
      };
      transfers.set(delivery, transfer!);
      take(delivery);
    });
    await once(receiver, 'receiver_open');
    return {
      setReading: (isReading) => void (isReading ? socket.resume() : socket.pause()),
      acknowledge(deliveries) {
        for (const delivery of deliveries) settle(delivery, 'accept');
      },
    };
  }
}
