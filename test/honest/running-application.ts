/**
 * Plays one application: it declares its objects, publishes its jobs, works on them, and checks what its queues have left.
 * It records the first thing that goes wrong. It has no time limits: the play decides when it has waited long enough.
 */
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { Channel, Options } from 'amqplib';
import type { Clients, Connection, Login } from './clients.ts';
import * as definitions from './definitions.ts';
import { type Application, MB } from './installation.ts';
import { bodyOf, JobList } from './jobs.ts';
import type { Complaint } from './judgement.ts';
import type { Nodes } from './nodes.ts';
import type { Probe } from './probe.ts';
import { Inbox, type Owner, Worker } from './worker.ts';

/** Steady publishers stop here, so that a play cannot fill the disk. */
const STEADY_BYTES_MAX = 600 * MB;
const LOOK_MS = 5;
const ASK_MS = 30;
/** A worker subscribes to all queues if they are at most this many. More are divided among the workers. */
const SHARED_QUEUES_MAX = 3;

interface Publisher {
  readonly connection: Connection;
  readonly channel: Channel;
  /** Waits for the confirms, or commits. */
  secure(): Promise<unknown>;
}

export class RunningApplication implements Owner {
  readonly application: Application;
  readonly released: Promise<void>;
  isReleased = false;
  /** Grows whenever the application gets something from the broker. */
  progress = 0;
  complaint: Complaint | null = null;
  private readonly nodes: Nodes;
  private readonly clients: Clients;
  private readonly probe: Probe;
  private readonly jobs: JobList;
  private readonly workers: Worker[] = [];
  private readonly replies = new Set<string>();
  private readonly releasing = Promise.withResolvers<void>();
  private steadyPublishing: Promise<unknown> = Promise.resolve();
  private activity = 'it waits for its turn';
  private sentCount = 0;
  private steadyBytes = 0;
  private isEnded = false;

  constructor(application: Application, nodes: Nodes, clients: Clients, probe: Probe) {
    this.application = application;
    this.nodes = nodes;
    this.clients = clients;
    this.probe = probe;
    this.jobs = new JobList(application);
    this.released = this.releasing.promise;
  }

  get state(): string {
    const { jobs, replies } = this.application;
    const counts = [
      `${this.sentCount} of ${jobs.count} jobs are sent`,
      `${this.jobs.doneCount} of ${this.jobs.dueCount} deliveries are done`,
      ...(replies === null ? [] : [`${this.replies.size} replies have arrived`]),
    ];
    return `${this.activity}; ${counts.join(', ')}`;
  }

  work(ms: number): Promise<void> {
    const endMs = this.probe.nowMs + ms;
    return this.until(() => this.isReleased || this.probe.nowMs >= endMs, ASK_MS);
  }

  onProgress(): void {
    this.progress++;
  }

  onError(error: unknown): void {
    this.complain('refused', error instanceof Error ? error.message : String(error));
  }

  release(): void {
    this.isReleased = true;
    this.releasing.resolve();
  }

  /** Ends its waits, and ignores what happens to its connections from now on. */
  end(): void {
    this.isEnded = true;
    this.release();
  }

  async deploy(): Promise<void> {
    const { application, nodes } = this;
    const { declaredBy } = application.access;
    const topology = definitions.topologyOf(application);
    this.begin('its objects are declared');
    if (declaredBy !== 'application') await nodes.api('POST', 'definitions', topology);
    if (declaredBy !== 'import') await this.declare(topology);
    const { link } = application.route;
    if (link === null) return;
    this.begin('its link starts');
    const host = link.isOverSocket ? `guest:guest@127.0.0.1:${nodes.portOf(0)}` : '';
    await nodes.api('POST', 'definitions', definitions.linkOf(application, `amqp://${host}/${definitions.OTHER_SITE}`));
    const path = `exchanges/${definitions.OTHER_SITE}/${definitions.exchangeOf(application)}/bindings/source`;
    await this.until(async () => (await nodes.api<unknown[]>('GET', path)).length > 0, ASK_MS);
  }

