/** Starts to record the timeline of a node. The code that reads it is loaded on first use. */
import type { NodeParts } from '../../wiring/node-operations.ts';
import type { Inspection } from './inspection.ts';
import { Timeline } from './timeline.ts';

export function startInspection(parts: NodeParts): () => Promise<Inspection> {
  const { options, name, metadata, broker, stores, alarms, peers } = parts;
  const { config, recentLog, clock } = options;
  const { view } = metadata;
  const nowMs = (): number => clock.wallMs();
  const timeline = new Timeline({ nodeName: name, view, alarmNames: () => alarms.names(), nowMs });
  metadata.subscribe(timeline);
  broker.alarms.subscribe(timeline);
  return async () => {
    const { Inspection } = await import('./inspection.ts');
    return new Inspection({ nodeId: stores.nodeId, view, config, recentLog, timeline, peers, nowMs });
  };
}
