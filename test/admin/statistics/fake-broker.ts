/** The objects that statistics sample, with counters that the test sets. */

import type { QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { noRights } from '../../../node/access/access.ts';
import { type Exchange, ExchangeCounters } from '../../../node/broker/exchange/exchange.ts';
import {
  ChannelCounters,
  type ClientConnection,
  ConnectionCounters,
  type OpenChannel,
} from '../../../node/broker/front-end/front-end.ts';
import { QueueCounters } from '../../../node/broker/meters/queue-counters.ts';
import type { LiveQueue } from '../../../node/broker/queue/live-queue.ts';
import { Churn } from '../../../node/broker/sessions/churn.ts';
import { BrokerConnectionRegistry } from '../../../node/broker/sessions/connection-registry.ts';

export interface FakeQueue {
  readonly counters: QueueCounters;
  readyCount: number;
  unsettledCount: number;
  consumerCount: number;
  isLed: boolean;
}

export interface FakeConnection extends ClientConnection {
  readonly counters: ConnectionCounters;
  open(): OpenChannel;
  closeChannel(channel: OpenChannel): void;
}

export class FakeBroker {
  readonly connections = new BrokerConnectionRegistry(new Churn());
  readonly topology = {
    vhosts: new Map<string, { exchanges: Map<string, Exchange> }>(),
    queuesById: new Map<number, { queue: LiveQueue }>(),
  };
  private lastNumber = 0;

  addQueue(vhost: string, name: string, epoch = 1): FakeQueue {
    this.vhost(vhost);
    const id = ++this.lastNumber;
    const definition = { id, vhost, name, epoch } as QueueDefinition; // the rest is not read
    const state = { counters: new QueueCounters(), readyCount: 0, unsettledCount: 0, consumerCount: 0, isLed: true };
    const queue = Object.assign(state, { id, definition });
    this.topology.queuesById.set(id, { queue: queue as unknown as LiveQueue }); // only the members that statistics read
    return queue;
  }

  addExchange(vhost: string, name: string): ExchangeCounters {
    const counters = new ExchangeCounters();
    this.vhost(vhost).exchanges.set(name, { counters } as Exchange); // the rest is not read
    return counters;
  }

  connect(vhost: string): FakeConnection {
    this.vhost(vhost);
    const number = ++this.lastNumber;
    const channels = new Map<number, OpenChannel>();
    const identity = {
      user: 'u',
      tags: [],
      rights: noRights,
      vhost,
      connectionId: `n.1.${number}`,
      connectionName: `client ${number}`,
    };
    const connection: FakeConnection = {
      identity,
      counters: new ConnectionCounters(),
      channels: () => channels.values(),
      open: () => {
        const channel = { number: channels.size + 1, counters: new ChannelCounters() } as OpenChannel; // no status
        channels.set(channel.number, channel);
        return channel;
      },
      closeChannel: (channel: OpenChannel) => {
        channels.delete(channel.number);
        this.connections.removeChannel(connection, channel);
      },
    } as unknown as FakeConnection; // only the members that statistics read
    this.connections.add(connection);
    return connection;
  }

  private vhost(name: string) {
    return this.topology.vhosts.getOrInsertComputed(name, () => ({ exchanges: new Map<string, Exchange>() }));
  }
}
