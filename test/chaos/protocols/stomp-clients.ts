/** A STOMP publisher with receipts and a consumer with acknowledgements. Their promises are those of AMQP. */
import { type Frame, RawStompClient } from '../../support/stomp/client.ts';
import { bodyOf, recordDelivery } from '../bodies.ts';
import type { Endpoint } from './endpoint.ts';
import { type Job, RoamingClient, WINDOW } from './roaming-client.ts';

const PREFETCH = 50;

export interface StompJob extends Job {
  readonly listener: 'stomp' | 'webStomp';
}

abstract class StompClient extends RoamingClient<StompJob> {
  protected readonly destination = `/amq/queue/${this.job.queue}`;

  /** Called after each login. */
  protected abstract begin(client: RawStompClient): void;
  protected abstract onFrame(client: RawStompClient, frame: Frame): void;
  /** Called regularly. */
  protected publish(_client: RawStompClient): void {}

  protected use(node: Endpoint): Promise<void> {
    return this.connected(node, this.job.listener, async (stream) => {
      const beatMs = Math.ceil(this.patienceMs / 3);
      const client = await RawStompClient.connect(stream, { 'heart-beat': `${beatMs},${beatMs}` });
      this.begin(client);
      let beatAtMs = 0;
      await this.repeat(client, () => {
        for (const frame of client.unread.splice(0)) {
          if (frame.command === 'ERROR') throw new Error(`${frame.headers['message']}: ${frame.body}`);
          this.onFrame(client, frame);
        }
        this.publish(client);
        if (performance.now() < beatAtMs) return;
        beatAtMs = performance.now() + beatMs;
        stream.write(Buffer.from('\n'));
      });
    });
  }
}

export class StompPublisher extends StompClient {
  /** The numbers of the messages without a receipt, in order. */
  private unconfirmed: number[] = [];

  protected override get isWaiting(): boolean {
    return this.unconfirmed.length > 0;
  }

  protected begin(): void {
    this.unconfirmed = [];
  }

  protected onFrame(_client: RawStompClient, { command, headers }: Frame): void {
    const [number, receipt] = [this.unconfirmed.shift(), headers['receipt-id']];
    if (number === Number(receipt)) this.job.book.onConfirm(number);
    else this.job.book.onWrongAnswer(`${this.name} got ${command} ${receipt}, expected the receipt ${number}`);
  }

  protected override publish(client: RawStompClient): void {
    const { book, queue } = this.job;
    while (this.unconfirmed.length < WINDOW && this.takeTurn()) {
      const receipt = book.onPublish(queue, `${this.name}.${this.attempts}`);
      this.unconfirmed.push(receipt);
      client.send('SEND', { destination: this.destination, persistent: true, receipt }, bodyOf(receipt));
    }
  }
}

export class StompConsumer extends StompClient {
  protected override readonly isConsumer = true;

  protected begin(client: RawStompClient): void {
    const { destination } = this;
    client.send('SUBSCRIBE', { id: 1, destination, ack: 'client-individual', 'prefetch-count': PREFETCH });
  }

  protected onFrame(client: RawStompClient, { headers, body }: Frame): void {
    const { book, queue } = this.job;
    const number = recordDelivery(book, queue, body, headers['redelivered'] === 'true');
    client.send('ACK', { id: headers['ack'] ?? '' });
    book.onAck(number);
  }
}
