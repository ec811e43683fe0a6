/**
 * Clients that stay on their node and never reconnect. They have the objects that end with a connection, a consumer, a
 * node or a deadline: exclusive, auto-delete and transient queues, reply queues, delay queues, MQTT sessions and wills.
 *
 * They report each closed connection, cancelled consumer, refused request, lost message and published will.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type ChannelModel, type ConfirmChannel, connect, type Options } from 'amqplib';
import { RawMqttClient } from '../plugins/mqtt/support/client.ts';
import { persistent, receiveTexts, willOf } from '../plugins/mqtt/support/sessions.ts';
import { bodyOf, recordDelivery } from './bodies.ts';
import { Book } from './book.ts';
import { inTime, patiently } from './patiently.ts';
import { dial } from './protocols/endpoint.ts';
import { READY_MS, type World } from './world.ts';

const QUORUM = { 'x-queue-type': 'quorum' };
/** The queues that last as long as their consumer. Another node has the consumer, unless the queue is exclusive. */
const KEPT: Readonly<Record<string, Options.AssertQueue>> = {
  exclusive: { durable: false, exclusive: true },
  transient: { durable: false },
  'auto-delete': { durable: false, autoDelete: true },
  'all.auto-delete': { autoDelete: true },
  expiring: { expires: 3000, arguments: QUORUM },
};
/** This kept queue also gets the delayed jobs. */
const JOBS = 'all.auto-delete';
const DELAYING: readonly Options.AssertQueue[] = [{}, { durable: false }, { arguments: QUORUM }];
const DELAY_MS = 1000;
/** By how much `x-expires` of a delay queue exceeds its TTL. */
const SLACK_MS = 500;
const JOBS_PER_QUEUE = 5;
const PAUSE_MS = 200;
/** Time in which the last answers and messages must arrive. */
const END_MS = 30_000;

interface Resident {
  readonly node: string;
  readonly model: ChannelModel;
  readonly channel: ConfirmChannel;
}

let groupCount = 0;

export class Residents {
  private readonly world: World;
  /** Keeps the names apart from those of earlier groups. */
  private readonly group = ++groupCount;
  private readonly book = new Book();
  private readonly problems = new Set<string>();
  private readonly residents: Resident[] = [];
  private readonly devices: RawMqttClient[] = [];
  private readonly loops: Promise<void>[] = [];
  /** Each one resolves with the answer to a delayed job. */
  private readonly jobs: Promise<void>[] = [];
  private queueCount = 0;
  private state: 'working' | 'ending' | 'closed' = 'working';

  constructor(world: World) {
    this.world = world;
    this.book.beginFault();
  }

  /** @param keepAliveSeconds of the MQTT devices, which ping five times a second. 0: none */
  async start(keepAliveSeconds: number): Promise<void> {
    const { residents, world } = this;
    for (const { name, url } of world.nodes) residents.push(await patiently(READY_MS, () => this.connect(name, url)));
    await Promise.all(residents.map((resident, i) => this.declareKept(resident, residents.at(i - 1)!)));
    await Promise.all(world.nodes.map((_, i) => this.connectDevice(i, keepAliveSeconds)));
    for (const resident of residents) {
      this.repeat(resident.node, () => this.publishToKept(resident));
      this.repeat(resident.node, () => this.useReplyQueue(resident));
      this.repeat(resident.node, () => this.delayJobs(resident));
    }
  }

  /** @throws Error with everything that the clients have lost */
  async check(): Promise<void> {
    const { book, problems } = this;
    const untilMs = performance.now() + END_MS;
    this.state = 'ending';
    const answered = Promise.all(this.loops).then(() => Promise.all([...this.jobs, this.checkDevices()]));
    await inTime(END_MS, 'clients lack answers', answered).catch((error: Error) => problems.add(error.message));
    while (book.waiting > 0 && problems.size === 0 && performance.now() < untilMs) await delay(PAUSE_MS);
    if (problems.size === 0) book.checkEnd();
    const all = [...problems, ...book.told];
    if (all.length > 0) throw new Error(all.join('; '));
  }

  /** Leaves no queue or session behind, unless the cluster is broken. */
  async close(): Promise<void> {
    this.state = 'closed';
    const leave = async ({ node, model, channel }: Resident): Promise<void> => {
      await channel.deleteQueue(this.nameOf('transient', node)).finally(() => model.close());
    };
    const left = Promise.allSettled([
      ...this.residents.map(leave),
      ...this.devices.map((device) => device.disconnect({ properties: { sessionExpiryInterval: 0 } })),
    ]);
    await Promise.race([left, delay(END_MS, null, { ref: false })]);
  }

  private async connect(node: string, url: string): Promise<Resident> {
    const model = await connect(url);
    model.on('error', () => {}); // 'close' follows
    const channel = await model.createConfirmChannel();
    model.on('close', (error?: Error) => this.report(node, `was closed: ${error?.message}`));
    channel.on('error', (error: Error) => this.report(node, `lost its channel: ${error.message}`));
    return { node, model, channel };
  }

