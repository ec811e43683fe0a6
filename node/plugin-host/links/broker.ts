/** The `Broker` of the public interface, on an open connection. */
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import type * as api from '../../plugin-api/index.ts';
import { typedTable } from './changes.ts';
import { BrokerError, type LinkChannel } from './channel.ts';
import type { LinkConnection } from './connection.ts';
import { Flow } from './flow.ts';

const METHODS = /^(queue\.(declare|bind|unbind|purge|delete)|exchange\.(declare|bind|unbind|delete))$/;
const TEXTS = { queue: '', exchange: '', source: '', destination: '', routingKey: '', type: 'direct' };

export class LinkedBroker implements api.Broker {
  readonly uri: string;
  readonly vhost: string;
  readonly clusterName: string;
  connection: LinkConnection;
  private channel: LinkChannel | null = null;
  private calls: Promise<unknown> = Promise.resolve();

  constructor(connection: LinkConnection, vhost: string) {
    this.connection = connection;
    this.uri = connection.uri;
    this.vhost = vhost;
    this.clusterName = connection.clusterName;
  }

  call(name: api.BrokerMethod, fields: api.Fields): Promise<api.BrokerReply> {
    const { run } = this.connection;
    const result = this.calls.then(async () => {
      if (!METHODS.test(name)) throw new Error(`method '${name}': expected one of the classes queue and exchange`);
      const table = typedTable(Object(fields['arguments']));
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

  async forward(options: api.Forwarding): Promise<api.Flow> {
    const { connection } = this;
    const { to } = options;
    await connection.run.whenOwner();
    const flow = new Flow(connection, 'queue' in to ? to.queue : (to as LinkedBroker).connection, options);
    return connection.run.whileRunning(flow.start());
  }

  close(): void {
    this.connection.close();
  }
}
