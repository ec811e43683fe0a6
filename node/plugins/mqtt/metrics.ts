/** The metrics of MQTT. Only one node counts each session and each retained message, so the values of all nodes can be added. */
import { SESSION_QUEUE_KINDS, sessionQueueName } from '../../../cluster/metadata/mqtt/apply-session.ts';
import { STALE_AFTER_MS, staleForMs } from '../../admin/mqtt-sessions.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import { counter, gauge } from '../../base/metric.ts';
import type { Metric } from '../../plugin-api/metric.ts';
import type { ClientHistory } from './history.ts';
import { PROTOCOL_LABELS } from './interfaces/operators.ts';

export function retainedMetrics({ count, bytes, refusedCount } = { count: 0, bytes: 0, refusedCount: 0 }): Metric[] {
  return [
    gauge('warren_mqtt_retained_messages', 'Retained MQTT messages', count),
    gauge('warren_mqtt_retained_bytes', 'Size of the retained MQTT messages, with topics and properties', bytes),
    counter('warren_mqtt_retained_refused_total', 'MQTT messages that could not be retained', refusedCount),
  ];
}

/** The leader of the metadata counts the offline sessions, and the leader of a queue counts it if it is stale. */
export function sessionMetrics({ broker, metadata, time }: NodeParts, history: ClientHistory): Metric[] {
  const nowMs = time.nowMs();
  const connected = Object.values(PROTOCOL_LABELS).reduce(
    (sum, label) => sum + broker.connections.countOfProtocol(label),
    0,
  );
  let offline = 0;
  let stale = 0;
  for (const { vhost, clientId, disconnectedAtMs } of metadata.view.rows('mqttSessions')) {
    if (disconnectedAtMs === null) continue;
    offline++;
    if (nowMs - disconnectedAtMs < STALE_AFTER_MS) continue;
    for (const kind of SESSION_QUEUE_KINDS) {
      const queue = broker.topology.vhosts.get(vhost)?.queues.get(sessionQueueName(clientId, kind))?.queue;
      if (queue?.isLed && queue.readyCount > 0 && staleForMs(metadata.view, queue.definition, nowMs) !== null) stale++;
    }
  }
  return [
    gauge('warren_mqtt_sessions', 'MQTT sessions by state', [
      { labels: { state: 'connected' }, value: connected },
      { labels: { state: 'offline' }, value: metadata.status?.isLeader === false ? 0 : offline },
    ]),
    gauge(
      'warren_mqtt_stale_queues',
      'Queues that collect messages for MQTT clients that have been offline for a week',
      stale,
    ),
    counter('warren_mqtt_wills_total', 'Wills of MQTT clients that the node has published', history.willCount),
    counter(
      'warren_mqtt_takeovers_total',
      'MQTT connections that another one with their client id has replaced',
      history.takeoverCount,
    ),
  ];
}
