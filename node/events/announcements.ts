/**
 * Opens the event exchange while the plugin `rabbitmq_event_exchange` is enabled, and the log exchange if it is
 * configured.
 */
import type { MetadataClient } from '../../cluster/metadata-client.ts';
import type { NodeAlarms } from '../alarms/node-alarms.ts';
import type { Broker } from '../broker/broker.ts';
import type { NodeOptions } from '../node-options.ts';
import { createBrokerExchange } from './broker-exchanges.ts';
import { EVENT_EXCHANGE, EventExchange } from './event-exchange.ts';
import { LOG_EXCHANGE, LogExchange } from './log-exchange.ts';

const EVENT_PLUGIN = 'rabbitmq_event_exchange';
const DEFAULT_VHOST = '/';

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
  private isEventsOn = false;
  private unsubscribe: () => void = () => {};

  private constructor(parts: AnnouncementParts) {
    const { options, nodeId, nodeName, metadata, broker, alarms } = parts;
    this.parts = parts;
    this.events = new EventExchange({
      nodeId,
      nodeName,
      vhost: options.config.values.eventVhost,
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
    this.unsubscribe();
    if (log instanceof LogExchange) log.connect(null);
    if (this.isEventsOn) this.events.stop();
    this.isEventsOn = false;
  }

  private async open(): Promise<void> {
    const { options, metadata, broker, nodeName } = this.parts;
    const { log, clock, plugins } = options;
    metadata.subscribe({
      onChanges: (changes) => {
        if (this.isEventsOn) this.events.onChanges(changes);
      },
    });
    this.unsubscribe = plugins.subscribe(() => this.followPlugin());
    await this.followPlugin();
    if (!(log instanceof LogExchange) || !(await this.create(DEFAULT_VHOST, LOG_EXCHANGE))) return;
    log.connect({
      announcer: broker.createAnnouncer(),
      nodeName,
      vhost: DEFAULT_VHOST,
      nowMs: () => clock.wallMs(),
    });
  }

  /** Never fails: without the exchange, the node works as usual. */
  private async followPlugin(): Promise<void> {
    const { plugins, config } = this.parts.options;
    const isWanted = plugins.isEnabled(EVENT_PLUGIN);
    if (isWanted && !this.isEventsOn && (await this.create(config.values.eventVhost, EVENT_EXCHANGE))) {
      if (!this.isEventsOn && plugins.isEnabled(EVENT_PLUGIN)) this.events.start();
      this.isEventsOn = plugins.isEnabled(EVENT_PLUGIN);
    } else if (!isWanted && this.isEventsOn) {
      this.events.stop();
      this.isEventsOn = false;
    }
  }

  private async create(vhost: string, name: string): Promise<boolean> {
    const { metadata, options } = this.parts;
    try {
      if (await createBrokerExchange(metadata, vhost, name)) return true;
      options.log.warn(`exchange '${name}' is not available: vhost '${vhost}' does not exist`);
    } catch (error) {
      options.log.warn(`exchange '${name}' could not be created`, { error });
    }
    return false;
  }
}
