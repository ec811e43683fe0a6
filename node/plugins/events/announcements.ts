/**
 * Opens the event exchange while the plugin `rabbitmq_event_exchange` is enabled, and the log exchange if it is
 * configured. Creates each exchange as soon as its vhost exists.
 */
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import type { NodeAlarms } from '../../alarms/node-alarms.ts';
import type { Broker } from '../../broker/broker.ts';
import type { NodeOptions } from '../../wiring/node-options.ts';
import { createBrokerExchange } from './broker-exchanges.ts';
import { EVENT_EXCHANGE, EventExchange, type EventObserver } from './event-exchange.ts';
import { LOG_EXCHANGE, LogExchange } from './log-exchange.ts';

const EVENT_PLUGIN = 'rabbitmq_event_exchange';

export interface AnnouncementParts {
  readonly options: NodeOptions;
  readonly nodeId: string;
  readonly nodeName: string;
  readonly metadata: MetadataClient;
  readonly broker: Broker;
  readonly alarms: NodeAlarms;
}

export class Announcements {
  private readonly parts: AnnouncementParts;
  private readonly events: EventExchange;
  private readonly eventVhost: string;
  private isStopped = false;
  private isEventsOn = false;
  private unsubscribe: () => void = () => {};

  private constructor(parts: AnnouncementParts) {
    const { options, nodeId, nodeName, metadata, broker, alarms } = parts;
    this.parts = parts;
    this.eventVhost = options.config.values.eventVhost ?? options.config.values.defaultVhost;
    this.events = new EventExchange({
      nodeId,
      nodeName,
      vhost: this.eventVhost,
      view: metadata.view,
      announcer: broker.createAnnouncer(),
      clients: broker.events,
      alarms: broker.alarms,
      alarmNames: () => alarms.names(),
      nowMs: () => options.clock.wallMs(),
    });
  }

  static async start(parts: AnnouncementParts): Promise<Announcements> {
    const announcements = new Announcements(parts);
    await announcements.open();
    return announcements;
  }

  stop(): void {
    const { log } = this.parts.options;
    this.isStopped = true;
    this.unsubscribe();
    if (log instanceof LogExchange) log.connect(null);
    if (this.isEventsOn) this.events.stop();
    this.isEventsOn = false;
  }

  observe(observer: EventObserver | null): void {
    this.events.observe(observer);
  }

  private async open(): Promise<void> {
    const { options, metadata, broker, nodeName } = this.parts;
    const { log, clock, plugins } = options;
    const { defaultVhost } = options.config.values;
    metadata.subscribe({
      onChanges: (changes) => {
        this.events.onChanges(changes);
        for (const { table, key, before } of changes) {
          if (table !== 'vhosts' || before !== null || (key !== defaultVhost && key !== this.eventVhost)) continue;
          // Defer the call, so that nothing is proposed while the metadata applies a command.
          queueMicrotask(() => void this.createExchanges());
        }
      },
    });
    if (log instanceof LogExchange) {
      log.connect({ announcer: broker.createAnnouncer(), nodeName, vhost: defaultVhost, nowMs: () => clock.wallMs() });
    }
    this.unsubscribe = plugins.subscribe(() => this.followPlugin());
    await this.followPlugin();
  }

  private followPlugin(): Promise<void> {
    const isWanted = this.parts.options.plugins.isEnabled(EVENT_PLUGIN) && !this.isStopped;
    if (isWanted && !this.isEventsOn) this.events.start();
    if (!isWanted && this.isEventsOn) this.events.stop();
    this.isEventsOn = isWanted;
    return this.createExchanges();
  }

  /** Creates the missing exchanges. Never rejects, because the node also works without these exchanges. */
  private async createExchanges(): Promise<void> {
    const { hasLogExchange, defaultVhost } = this.parts.options.config.values;
    if (this.isEventsOn) await this.create(this.eventVhost, EVENT_EXCHANGE);
    if (hasLogExchange && !this.isStopped) await this.create(defaultVhost, LOG_EXCHANGE);
  }

  private async create(vhost: string, name: string): Promise<void> {
    const { metadata, options } = this.parts;
    try {
      if (await createBrokerExchange(metadata, vhost, name)) return;
      options.log.warn(`exchange '${name}' is not available until vhost '${vhost}' is created`);
    } catch (error) {
      // A fault: the cluster has no majority, or the disk is full.
      options.log.warn(`exchange '${name}' could not be created`, { error });
    }
  }
}
