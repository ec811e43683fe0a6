// Helpers for amqplib: connections whose errors end the run unless they were cut on purpose, channels that
// count confirms, and publishers with a fixed rate.
//
// A publisher numbers its messages, and records each one in the tracks of the queues that get it before it is
// sent.
import amqp from 'amqplib';
import { bodyOf } from './track.mjs';

const heartbeatSeconds = 60;
const openAttemptsMax = 5;
const unconfirmedMax = 2000;
const waitingMax = 30_000;
/** The longest delay after which a publisher still catches up with its rate. */
const catchUpMsMax = 500;

/** The shared state of all loads: addresses, findings, counters, and functions to call at the end. */
export class World {
  isPublishing = true;
  published = 0;
  publishedBytes = 0;
  delivered = 0;
  confirmed = 0;
  /** Mandatory messages without a queue, and those that were returned. Both numbers must be equal at the end. */
  unroutable = 0;
  returned = 0;
  /** Number of turns in which a publisher had to wait because too many messages were in flight. */
  held = 0;
  connections = 0;
  /** Number of connections that had to be opened again. */
  retried = 0;
  tracks = [];
  pacers = [];
  /** Called when publishing ends. */
  stops = [];
  /** Awaited afterwards, until everything in flight has arrived. */
  settles = [];
  /** Called when all messages were consumed. */
  ends = [];

  #open = new Set();

  /** @param broker has `nodes` with their `uri` */
  constructor(broker, findings, rate) {
    this.broker = broker;
    this.findings = findings;
    this.rate = rate;
    this.failed = new Promise((_resolve, reject) => {
      this.fail = reject;
    });
  }

  /** Connects to the node with this index, by default to each one in turn. */
  async connect(index = this.connections) {
    const { name, uri } = this.broker.nodes[index % this.broker.nodes.length];
    this.connections++;
    const connection = await this.#dial(uri);
    connection.on('blocked', (reason) => this.fail(new Error(`${name} has blocked its publishers: ${reason}`)));
    this.#open.add(connection);
    connection.on('close', () => this.#open.delete(connection));
    connection.on('error', (error) => this.fail(new Error(`a connection ended: ${error.message}`, { cause: error })));
    return connection;
  }

  /**
   * Connects, with retries. On a busy machine the broker may time out while a client connects, which is not
   * an error of the broker.
   */
  async #dial(uri) {
    for (let attempt = 1; ; attempt++) {
      try {
        return await amqp.connect(`${uri}?heartbeat=${heartbeatSeconds}`, { noDelay: true });
      } catch (error) {
        const text = `connection ${this.connections} could not be opened: ${error.message}`;
        if (attempt === openAttemptsMax) throw new Error(text, { cause: error });
        this.retried++;
      }
    }
  }

  /** Stops all timers. */
  end() {
    this.isPublishing = false;
    for (const end of this.ends.splice(0)) end();
  }

  async close() {
    await Promise.all([...this.#open].map((connection) => connection.close()));
  }

  track(track) {
    this.tracks.push(track);
    return track;
  }

  get openCount() {
    let count = 0;
    for (const track of this.tracks) count += track.openCount;
    return count;
  }

  /** Calls `publish` at this rate, as precisely as the common timer allows. */
  pace(perSecond, publish, isHeld = () => false) {
    this.pacers.push({ perSecond: perSecond * this.rate, publish, isHeld, due: 0 });
  }

  /** Publishes all messages that are due. */
  tick(elapsedMs) {
    const ms = Math.min(elapsedMs, catchUpMsMax);
    for (const pacer of this.pacers) {
      pacer.due += (pacer.perSecond * ms) / 1000;
      while (pacer.due >= 1) {
        if (!this.isPublishing || pacer.isHeld()) {
          pacer.due = 0;
          if (this.isPublishing) this.held++;
          break;
        }
        pacer.due -= 1;
        pacer.publish();
      }
    }
  }
}

/** A channel that publishes numbered messages. */
export class Publisher {
  number = 0;
  unconfirmed = 0;

  constructor(world, channel, hasConfirms) {
    this.world = world;
    this.channel = channel;
    this.hasConfirms = hasConfirms;
    channel.on('return', () => world.returned++);
  }

  static async open(world, { confirms = true, connection = null } = {}) {
    const owner = connection ?? (await world.connect());
    const channel = confirms ? await owner.createConfirmChannel() : await owner.createChannel();
    return new Publisher(world, channel, confirms);
  }

  /** Returns whether the publisher has to wait for confirms or for consumers. */
  isHeld(tracks) {
    return this.unconfirmed >= unconfirmedMax || tracks.some((track) => track.openCount >= waitingMax);
  }

  /** @param tracks the tracks of the queues that get the message; none if it is returned or discarded */
  publish(exchange, routingKey, bodyBytes, tracks, options = {}) {
    const number = ++this.number;
    for (const track of tracks) track.publish(number, bodyBytes);
    this.world.published++;
    this.world.publishedBytes += bodyBytes;
    const properties = { ...options, messageId: `${number} ${tracks[0]?.name ?? ''}` };
    if (!this.hasConfirms) {
      this.channel.publish(exchange, routingKey, bodyOf(number, bodyBytes), properties);
      return;
    }
    this.unconfirmed++;
    this.channel.publish(exchange, routingKey, bodyOf(number, bodyBytes), properties, this.#onConfirm);
  }

  #onConfirm = (error) => {
    this.unconfirmed--;
    if (error === null) this.world.confirmed++;
    else if (this.world.isPublishing) this.world.findings.note('refused', `a message was nacked: ${error.message}`);
  };
}

/**
 * Consumes a track's queue. `judge(number, message, isRepeated)` decides about each delivery: `ack` (also without
 * acknowledgements), `requeue`, `reject`, or `later` if it settles the delivery itself.
 */
export async function consume(world, channel, queue, track, { noAck = false, judge = () => 'ack', ...options } = {}) {
  const onMessage = (message) => {
    if (message === null) {
      world.fail(new Error(`the broker cancelled the consumer of ${queue}`));
      return;
    }
    world.delivered++;
    const number = track.deliver(message);
    const verdict = judge(number, message, !track.isOpen(number));
    if (verdict === 'later') return;
    if (verdict === 'requeue') channel.nack(message, false, true);
    else {
      track.settle(number);
      if (verdict === 'reject') channel.reject(message, false);
      else if (!noAck) channel.ack(message);
    }
  };
  const { consumerTag } = await channel.consume(queue, onMessage, { noAck, ...options });
  return consumerTag;
}

/** Returns a size that varies between messages but is the same in each run. */
export function spread(number, least, most) {
  return least + ((number * 7919) % (most - least + 1));
}