  /** Resolves when the workers have subscribed, and all jobs are published. */
  async start(): Promise<void> {
    const { isFirst, isSteady } = this.application.publishers;
    if (!isFirst) await this.startWorkers();
    await this.operate();
    this.begin('it publishes');
    const publishers = await Promise.all(
      Array.from({ length: this.application.publishers.count }, () => this.publisher()),
    );
    const replying = await this.awaitReplies(publishers[0]!);
    await Promise.all(publishers.map((publisher) => this.publishJobs(publisher, replying)));
    if (isFirst) await this.startWorkers();
    if (!isSteady) return;
    const runs = publishers.map((publisher) => this.publishSteadily(publisher));
    this.steadyPublishing = Promise.all(runs).catch((error) => this.onError(error));
  }

  /** Resolves when all jobs are done, and the queues hold the expected messages. */
  async finish(): Promise<void> {
    const { application, jobs } = this;
    this.begin('it waits for its jobs');
    await this.steadyPublishing;
    await this.until(() => jobs.isDone);
    for (const worker of this.workers) worker.flush();
    if (application.replies !== null) {
      this.begin('it waits for its replies');
      await this.until(() => this.replies.size === application.jobs.count);
    }
    const queue = definitions.queueNamesOf(application)[0]!;
    if (jobs.laterCount > 0) await this.awaitMessages(queue, () => jobs.laterCount - jobs.earlyCount);
    if (application.failures?.handling === 'dead-queue') {
      await this.awaitMessages(`${application.name}.failed`, () => jobs.failingCount);
    }
    if (jobs.laterCount > 0) return;
    this.begin('it waits until a declaration shows its queue as empty');
    const channel = await (await this.clients.connect(this.loginOf(application.workers.node))).channel();
    await this.until(async () => (await channel.checkQueue(queue)).messageCount === 0, ASK_MS);
  }

  private async declare({ exchanges, queues, bindings }: definitions.Topology): Promise<void> {
    const connection = await this.clients.connect(this.loginOf(0));
    // Each declaration waits for the disk, so hundreds of them use several channels.
    const channels = await Promise.all(
      Array.from({ length: Math.ceil(queues.length / 20) }, () => connection.channel()),
    );
    const forEach = <Item>(items: readonly Item[], declare: (channel: Channel, item: Item) => Promise<unknown>) =>
      Promise.all(items.map((item, i) => declare(channels[i % channels.length]!, item).then(() => this.onProgress())));
    await forEach(exchanges, (channel, { name, type, ...options }) => channel.assertExchange(name, type, options));
    await forEach(queues, (channel, { name, ...options }) => channel.assertQueue(name, options));
    await forEach(bindings, (channel, one) =>
      channel.bindQueue(one.destination, one.source, one.routing_key, one.arguments),
    );
  }

  /** Makes the changes of the operator. */
  private async operate(): Promise<void> {
    const { application, nodes } = this;
    const { name, vhost, access } = application;
    this.begin('the operator changes its definitions');
    if (access.rights === 'narrowed') {
      await nodes.api('PUT', `permissions/${vhost}/${name}`, definitions.permissionsOf(application, 'running'));
    }
    const path = `definitions/${vhost}`;
    if (access.isImportedAgain) await nodes.api('POST', path, await nodes.api('GET', path));
  }

  private async startWorkers(): Promise<void> {
    const { application, jobs, clients } = this;
    const { workers } = application;
    const names = definitions.queueNamesOf(application);
    this.begin('its workers subscribe');
    const starts = Array.from({ length: workers.count }, async (_, number) => {
      const queues = names.filter((_, i) => names.length <= SHARED_QUEUES_MAX || i % workers.count === number);
      const worker = new Worker(application, jobs, this);
      this.workers.push(worker);
      const take = worker.inbox.add.bind(worker.inbox);
      worker.start(await clients.subscribe(this.loginOf(workers.node), workers, queues, take));
    });
    await Promise.all(starts);
  }

  private async publisher(): Promise<Publisher> {
    const { node, safety } = this.application.publishers;
    const connection = await this.clients.connect(this.loginOf(node, definitions.publishersVhostOf(this.application)));
    if (safety === 'confirms') {
      const channel = connection.watched(await connection.model.createConfirmChannel());
      channel.on('ack', () => this.onProgress());
      return { connection, channel, secure: () => channel.waitForConfirms() };
    }
    const channel = await connection.channel();
    if (safety === 'none') return { connection, channel, secure: async () => {} };
    return { connection, channel, secure: await transactional(channel) };
  }

