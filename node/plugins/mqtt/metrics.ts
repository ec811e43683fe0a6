/** Retained MQTT messages. Only the leader of their queue counts them, so the values of all nodes can be added. */
import { counter, gauge } from '../../base/metric.ts';
import type { Metric } from '../../plugin-api/metric.ts';

export function retainedMetrics({ count, bytes, refusedCount } = { count: 0, bytes: 0, refusedCount: 0 }): Metric[] {
  return [
    gauge('warren_mqtt_retained_messages', 'Retained MQTT messages', count),
    gauge('warren_mqtt_retained_bytes', 'Size of the retained MQTT messages, with topics and properties', bytes),
    counter('warren_mqtt_retained_refused_total', 'MQTT messages that could not be retained', refusedCount),
  ];
}
