/** The task of one shovel. The object outlives its runs, so that `src-delete-after` keeps counting after a reconnect. */
import type * as api from '../../plugin-api/index.ts';
import type { Shovel, Side } from './definition.ts';

const QUEUE_PREFIX = 'shovel: ';
const NAME_BYTES_MAX = 255;
/** Pause between two checks whether a former queue still has a consumer. */
const CHECK_MS = 100;
/** The virtual host of a URI that names none. */
export const DEFAULT_VHOST = '/';

export interface ShovelConfig extends Shovel {
  readonly type: 'dynamic' | 'static';
  readonly user: string | null;
  readonly backend: string | undefined;
  readonly clusterName: string;
  readonly keptClusterName: string;
  /** Without credentials and queries. */
  readonly sourceUris: readonly string[];
}

type Forward = (from: api.Broker, options: Omit<api.Forwarding, 'to' | 'prefetch' | 'change'>) => Promise<api.Flow>;

export class ShovelTask {
  private readonly config: ShovelConfig;
  private readonly onFinished: () => Promise<void>;
  /** The number of messages until the shovel ends. Null until the first run has found it. */
  private remaining: number | null = null;

  constructor(config: ShovelConfig, onFinished: ShovelTask['onFinished']) {
    this.config = config;
    this.onFinished = onFinished;
  }

  async run(task: api.Task): Promise<void> {
    const { source, deleteAfter, ackMode, consumerArguments, type } = this.config;
    // The destination comes first, so that its faults cause no redeliveries.
    const forward = await this.openDestination(task);
    const from = await this.open(task, source);
    const { queue, messageCount } = (await prepare(from, source)) ?? (await this.bind(task, from));
    if (deleteAfter !== 'never') this.remaining ??= deleteAfter === 'queue-length' ? messageCount : deleteAfter;
    task.gauge('remaining', () => this.remaining ?? Number.POSITIVE_INFINITY);
    const flow = await forward(from, {
      queue,
      ackMode,
      arguments: consumerArguments,
      // A stream stores the offset under the tag, which two shovels must not share.
      ...(consumerArguments['x-stream-automatic-offset-tracking'] === true && { consumerTag: `shovel-${task.name}` }),
      resumes: true,
      limit: this.remaining ?? Number.POSITIVE_INFINITY,
      onForwarded: (count) => {
        if (this.remaining !== null) this.remaining -= count;
      },
    });
    const finish = async (): Promise<void> => {
      // The definition has said how many messages are wanted. If the deletion fails, the cluster looks after the queue.
      const isOwn = type === 'dynamic' && source.exchange !== undefined && queue.startsWith(QUEUE_PREFIX);
      if (isOwn) await from.deleteOwnQueue(queue).catch(() => {});
      await this.onFinished();
    };
    flow.ended.then(finish).catch((fault: unknown) => task.fail(fault));
  }

  /** Follows a change of the source. The cluster looks after the queue of a deleted shovel: see `Broker.useOwnQueue`. */
  async cleanUp(task: api.Task, next: ShovelConfig | null): Promise<void> {
    const { source, keptClusterName, sourceUris } = this.config;
    const { exchange, key: routingKey = '' } = source;
    const usual = ownQueueOf(task, keptClusterName);
    if (next === null || exchange === undefined || Buffer.byteLength(usual) > NAME_BYTES_MAX) return;
    const isSameBinding = next.source.exchange === exchange && (next.source.key ?? '') === routingKey;
    const isSameBroker =
      next.keptClusterName === keptClusterName && next.sourceUris.some((it) => sourceUris.includes(it));
    if (isSameBinding && isSameBroker) return;
    // The new source collects its messages first. If it cannot, the next run reports that, and the former one goes on.
    const bound = await new ShovelTask(next, this.onFinished).bindAhead(task).catch(() => 'failed' as const);
    if (bound === 'failed') return;
    const from = await this.open(task, source);
    const queue = await from.ownQueue(usual);
    const isKept = bound?.queue === queue && mayBeSame(bound.from, from);
    if (!(isKept && isSameBinding)) await from.call('queue.unbind', { queue, exchange, routingKey });
    if (!isKept && next.source.queue !== queue) await this.retire(task, from, queue);
  }

