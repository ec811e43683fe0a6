/** The event exchange, the events for `consume_event_stream`, and the log exchange. */

import { numberOf } from '../../admin/admin-codec.ts';
import { question } from '../../admin/method-kinds.ts';
import { OnDemand } from '../../base/on-demand.ts';
import type { BuiltIn, BuiltInHost, ServedNode } from '../../plugin-host/built-in.ts';
import { keepExchange } from './broker-exchanges.ts';
import { EVENT_EXCHANGE, EventExchange } from './event-exchange.ts';
import { LOG_EXCHANGE, publishedLog } from './log-exchange.ts';
import { resumeEvents, saveEvents } from './saved-events.ts';
import { eventSettings, settings } from './settings.ts';

const EVENT_PLUGIN = 'rabbitmq_event_exchange';

export const events: BuiltIn = {
  name: 'events',
  config: settings,
  switches: { [EVENT_PLUGIN]: { description: 'Publishes events to amq.rabbitmq.event' } },
  async serve(node, host) {
    await serveEvents(node, host);
    if (node.config.read(eventSettings).hasLogExchange) await serveLog(node, host);
  },
};

/** It does not wait for the ports, because imported definitions may bind queues to the exchange, and cause events. */
async function serveEvents(node: ServedNode, host: BuiltInHost): Promise<void> {
  const { config, clock, plugins, nodeId, name, metadata, broker, alarms } = node;
  const vhost = config.read(eventSettings).eventVhost ?? config.values.defaultVhost;
  const announcer = broker.createAnnouncer();
  const place = { announcer, vhost, dataDir: node.stores.dataDir, log: node.log };
  await resumeEvents(place);
  host.onStop(() => saveEvents(place));
  const exchange = new EventExchange({
    nodeId,
    nodeName: name,
    vhost,
    view: metadata.view,
    announcer,
    clients: broker.events,
    alarms: broker.alarms,
    alarmNames: () => alarms.names(),
    nowMs: () => clock.wallMs(),
  });
  metadata.subscribe(exchange);
  const tail = new OnDemand(
    async () => new (await import('./event-tail.ts')).EventTail((observer) => exchange.observe(observer)),
  );
  host.methods({
    ReadEvents: question(async (_operations, request) => ({ ...(await tail.get()).read(numberOf(request, 'cursor')) })),
  });
  let isOn = false;
  const create = keepExchange(node, vhost, EVENT_EXCHANGE, () => isOn);
  const turn = (isWanted: boolean): Promise<void> => {
    if (isWanted && !isOn) exchange.start();
    if (!isWanted && isOn) exchange.stop();
    isOn = isWanted;
    return create();
  };
  host.onStop(() => turn(false));
  host.onStop(plugins.subscribe(() => turn(plugins.isEnabled(EVENT_PLUGIN))));
  await turn(plugins.isEnabled(EVENT_PLUGIN));
}

async function serveLog(node: ServedNode, host: BuiltInHost): Promise<void> {
  const { config, clock, log, name, broker } = node;
  const vhost = config.values.defaultVhost;
  const target = { announcer: broker.createAnnouncer(), nodeName: name, vhost, nowMs: () => clock.wallMs() };
  log.copy = publishedLog(config.read(eventSettings).logExchangeLevel, target);
  host.onStop(() => {
    log.copy = null;
  });
  await keepExchange(node, vhost, LOG_EXCHANGE, () => log.copy !== null)();
}