  /** Returns the properties that a request needs. */
  private async awaitReplies({ connection, channel }: Publisher): Promise<Options.Publish> {
    const { name, replies } = this.application;
    if (replies === null) return {};
    const queue = replies.via === 'direct' ? 'amq.rabbitmq.reply-to' : `${name}.replies`;
    if (replies.via === 'queue') await channel.assertQueue(queue, { exclusive: true, durable: false });
    const manner = { pace: replies.workMs > 0 ? 'slow' : 'quick', workMs: replies.workMs } as const;
    const inbox = new Inbox<[id: string, body: Buffer]>(this, manner, ([id, body]) => {
      if (!body.equals(bodyOf(this.jobs.indexOf(id)!, replies.bodyBytes))) throw new Error(`${id} has another reply`);
      this.replies.add(id);
    });
    await channel.consume(queue, (reply) => reply && inbox.add([reply.properties.messageId, reply.content]), {
      noAck: true,
    });
    inbox.open(connection);
    return { replyTo: queue };
  }

  /** The publishers of an application take their batches from one list. */
  private async publishJobs({ channel, secure }: Publisher, replying: Options.Publish): Promise<void> {
    const { application, jobs } = this;
    const lengthMax = application.queues.lengthMax ?? Number.POSITIVE_INFINITY;
    const hasRoom = (): boolean => this.sentCount - jobs.doneCount < lengthMax - 1;
    const hasJobs = (): boolean => this.sentCount < application.jobs.count;
    while (hasJobs()) {
      await this.until(() => hasRoom() || !hasJobs());
      for (let left = application.publishers.batch; left > 0 && hasJobs() && hasRoom(); left--) {
        const index = this.sentCount++;
        await this.send(channel, jobs.bodyOf(index), { ...jobs.propertiesOf(index), ...replying });
        this.onProgress();
      }
      await secure();
      this.onProgress();
    }
  }

  /** Workers acknowledge these messages like jobs, but do not wait for them. */
  private async publishSteadily({ channel, secure }: Publisher): Promise<void> {
    const body = this.jobs.bodyOf(0);
    while (!this.isReleased && this.steadyBytes < STEADY_BYTES_MAX) {
      this.steadyBytes += body.length;
      await this.send(channel, body, { ...this.jobs.propertiesOf(0), messageId: 'further' });
      await secure();
    }
  }

  private async send(channel: Channel, body: Buffer, properties: Options.Publish): Promise<void> {
    const [exchange, key] = [definitions.exchangeOf(this.application), definitions.routingKeyOf(this.application)];
    if (!channel.publish(exchange, key, body, properties)) await once(channel, 'drain');
  }

  private async awaitMessages(queue: string, countOf: () => number): Promise<void> {
    let most = 0;
    await this.until(async () => {
      const path = `queues/${this.application.vhost}/${queue}?columns=messages`;
      const { messages = 0 } = await this.nodes.api<{ messages?: number }>('GET', path);
      if (messages > most) this.onProgress();
      most = Math.max(most, messages);
      this.activity = `${queue} has ${messages} messages, and should keep ${countOf()}`;
      return messages >= countOf();
    }, ASK_MS);
  }

  private async until(isReached: () => boolean | Promise<boolean>, stepMs = LOOK_MS): Promise<void> {
    while (!(await isReached())) {
      await delay(stepMs);
      if (this.isEnded) throw new Error('the play has ended');
    }
  }

  private begin(activity: string): void {
    this.activity = activity;
    this.onProgress();
  }

  private loginOf(node: number, vhost = this.application.vhost): Login {
    const [username, password] = [this.application.name, definitions.PASSWORD];
    const onClosed = (reason: string): void => this.complain('closed', reason);
    return { port: this.nodes.portOf(node), vhost, username, password, onClosed, onProgress: () => this.onProgress() };
  }

  complain(kind: Complaint['kind'], reason: string): void {
    if (!this.isEnded)
      this.complaint ??= { application: this.application.name, kind, text: `${reason} (${this.state})` };
  }
}

/** amqplib has no methods for transactions, but it can send their frames. Returns the function that commits. */
async function transactional(channel: Channel): Promise<() => Promise<unknown>> {
  const TX_CLASS = 90;
  const call = (method: number): Promise<unknown> =>
    Reflect.get(channel, 'rpc').call(channel, (TX_CLASS << 16) + method, {}, (TX_CLASS << 16) + method + 1);
  await call(10);
  return () => call(20);
}