  private async bindAhead(task: api.Task): Promise<{ readonly from: api.Broker; readonly queue: string } | null> {
    const { source } = this.config;
    if (source.exchange === undefined) return null;
    const from = await this.open(task, source);
    await prepare(from, source);
    return { from, queue: (await this.bind(task, from)).queue };
  }

  /** Forwards the messages of a former queue, and deletes it. The new author may have no right to read them. */
  private async retire(task: api.Task, from: api.Broker, queue: string): Promise<void> {
    for (let forward: Forward | null = null; ;) {
      const counts = await from
        .call('queue.declare', { queue, passive: true })
        .catch((error: api.BrokerError) => (error.code === 404 ? null : Promise.reject(error)));
      if (counts === null) return;
      // The count leaves out the messages that the last run still holds.
      if (counts.consumerCount > 0) await new Promise<void>((resolve) => task.after(CHECK_MS, resolve));
      else if (counts.messageCount === 0) return from.deleteOwnQueue(queue, { ifEmpty: true });
      else {
        forward ??= await this.openDestination(task);
        await (await forward(from, { queue, ackMode: 'on-confirm', limit: counts.messageCount })).ended;
      }
    }
  }

  private async openDestination(task: api.Task): Promise<Forward> {
    const { destination, prefetch } = this.config;
    const to = await this.open(task, destination);
    const toQueue = await prepareDestination(to, destination);
    return (from, options) => {
      task.describe({ src_uri: from.uri, dest_uri: to.uri });
      return from.forward({
        ...options,
        to,
        prefetch,
        toQueue,
        persists: true,
        isRouteRequired:
          toQueue !== undefined || (options.ackMode === 'on-confirm' && ((it) => hasOnePlace(it, destination, to))),
        prepare: () => prepareDestination(to, destination),
        change: this.changeOf(task, from, to),
      });
    };
  }

  private open(task: api.Task, { uris }: Side): Promise<api.Broker> {
    const { user, backend } = this.config;
    return task.openBroker({ uris, defaultVhost: DEFAULT_VHOST, name: `Shovel ${task.name}`, user, backend });
  }

  /** Binds a durable queue to `src-exchange`, so that messages wait while the shovel is down. */
  private async bind(task: api.Task, from: api.Broker): Promise<api.BrokerReply> {
    const { exchange = '', key: routingKey = '', queueArguments } = this.config.source;
    const temporary = (reason: string): Promise<api.BrokerReply> => {
      task.warn(`messages are lost while the shovel is down, because it cannot declare a durable queue: ${reason}`);
      return from.call('queue.declare', { exclusive: true, arguments: { 'x-internal-purpose': 'shovel' } });
    };
    const queue = await from.ownQueue(ownQueueOf(task, this.config.keptClusterName));
    const reply =
      Buffer.byteLength(queue) > NAME_BYTES_MAX
        ? await temporary('the name is too long')
        : await from
            .ensure('queue.declare', { queue, durable: true, arguments: queueArguments })
            .catch((error: api.BrokerError) => (error.code === 403 ? temporary(error.message) : Promise.reject(error)));
    const binding = { exchange, routingKey };
    const destination = shownKeysOf(this.config.destination);
    if (reply.queue === queue) await from.useOwnQueue(queue, { bindings: [binding], exchanges: [], destination });
    else await from.call('queue.bind', { queue: reply.queue, ...binding });
    return reply;
  }

