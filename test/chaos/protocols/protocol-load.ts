/**
 * The load of AMQP 1.0, MQTT, STOMP, WebSocket, HTTP and the management API, for `npm run chaos` and the soak test. Each
 * protocol has its own queue with publishers and a consumer. The nodes need the settings of `settingsOf`.
 */
import { isBuilt } from '../../support/stomp/presence.ts';
import { WAIT_MS_MAX, waitFor } from '../../support/wait-for.ts';
import { Book } from '../book.ts';
import { patiently } from '../patiently.ts';
import { untilDelivered, untilServing } from '../progress.ts';
import { Amqp10Consumer, Amqp10Publisher } from './amqp10-clients.ts';
import {
  ApiOperator,
  ApiPublisher,
  apiOf,
  KeyedPublisher,
  PollingConsumer,
  QUORUM_QUEUE,
  StreamingConsumer,
} from './http-clients.ts';
import { MqttPublisher, MqttSubscriber } from './mqtt-clients.ts';
import type { Job, RoamingClient } from './roaming-client.ts';
import { StompConsumer, StompPublisher } from './stomp-clients.ts';

/** Each one has one request at a time. */
const KEYED_PUBLISHERS = 3;
const OPERATOR_ROUNDS_PER_SECOND = 0.5;

const MQTT = [
  { queue: 'mqtt-qos1', listener: 'mqtt', version: 5, qos: 1 },
  { queue: 'mqtt-qos2', listener: 'mqtt', version: 4, qos: 2 },
  { queue: 'web-mqtt-qos1', listener: 'webMqtt', version: 4, qos: 1 },
  { queue: 'web-mqtt-qos2', listener: 'webMqtt', version: 5, qos: 2 },
] as const;
// In a chaos run, a policy replicates the classic queues whose names begin with "all.".
const STOMP = (
  [
    { queue: 'all.stomp', listener: 'stomp' },
    { queue: 'quorum.web-stomp', listener: 'webStomp' },
  ] as const
).filter(({ listener }) => isBuilt(listener));
const AMQP10 = [
  { queue: 'quorum.amqp10', listener: 'amqp' },
  { queue: 'all.web-amqp10', listener: 'webAmqp' },
] as const;
const KEYED_QUEUE = 'quorum.http';
const API_QUEUE = 'all.management';
const DECLARED = [...[...STOMP, ...AMQP10].map(({ queue }) => queue), KEYED_QUEUE, API_QUEUE];
const QUEUES = [...MQTT.map(({ queue }) => queue), ...DECLARED];

export interface ProtocolLoadOptions extends Pick<Job, 'nodes' | 'perSecond' | 'patienceMs'> {
  /** Messages per second with an Idempotency-Key. */
  readonly keyedPerSecond: number;
  /** See `MqttJob`. A client that moves is often not on the node that leads its queue. */
  readonly stayMs: number;
}

export class ProtocolLoad {
  readonly book = new Book();
  private readonly options: ProtocolLoadOptions;
  private publishers: readonly RoamingClient[] = [];
  private consumers: readonly RoamingClient[] = [];

  constructor(options: ProtocolLoadOptions) {
    this.options = options;
  }

  /** Creates the queues and the subscriptions, and then starts the publishers. */
  async start(): Promise<void> {
    const api = apiOf(this.options.nodes[0]!);
    for (const queue of DECLARED) {
      const body = queue.startsWith('quorum.') ? QUORUM_QUEUE : { durable: true };
      await patiently(WAIT_MS_MAX, () => api.ok('PUT', `/api/queues/%2F/${queue}`, body));
    }
    const job = (queue: string, first: number) => ({ ...this.options, book: this.book, queue, first });
    const subscribers = MQTT.map((plan, i) => new MqttSubscriber({ ...job(plan.queue, i + 1), ...plan }));
    this.consumers = [
      ...subscribers,
      ...STOMP.map((plan, i) => new StompConsumer({ ...job(plan.queue, i + 2), ...plan })),
      ...AMQP10.map((plan, i) => new Amqp10Consumer({ ...job(plan.queue, i), ...plan })),
      new StreamingConsumer(job(KEYED_QUEUE, 1)),
      new PollingConsumer(job(API_QUEUE, 0)),
    ];
    await waitFor(() => subscribers.every(({ isSubscribed }) => isSubscribed)).catch(() => {
      throw new Error(['the MQTT clients could not subscribe', ...this.lastFailures].join('\n  '));
    });
    const perSecond = this.options.keyedPerSecond / KEYED_PUBLISHERS;
    this.publishers = [
      ...MQTT.map((plan, i) => new MqttPublisher({ ...job(plan.queue, i), ...plan })),
      ...STOMP.map((plan, i) => new StompPublisher({ ...job(plan.queue, i + 1), ...plan })),
      ...AMQP10.map((plan, i) => new Amqp10Publisher({ ...job(plan.queue, i + 2), ...plan })),
      ...Array.from({ length: KEYED_PUBLISHERS }, (_, i) => new KeyedPublisher({ ...job(KEYED_QUEUE, i), perSecond })),
      new ApiPublisher(job(API_QUEUE, 2)),
      new ApiOperator({ ...job('operator', 1), perSecond: OPERATOR_ROUNDS_PER_SECOND }),
    ];
  }

  /** For each client that has left a node: its name and the last reason. */
  get lastFailures(): readonly string[] {
    return [...this.publishers, ...this.consumers]
      .filter(({ lastFailure }) => lastFailure !== 'none')
      .map(({ name, lastFailure }) => `${name}: ${lastFailure}`);
  }

  /**
   * Resolves when each queue has confirmed and delivered something new.
   * @throws Error with the names of the queues that have not
   */
  async serving(): Promise<void> {
    await untilServing(this.book, QUEUES, true).catch((error: Error) => {
      throw new Error([error.message, ...this.lastFailures].join('\n  '));
    });
  }

  /** Empties the queues and stops all clients. `book.told` then lists the confirmed messages that are lost. */
  async drain(): Promise<void> {
    await Promise.all(this.publishers.map((publisher) => publisher.stop()));
    await untilDelivered(this.book);
    await Promise.all(this.consumers.map((consumer) => consumer.stop()));
    this.book.checkEnd();
  }
}