  private async declareKept(resident: Resident, neighbour: Resident): Promise<void> {
    for (const [kind, options] of Object.entries(KEPT)) {
      const { queue } = await resident.channel.assertQueue(this.nameOf(kind, resident.node), options);
      const { node, channel } = options.exclusive === true ? resident : neighbour;
      await channel.consume(queue, (message) => {
        if (message === null) return this.report(node, `lost its consumer of '${queue}'`);
        // Two leaders of a delay queue may both have sent a job.
        const mayRepeat = message.fields.redelivered || message.properties.headers?.['x-death'] !== undefined;
        recordDelivery(this.book, queue, message.content, mayRepeat);
        if (this.state !== 'closed') channel.ack(message);
      });
    }
  }

  private async publishToKept({ node, channel }: Resident): Promise<void> {
    const queues = this.world.nodes.flatMap(({ name }) => Object.keys(KEPT).map((kind) => this.nameOf(kind, name)));
    const publishTo = async (queue: string): Promise<void> => {
      const number = this.book.onPublish(queue, node);
      if (await publish(channel, queue, number)) this.book.onConfirm(number);
      else this.report(node, `has no confirm from '${queue}'`);
    };
    await Promise.all(queues.map(publishTo));
  }

  private async useReplyQueue({ channel }: Resident): Promise<void> {
    const { queue } = await channel.assertQueue('', { durable: false, exclusive: true });
    await channel.deleteQueue(queue);
  }

  /** Delays jobs as Laravel and Symfony do: in a queue without consumers, which expires soon after them. */
  private async delayJobs({ node, channel }: Resident): Promise<void> {
    const target = this.nameOf(JOBS, node);
    // A job that is confirmed before this time is due before its queue can expire.
    const timelyUntilMs = performance.now() + SLACK_MS;
    // A job that waits for a link or a leader gets a nack if its queue expires meanwhile.
    const expiresAtMs = timelyUntilMs + DELAY_MS;
    const count = ++this.queueCount;
    const { queue } = await channel.assertQueue(this.nameOf(`delay ${count}`, node), {
      ...DELAYING[count % DELAYING.length],
      messageTtl: DELAY_MS,
      expires: DELAY_MS + SLACK_MS,
      deadLetterExchange: '',
      deadLetterRoutingKey: target,
    });
    for (let job = 0; job < JOBS_PER_QUEUE; job++) {
      const number = this.book.onPublish(target, queue);
      const answered = publish(channel, queue, number).then((isConfirmed) => {
        if (isConfirmed && performance.now() < timelyUntilMs) this.book.onConfirm(number);
        if (!isConfirmed && performance.now() < expiresAtMs) this.report(node, `has no confirm from '${queue}'`);
      });
      this.jobs.push(answered);
    }
  }

  /** Each device gets the wills of all. */
  private async connectDevice(at: number, keepalive: number): Promise<void> {
    const { name } = this.world.nodes[at]!;
    const will = willOf(this.topic, `the will of the device on ${name} was published`);
    const fields = { protocolVersion: 5, ...persistent(`resident-${this.group}-${at}`), will, keepalive } as const;
    const device = await RawMqttClient.connect(dial(this.world.endpoints[at]!, 'mqtt'), fields);
    this.devices.push(device);
    const pings = setInterval(() => device.send({ cmd: 'pingreq' }), PAUSE_MS).unref();
    device.socket.on('close', () => {
      clearInterval(pings);
      this.report(name, 'lost its MQTT connection');
    });
    await device.subscribe(this.topic, 1);
  }

  /** A device that gets a last message still has its session. A will would arrive before that message. */
  private async checkDevices(): Promise<void> {
    const open = this.devices.filter(({ isClosed }) => !isClosed);
    await open[0]?.publish(this.topic, 'end', { qos: 1 });
    for (const device of open) {
      const [text] = await receiveTexts(device, 1);
      if (text !== 'end') this.problems.add(text!);
    }
  }

  private repeat(node: string, act: () => Promise<void>): void {
    const loop = async (): Promise<void> => {
      for (; this.state === 'working'; await delay(PAUSE_MS)) await act();
    };
    this.loops.push(loop().catch((error: Error) => this.report(node, `has failed: ${error.message}`)));
  }

  private report(node: string, text: string): void {
    this.problems.add(`the client on ${node} ${text}`);
  }

  private nameOf(kind: string, node: string): string {
    return `${kind} of ${node} in group ${this.group}`;
  }

  private get topic(): string {
    return `residents/${this.group}`;
  }
}

/** Resolves to false after a nack, or if the channel closes first. */
function publish(channel: ConfirmChannel, queue: string, number: number): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>();
  channel.sendToQueue(queue, bodyOf(number), { persistent: true }, (error) => resolve(error === null));
  return promise;
}