  private changeOf(task: api.Task, from: api.Broker, to: api.Broker): api.Forwarding['change'] {
    const { source, destination, properties, addsForwardHeaders, addsTimestamp, type, clusterName } = this.config;
    const { queue, exchange, key } = destination;
    const changes = { exchange: queue === undefined ? exchange : '', routingKey: queue ?? key, properties };
    if (!addsForwardHeaders && !addsTimestamp) return () => changes;
    const entry = {
      'shovelled-by': clusterName,
      'shovel-type': type,
      'shovel-name': task.name,
      ...(type === 'dynamic' && { 'shovel-vhost': task.vhost }),
      'src-uri': from.uri,
      'dest-uri': to.uri,
      ...namesOf('src', source, '-'),
      ...namesOf('dest', destination, '-'),
    };
    return (message) => {
      const headers: Record<string, api.FieldValue> = {};
      if (addsTimestamp) headers['x-shovelled-timestamp'] = Math.floor(task.nowMs() / 1000);
      if (addsForwardHeaders) {
        const earlier = message.headers['x-shovelled'];
        headers['x-shovelled'] = [entry, ...(Array.isArray(earlier) ? earlier : [])];
      }
      return { ...changes, headers };
    };
  }
}

/** Returns the usual name of the queue behind `src-exchange`. */
export function ownQueueOf({ name, vhost }: Pick<api.TaskName, 'name' | 'vhost'>, clusterName: string): string {
  return `${QUEUE_PREFIX}${name} -> ${clusterName}:${vhost}`;
}

/** Returns the keys of a destination, without the credentials and the query of its URI. */
function shownKeysOf(destination: Side): Record<string, string> {
  const uri = destination.uris[0]!.replace(/\?.*/s, '').replace(/\/\/.*@/s, '//');
  return { 'dest-uri': uri, ...namesOf('dest', destination, '-') };
}

/** Only Warren tells the id of its cluster. */
function mayBeSame(a: api.Broker, b: api.Broker): boolean {
  return a.vhost === b.vhost && (a.clusterId ?? a.clusterName) === (b.clusterId ?? b.clusterName);
}

/** Returns whether a message is addressed to a queue, or by a key of the definition. */
function hasOnePlace(returned: api.ForwardedMessage, { key }: Side, to: api.Broker): boolean {
  if (returned.exchange === '') return true;
  // RabbitMQ's delayed exchange also returns the messages that it has stored.
  return key !== undefined && (to.clusterId !== null || !('x-delay' in returned.headers));
}

/** Returns the queue that gets all messages, if there is one. It then exists. */
async function prepareDestination(to: api.Broker, side: Side): Promise<string | undefined> {
  // A user may publish to a queue through the default exchange without any right to the queue itself.
  const probe = () => to.call('queue.declare', { queue: side.queue, passive: true });
  const isHidden =
    !!side.queue &&
    (await probe().then(
      () => false,
      (error: api.BrokerError) => error.code === 403,
    ));
  const prepared = await prepare(to, isHidden ? { ...side, queue: undefined } : side);
  const target = prepared?.queue ?? side.queue ?? (side.exchange === '' && side.key);
  if (target && side.queue === undefined) {
    await to.call('queue.declare', { queue: target, passive: true }).catch((error: api.BrokerError) => {
      if (error.code !== 403 && error.code !== 405) throw error; // the user may still be able to publish to it
    });
  }
  return target || undefined;
}

/** Runs the declarations of a side. Returns its queue, or null if it names none. */
async function prepare(broker: api.Broker, side: Side): Promise<api.BrokerReply | null> {
  // In AMQP, an empty name stands for the queue that was declared last.
  let last = '';
  for (const { method, ...fields } of side.declarations) {
    const queue = method === 'queue.declare' ? (fields['queue'] ?? '') : fields['queue'] || last;
    last = (await broker.call(method as api.BrokerMethod, { ...fields, queue })).queue || last;
  }
  if (side.queue === undefined) return null;
  const fields = { queue: side.queue || last, durable: true, arguments: side.queueArguments };
  if (side.isPredeclared) return broker.call('queue.declare', { ...fields, passive: true });
  return broker.ensure('queue.declare', fields);
}

/** Returns the queue, exchange and key that are set. */
export function namesOf(prefix: string, { queue, exchange, key }: Side, mark: string): Record<string, string> {
  const names = Object.entries({ queue, exchange, [`exchange${mark}key`]: key });
  return Object.fromEntries(names.flatMap(([name, it]) => (it === undefined ? [] : [[prefix + mark + name, it]])));
}
