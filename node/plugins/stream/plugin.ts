/** RabbitMQ's stream protocol. The streams themselves belong to the core. */
import { OnDemand } from '../../base/on-demand.ts';
import { tcpPlans } from '../../network/ports/port-plans.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { alwaysOn } from '../../plugin-host/catalogue.ts';
import { PROTOCOL } from './context.ts';
import { addOperations, QUESTION_SUBJECT } from './operations.ts';
import { settings, streamPorts } from './settings.ts';

export const stream: BuiltIn = {
  name: 'stream',
  config: settings,
  switches: {
    rabbitmq_stream: { description: 'Stream protocol on port 5552', settingGroup: 'stream' },
    rabbitmq_stream_management: alwaysOn('Routes under /api/stream', 'rabbitmq_management', 'rabbitmq_stream'),
  },
  embed(node) {
    node.setDefault('stream.listeners.tcp.default', `${node.address}:0`, 'stream.listeners.tcp');
    if (node.options['stream'] === true) node.enable('rabbitmq_stream');
  },
  commands: async () => (await import('./operators/commands.ts')).streamCommands,
  serve(node, host) {
    const plans = tcpPlans(PROTOCOL, node.config.read(streamPorts));
    const service = host.protocol({
      name: PROTOCOL,
      ports: [{ plugin: 'rabbitmq_stream', connectionProtocol: PROTOCOL, plans }],
      start: async (context) => (await import('./start.ts')).startStream(node, context),
    });
    host.metrics('stream_error_metrics', () => service.loaded?.metrics() ?? []);
    const admin = new OnDemand(async () => new (await import('./operators/stream-admin.ts')).StreamAdmin(node));
    node.questions?.serveAbout(QUESTION_SUBJECT, async (question) =>
      JSON.stringify((await admin.get()).answer(question)),
    );
    host.routes(async () => (await import('./operators/routes.ts')).streamRoutes(await admin.get()));
    addOperations(host, admin.get);
  },
};
