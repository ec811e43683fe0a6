/**
 * Shows an HTTP consumer to operators as a connection with one channel. Connection limits count it, and the node closes
 * it like any other connection, for example when its user is deleted or its token expires.
 */

import type {
  ChannelStatus,
  ClientConnection,
  ConnectionCounters,
  ConnectionStatus,
  OpenChannel,
} from '../../broker/front-end.ts';
import { Refusal } from '../../broker/refusal.ts';
import type { Identity } from '../../broker/session.ts';
import { connectionFields } from '../../network/connection-fields.ts';
import { CHANNEL_NUMBER, type HttpConsumer } from './consumer.ts';
import type { ConsumeContext } from './context.ts';
import type { ConsumeRequest } from './operations.ts';

const PROTOCOL_NAMES = { stream: 'HTTP event stream', poll: 'HTTP long poll' } as const;
const USER_AGENT_CHARACTERS_MAX = 255;

export class ConsumerConnection implements ClientConnection {
  readonly identity: Identity;
  readonly counters: ConnectionCounters;
  private readonly consumer: HttpConsumer;
  private readonly channel: OpenChannel;
  private readonly fixedStatus: Omit<ConnectionStatus, 'sendPendingBytes'>;

  constructor({ broker, values }: ConsumeContext, consumer: HttpConsumer, { transport, userAgent }: ConsumeRequest) {
    const { identity } = consumer.session;
    const { kind, ackTimeoutMs } = consumer.terms;
    const { ends, tls } = transport;
    this.identity = identity;
    this.counters = consumer.connectionCounters;
    this.consumer = consumer;
    this.channel = { number: CHANNEL_NUMBER, counters: consumer.channelCounters, status: () => this.channelStatus() };
    this.fixedStatus = {
      protocol: PROTOCOL_NAMES[kind],
      ...connectionFields(identity, ends),
      isTls: tls !== null,
      tls: () => tls,
      authMechanism: 'PLAIN',
      state: 'running',
      heldBy: null,
      heartbeatSeconds: kind === 'stream' ? Math.ceil(values.httpConsumeHeartbeatMs / 1000) : 0,
      frameMax: 0,
      channelMax: 0,
      channels: 1,
      connectedAtMs: broker.clock.wallMs(),
      counters: this.counters,
      clientProperties: { product: userAgent.slice(0, USER_AGENT_CHARACTERS_MAX), ack_timeout_ms: ackTimeoutMs },
    };
  }

  status(): ConnectionStatus {
    return { ...this.fixedStatus, sendPendingBytes: this.consumer.unsentBytes };
  }

  *channels(): IterableIterator<OpenChannel> {
    yield this.channel;
  }

  close(text: string): void {
    this.consumer.close(new Refusal('unavailable', text));
  }

  private channelStatus(): ChannelStatus {
    const { identity, consumer } = this;
    return {
      connectionName: identity.connectionName,
      number: CHANNEL_NUMBER,
      user: identity.user,
      vhost: identity.vhost,
      isConfirm: false,
      isTransactional: false,
      prefetch: consumer.terms.prefetch,
      globalPrefetch: 0,
      consumers: consumer.isEnded ? 0 : 1,
      unsettled: consumer.unsettledCount,
      unconfirmed: 0,
      uncommitted: 0,
      acksUncommitted: 0,
      state: 'running',
      counters: consumer.channelCounters,
    };
  }
}
