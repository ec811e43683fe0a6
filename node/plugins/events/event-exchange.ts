/**
 * The event exchange: tells clients what happens in the cluster, as RabbitMQ's plugin rabbitmq_event_exchange does.
 *
 * Every node sees all changes of the metadata, but only the live node with the lowest id publishes them. All nodes
 * agree on that node, because liveness is part of the metadata. Events of clients are published by the client's node.
 * While nothing is bound to the exchange and there is no observer, no event is made.
 */
import type { Change } from '../../../cluster/metadata/definitions.ts';
import type { MetadataListener, MetadataView } from '../../../cluster/metadata-client.ts';
import type { FieldTable } from '../../../proto/amqp091/field-table.ts';
import type { AlarmBoard, AlarmListener } from '../../broker/alarms/alarm-board.ts';
import type {
  ClientConnection,
  ClientEventListener,
  ClientEvents,
  LoginEvent,
} from '../../broker/front-end/front-end.ts';
import type { Identity } from '../../broker/front-end/session.ts';
import type { AnnouncedMessage, Announcer } from '../../broker/publishing/announcer.ts';
import type { SubscribeRequest } from '../../broker/queue/queue.ts';
import { channelEvent, connectionEvent, consumerEvent, loginEvent } from './client-event-values.ts';
import { eventsOfChange } from './definition-events.ts';
import { type BrokerEvent, event } from './event.ts';

const NO_BODY = Buffer.alloc(0);
export const EVENT_EXCHANGE = 'amq.rabbitmq.event';

export type EventObserver = (event: BrokerEvent, nowMs: number) => void;

export interface EventExchangeParts {
  readonly nodeId: string;
  readonly nodeName: string;
  readonly vhost: string;
  readonly view: MetadataView;
  readonly announcer: Announcer;
  readonly clients: ClientEvents;
  readonly alarms: AlarmBoard;
  /** Names of the alarms of this node: memory, disk. */
  alarmNames(): readonly string[];
  /** Wall clock milliseconds. */
  nowMs(): number;
}

export class EventExchange implements MetadataListener, ClientEventListener, AlarmListener {
  private readonly parts: EventExchangeParts;
  private isWanted = false;
  private isOpen = false;
  private observer: EventObserver | null = null;
  private raisedAlarms: readonly string[] = [];

  constructor(parts: EventExchangeParts) {
    this.parts = parts;
  }

  /** Starts to publish events. Subscribe this object to the metadata after the broker has subscribed. */
  start(): void {
    this.change(true, this.observer);
  }

  stop(): void {
    this.change(false, this.observer);
  }

  /**
   * Sets the observer. It gets the events of this node and all changes of the metadata, even if the exchange is not
   * open.
   */
  observe(observer: EventObserver | null): void {
    this.change(this.isOpen, observer);
  }

  onChanges(changes: readonly Change[]): void {
    if (!this.isOpen && this.observer === null) return;
    if (changes.some(({ table }) => table === 'bindings' || table === 'exchanges')) this.updateWanted();
    const isPublished = this.isWanted && this.isPublisher();
    if (!isPublished && this.observer === null) return;
    for (const change of changes) this.announce(() => eventsOfChange(change), isPublished);
  }

  onLogin(login: LoginEvent): void {
    this.announce(() => [loginEvent(login)]);
  }

  onConnection(connection: ClientConnection, isOpen: boolean): void {
    const status = connection.status();
    this.announce(() => [connectionEvent(status, this.parts.nodeName, isOpen)]);
  }

  onChannel(identity: Identity, channelNumber: number, isOpen: boolean): void {
    this.announce(() => [channelEvent(identity, channelNumber, isOpen)]);
  }

  onConsumer(identity: Identity, queue: string, consumer: SubscribeRequest, isCreated: boolean): void {
    this.announce(() => [consumerEvent(identity, queue, consumer, isCreated)]);
  }

  onAlarm(): void {
    const names = this.parts.alarmNames();
    const node = this.parts.nodeName;
    for (const source of ['memory', 'disk']) {
      const isRaised = names.includes(source);
      if (isRaised === this.raisedAlarms.includes(source)) continue;
      this.announce(() => [event(`alarm.${isRaised ? 'set' : 'cleared'}`, { source, node })]);
    }
    this.raisedAlarms = names;
  }

  private change(isOpen: boolean, observer: EventObserver | null): void {
    const { alarms } = this.parts;
    this.isOpen = isOpen;
    this.observer = observer;
    this.raisedAlarms = this.parts.alarmNames();
    alarms.unsubscribe(this);
    if (isOpen || observer !== null) alarms.subscribe(this);
    this.updateWanted();
  }

  private announce(make: () => readonly BrokerEvent[], isPublished = this.isWanted): void {
    const nowMs = this.parts.nowMs();
    if (this.observer !== null) for (const made of make()) this.observer(made, nowMs);
    if (!isPublished) return;
    const messages = (): readonly AnnouncedMessage[] => make().map((made) => messageOf(made, nowMs));
    this.parts.announcer.announce({ vhost: this.parts.vhost, exchange: EVENT_EXCHANGE, messages });
  }

  private updateWanted(): void {
    const { announcer, vhost, clients } = this.parts;
    this.isWanted = this.isOpen && announcer.isWanted(vhost, EVENT_EXCHANGE);
    clients.listener = this.isWanted || this.observer !== null ? this : null;
  }

  private isPublisher(): boolean {
    const { view, nodeId } = this.parts;
    for (const node of view.rows('nodes')) if (node.isUp !== false && node.nodeId < nodeId) return false;
    return true;
  }
}

/** Converts an event to a message. The body is empty: everything is in the headers. */
function messageOf({ key, headers }: BrokerEvent, nowMs: number): AnnouncedMessage {
  const stamped: FieldTable = [...headers, ['timestamp_in_ms', { t: 'l', v: nowMs }]];
  const properties = { headers: stamped, deliveryMode: 2, timestamp: Math.floor(nowMs / 1000) };
  return { routingKey: key, properties, body: NO_BODY };
}
