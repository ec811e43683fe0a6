/** Trace files, as with RabbitMQ's tracing plugin. */

import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { ClusterTraces } from './cluster-traces.ts';
import { traceMethods } from './methods.ts';
import { settings } from './settings.ts';
import { TRACING_PLUGIN } from './trace.ts';

export const tracing: BuiltIn = {
  name: 'tracing',
  config: settings,
  switches: {
    [TRACING_PLUGIN]: { description: 'Writes traced messages to files', requires: ['rabbitmq_management'] },
  },
  commands: async () => (await import('./commands.ts')).traceCommands,
  serve({ config, clock, log, plugins, name, broker: { topology }, metadata: { view }, questions }, host) {
    const traces = new ClusterTraces({ config, clock, log, plugins, nodeName: name, topology, view, questions });
    questions?.serveAbout('traces', (question) => traces.answer(question));
    host.methods(traceMethods(traces));
    host.routes(async () => (await import('./routes.ts')).traceRoutes(traces));
    host.onStop(() => traces.stop());
  },
};
