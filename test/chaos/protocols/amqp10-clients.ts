/**
 * An AMQP 1.0 publisher and consumer, on the library rhea. Their promises are those of AMQP 0-9-1. In addition, the
 * consumer never gets more than its credit, and each drain is answered.
 */
import type { Duplex } from 'node:stream';
import rhea, { type Connection, type ConnectionOptions, type Delivery, type EventContext } from 'rhea';
import { bodyOf, recordDelivery } from '../bodies.ts';
import type { Endpoint } from './endpoint.ts';
import { type Job, RoamingClient, WINDOW } from './roaming-client.ts';

/** The credit that the consumer gives in turn. Small amounts make sure that messages often wait for credit. */
const CREDITS = [1, 50, 3, 50, 10];
const DRAIN_ONE_IN = 3;
/** The consumer stays without credit for as long as the publisher needs for this many messages. */
const PAUSE_MESSAGES = 3;

export interface Amqp10Job extends Job {
  readonly listener: 'amqp' | 'webAmqp';
}

/** Logs in on a stream. An error of the connection, a session or a link destroys the stream with that error. */
export function connectAmqp10(stream: Duplex, idleMs: number): Connection {
  const connect = (_port: unknown, _host: unknown, _options: unknown, onConnect: () => void): Duplex => {
    process.nextTick(onConnect);
    return stream;
  };
  const options: ConnectionOptions = {
    port: 0,
    username: 'guest',
    password: 'guest',
    reconnect: false,
    idle_time_out: idleMs,
    connection_details: () => ({ host: '', port: 0, connect }),
  };
  const container = rhea.create_container();
  for (const event of ['error', 'protocol_error']) container.on(event, (error: Error) => stream.destroy(error));
  container.on('disconnected', () => stream.destroy());
  const connection = container.connect(options);
  stream.on('close', () => connection['eof']()); // stops rhea's timers
  return connection;
}

abstract class Amqp10Client extends RoamingClient<Amqp10Job> {
  protected readonly address = `/queues/${this.job.queue}`;

  /** Attaches the link. Returns a function that is called regularly. */
  protected abstract attach(connection: Connection): () => void;

  protected use(node: Endpoint): Promise<void> {
    return this.connected(node, this.job.listener, (stream) => {
      const step = this.attach(connectAmqp10(stream, Math.ceil(this.patienceMs / 2)));
      const state = { isClosed: false };
      stream.on('close', () => (state.isClosed = true));
      return this.repeat(state, () => {
        if (stream.errored !== null) throw stream.errored;
        step();
      });
    });
  }
}

export class Amqp10Publisher extends Amqp10Client {
  /** The numbers of the messages without an outcome. */
  private unconfirmed = new Map<Delivery, number>();

  protected override get isWaiting(): boolean {
    return this.unconfirmed.size > 0;
  }

  protected attach(connection: Connection): () => void {
    const { book, queue } = this.job;
    const unconfirmed = new Map<Delivery, number>();
    this.unconfirmed = unconfirmed;
    const sender = connection.open_sender(this.address);
    for (const outcome of ['accepted', 'rejected', 'released']) {
      sender.on(outcome, ({ delivery }: EventContext) => {
        const number = unconfirmed.get(delivery!)!;
        unconfirmed.delete(delivery!);
        if (outcome === 'accepted') book.onConfirm(number);
        else if (outcome === 'rejected') book.count('rejected');
        else book.onWrongAnswer(`${this.name}: message ${number} was released, although its queue exists`);
      });
    }
    return () => {
      while (sender.sendable() && unconfirmed.size < WINDOW && this.takeTurn()) {
        const number = book.onPublish(queue, `${this.name}.${this.attempts}`);
        unconfirmed.set(sender.send({ durable: true, body: rhea.message.data_section(bodyOf(number)) }), number);
      }
    };
  }
}

/** Gives new credit only some time after the last one is used up, so that it cannot cover a surplus delivery. */
export class Amqp10Consumer extends Amqp10Client {
  protected override readonly isConsumer = true;

  protected attach(connection: Connection): () => void {
    const { book, queue } = this.job;
    const receiver = connection.open_receiver({ source: this.address, credit_window: 0, autoaccept: false });
    let credit = 0;
    let grants = 0;
    let grantAtMs = 0;
    receiver.on('message', ({ message, delivery }: EventContext) => {
      const number = recordDelivery(book, queue, message!.body.content, message!.first_acquirer !== true);
      if (credit > 0) credit--;
      else book.onWrongAnswer(`${this.name} got message ${number} without credit`);
      grantAtMs = performance.now() + (PAUSE_MESSAGES * 1000) / this.job.perSecond;
      delivery!.accept();
      book.onAck(number);
    });
    receiver.on('receiver_drained', () => {
      book.count('drained');
      receiver.drain = false;
      credit = 0;
    });
    // After a drain without an answer, the queue delivers nothing more, which the run reports.
    return () => {
      if (credit > 0 || receiver.drain || !receiver.is_open() || performance.now() < grantAtMs) return;
      credit = CREDITS[grants++ % CREDITS.length]!;
      receiver.drain = grants % DRAIN_ONE_IN === 0;
      receiver.add_credit(credit);
    };
  }
}
