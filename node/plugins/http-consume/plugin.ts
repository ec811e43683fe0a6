/** Consuming through the management API, by long polls and server-sent events. */

import { OnDemand } from '../../base/on-demand.ts';
import { ClientTimers } from '../../base/timers.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { QUESTION_SUBJECT } from './context.ts';
import { httpConsumeSettings, settings } from './settings.ts';

export const httpConsume: BuiltIn = {
  name: 'http_consume',
  config: settings,
  serve({ config, log, nodeId, metadata: { view }, questions, broker, frontEnds }, host) {
    const isListening = (): boolean => frontEnds.isListening;
    const values = { ...config.values, ...config.read(httpConsumeSettings) };
    const timers = new ClientTimers(broker.clock);
    const context = { nodeId, values, broker, view, questions, timers, log, isListening };
    const consumers = new OnDemand(async () => new (await import('./service.ts')).HttpConsumers(context));
    // Serve the questions from the start: after a restart, other nodes ask about the tokens of the previous process.
    questions?.serveAbout(QUESTION_SUBJECT, async (question) =>
      JSON.stringify(await (await consumers.get()).settling.answer(question)),
    );
    host.routes(async () => (await import('./routes.ts')).consumeRoutes(consumers.get));
    // End the responses before the management plugin closes its ports.
    host.whileEnabled(null, (stops) => void stops.own(consumers));
  },
};
