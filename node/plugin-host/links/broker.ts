/**
 * The `Broker` of the public interface. Once it is the destination of a flow, it replaces a lost connection: a new run would
 * return the messages of all flows to their sources.
 */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import type * as api from '../../plugin-api/index.ts';
import { Bookmark } from './bookmark.ts';
import { typedTable } from './changes.ts';
import { BrokerError, type LinkChannel } from './channel.ts';
import type { LinkConnection } from './connection.ts';
import { Flow } from './flow.ts';
import { ownQueue, useOwnQueue } from './own-queues.ts';

const METHODS = /^(queue\.(declare|bind|unbind|purge|delete)|exchange\.(declare|bind|unbind|delete))$/;
const HEALTHY_MS = 10_000;
const TEXTS = { queue: '', exchange: '', source: '', destination: '', routingKey: '', type: 'direct' };

export class LinkedBroker implements api.Broker {
  readonly uri: string;
  readonly vhost: string;
  readonly clusterName: string;
  readonly clusterId: string | null;
  connection: LinkConnection;
  private readonly options: api.BrokerOptions;
  private readonly reopen: () => Promise<LinkedBroker>;
  /** Pending while the connection is being replaced. */
  private reconnected: Promise<void> = Promise.resolve();
  private failureCount = 0;
  private isClosed = false;
  private channel: LinkChannel | null = null;
  private calls: Promise<unknown> = Promise.resolve();

  constructor(
    connection: LinkConnection,
    vhost: string,
    options: api.BrokerOptions,
    reopen: () => Promise<LinkedBroker>,
  ) {
    this.connection = connection;
    this.options = options;
    this.reopen = reopen;
    this.uri = connection.uri;
    this.vhost = vhost;
    this.clusterName = connection.clusterName;
    this.clusterId = connection.clusterId;
  }

  call(name: api.BrokerMethod, fields: api.Fields): Promise<api.BrokerReply> {
    const { run } = this.connection;
    const result = this.calls.then(async () => {
      if (!METHODS.test(name)) throw new Error(`method '${name}': expected one of the classes queue and exchange`);
      const table = typedTable(Object(fields['arguments']));
      await this.reconnected;
      await run.whenOwner();
      if (this.channel?.error !== null) this.channel = this.connection.openChannel();
      // The codec refuses values of other types, and takes an absent flag as false.
      const reply = await this.channel.call({ ...TEXTS, ...fields, name, noWait: false, arguments: table } as Method);
      return { queue: '', messageCount: 0, consumerCount: 0, ...reply };
    });
    this.calls = result.catch(() => {}); // the caller gets the error
    return run.whileRunning(result);
  }

  ensure(name: 'queue.declare' | 'exchange.declare', fields: api.Fields): Promise<api.BrokerReply> {
    return this.call(name, { ...fields, passive: true, arguments: {} }).catch((error: unknown) => {
      if (error instanceof BrokerError && error.code === 404) return this.call(name, fields);
      throw error;
    });
  }

  async ownQueue(queue: string): Promise<string> {
    const { run, isLocal } = this.connection;
    return isLocal ? queue : run.whileRunning(ownQueue(run, this, queue));
  }

  useOwnQueue(queue: string, use: api.OwnQueueUse | null): Promise<void> {
    const { run } = this.connection;
    return run.whileRunning(useOwnQueue(run, this, this.options, queue, use));
  }

  async deleteOwnQueue(queue: string, { ifEmpty } = { ifEmpty: false }): Promise<void> {
    await this.call('queue.delete', { queue, ifEmpty });
    await this.call('exchange.delete', { exchange: queue });
  }

  async forward(options: api.Forwarding): Promise<api.Flow> {
    const { run } = this.connection;
    const to = 'queue' in options.to ? options.to.queue : (options.to as LinkedBroker);
    await this.reconnected;
    await run.whenOwner();
    const bookmark =
      options.resumes === true && this.mayBeStream(options.queue) ? new Bookmark(run, this.vhost, options) : null;
    if (bookmark !== null) await run.whileRunning(bookmark.open());
    if (typeof to !== 'string' && to.connection.error === null) to.connection.onLost = to.reconnect;
    const flow = new Flow(this.connection, to, options, bookmark);
    const { flows } = run;
    flows.add(flow);
    void flow.ended.then(() => flows.delete(flow));
    run.gauge('unconfirmed', () => [...flows].reduce((sum, it) => sum + it.unconfirmedCount, 0));
    run.gauge('oldest_unconfirmed_ms', () => Math.max(0, ...[...flows].map((it) => it.oldestUnconfirmedMs)));
    run.gauge('blocked', () => Number([...flows].some((it) => it.isBlocked)));
    await run.whileRunning(flow.started);
    return flow;
  }

  close(): void {
    this.isClosed = true;
    this.connection.close();
  }

  private mayBeStream(queue: string): boolean {
    const { isLocal, run } = this.connection;
    return !isLocal || run.context.metadata.view.get('queues', rowKey(this.vhost, queue))?.type === 'stream';
  }

  private readonly reconnect = (error: BrokerError): void => {
    const { run } = this.connection;
    this.reconnected = new Promise((resolve) => {
      const retry = (fault: unknown): void => {
        if (this.isClosed) resolve();
        else run.retryLater(fault, this.failureCount++, () => this.reopen().then(adopt, retry));
      };
      const adopt = ({ connection }: LinkedBroker): void => {
        this.connection = connection;
        connection.onLost = this.reconnect;
        if (this.isClosed) connection.close();
        // A broker that accepts the login and then fails still gets growing pauses.
        run.after(HEALTHY_MS, () => {
          if (connection.error === null) this.failureCount = 0;
        });
        run.setOutage(null);
        resolve();
      };
      retry(error);
    });
  };
}
