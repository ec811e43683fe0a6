// Numbered messages, to find out afterwards which were confirmed, which arrived, and which arrived again
// without the redelivered flag. In: what one connection publishes, gets or consumes. Out: the ledger's
// verdict and the times of the answers. Knows nothing of clusters.
import { Client } from './client.mjs';
import * as frames from './frames.mjs';

const { deliver, getOk, getEmpty, ack, nack, qosOk, selectOk } = frames.id;
const [isConfirmed, isReceived] = [1, 2];

export class Ledger {
  #states = new Uint8Array(1 << 16);
  published = 0;
  confirmed = 0;
  received = 0;
  /** Number of repeated deliveries, with the redelivered flag and without it. */
  flagged = 0;
  unflagged = 0;

  /** Returns the number of the next message. */
  next() {
    if (this.published === this.#states.length) {
      const larger = new Uint8Array(2 * this.published);
      larger.set(this.#states);
      this.#states = larger;
    }
    return this.published++;
  }

  confirm(number) {
    this.#states[number] |= isConfirmed;
    this.confirmed++;
  }

  receive(number, isRedelivered) {
    if ((this.#states[number] & isReceived) === 0) this.received++;
    else if (isRedelivered) this.flagged++;
    else this.unflagged++;
    this.#states[number] |= isReceived;
  }

  /**
   * Number of confirmed messages that were not delivered. Until the queues are empty, this includes the messages that
   * are still queued.
   */
  get lost() {
    let count = 0;
    for (let number = 0; number < this.published; number++) if (this.#states[number] === isConfirmed) count++;
    return count;
  }
}

/** One connection with confirms. Its queues may contain only numbered messages of one ledger. */
export class NumberedClient {
  #port;
  #client = null;
  #ledger;
  #padding;
  /** Unconfirmed message numbers by delivery tag, oldest first. */
  #unconfirmed = new Map();
  #lastTag = 0;
  /** Callbacks of `get`, oldest first. */
  #answers = [];
  #isRedelivered = false;
  #deliveredTag = 0;
  #acknowledgedTag = 0;
  /** Called with the number of each confirmed message. */
  onConfirmed = () => {};

  /** @param size body size in bytes */
  constructor(port, ledger, size = 100) {
    this.#port = port;
    this.#ledger = ledger;
    this.#padding = Buffer.alloc(Math.max(0, size - 4), 'x');
  }

  /** Rejects when the connection is lost. */
  get failed() {
    return this.#client.failed;
  }

  get unconfirmedCount() {
    return this.#unconfirmed.size;
  }

  async open() {
    this.#client = await Client.open({ port: this.#port });
    await this.#client.ask(frames.selectConfirms(1), selectOk);
    this.#client.onMethod = (name, payload) => this.#take(name, payload);
    this.#client.onBody = (body) => this.#receive(body.readUInt32BE(0));
    return this;
  }

  /** Publishes one message to each queue. @returns the number of the first message; the others follow it */
  publish(queues) {
    const first = this.#ledger.published;
    const messages = queues.map((queue) => {
      const number = this.#ledger.next();
      const head = Buffer.alloc(4);
      head.writeUInt32BE(number);
      this.#unconfirmed.set(++this.#lastTag, number);
      return frames.publish(1, { routingKey: queue, body: Buffer.concat([head, this.#padding]), isPersistent: true });
    });
    this.#client.write(Buffer.concat(messages));
    return first;
  }

  /** Gets a message and acknowledges it. @param answer called with false if there was none */
  get(queue, answer) {
    this.#answers.push(answer);
    this.#client.write(frames.get(1, queue, false));
  }

  /** Starts consuming. Each message must be acknowledged. */
  async consume(queue, prefetch) {
    await this.#client.ask(frames.prefetch(1, prefetch), qosOk);
    this.#client.onMethod = (name, payload) => this.#take(name, payload);
    this.#client.write(frames.consume(1, queue));
  }

  /** Acknowledges the oldest `count` unacknowledged deliveries, or fewer if fewer have arrived. */
  acknowledge(count) {
    const before = this.#acknowledgedTag;
    this.#acknowledgedTag = Math.min(this.#deliveredTag, before + count);
    if (this.#acknowledgedTag > before) this.#client.write(frames.ack(1, this.#acknowledgedTag));
  }

  close() {
    this.#client.close();
  }

  #take(name, payload) {
    if (name === ack) this.#confirm(Number(payload.readBigUInt64BE(4)), payload[12] === 1);
    else if (name === deliver)
      this.#arrive(payload, 5 + payload[4]); // after the consumer tag
    else if (name === getOk) this.#arrive(payload, 4);
    else if (name === getEmpty) this.#answers.shift()(false);
    else if (name === nack) throw new Error('the broker refused a message');
  }

  #arrive(payload, at) {
    this.#deliveredTag = Number(payload.readBigUInt64BE(at));
    this.#isRedelivered = payload[at + 8] === 1;
  }

  #confirm(tag, isMultiple) {
    if (!isMultiple) this.#confirmOne(tag);
    else
      for (const older of this.#unconfirmed.keys()) {
        if (older > tag) break;
        this.#confirmOne(older);
      }
  }

  #confirmOne(tag) {
    const number = this.#unconfirmed.get(tag);
    this.#unconfirmed.delete(tag);
    this.#ledger.confirm(number);
    this.onConfirmed(number);
  }

  #receive(number) {
    this.#ledger.receive(number, this.#isRedelivered);
    if (this.#answers.length === 0) return;
    this.acknowledge(1);
    this.#answers.shift()(true);
  }
}
