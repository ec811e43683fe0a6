/** Starts to record the timeline of a node. The code that reads it is loaded on first use. */
import type { NodeParts } from '../node-parts.ts';
import type { Inspection } from './inspection.ts';
import { Timeline } from './timeline.ts';

export function startInspection(parts: NodeParts): () => Promise<Inspection> {
  const { config, clock, log, name, metadata, broker, stores, alarms, peers } = parts;
  const { view } = metadata;
  const nowMs = (): number => clock.wallMs();
  const timeline = new Timeline({ nodeName: name, view, alarmNames: () => alarms.names(), nowMs });
  metadata.subscribe(timeline);
  broker.alarms.subscribe(timeline);
  const load = async (): Promise<Inspection> => {
    const { Inspection } = await import('./inspection.ts');
    return new Inspection({ nodeId: stores.nodeId, view, config, recentLog: log.recent, timeline, peers, nowMs });
  };
  parts.questions?.serveAbout('inspection', async (question) => JSON.stringify(await (await load()).answer(question)));
  return load;
}
