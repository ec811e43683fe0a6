/** `warrenctl migrate`: moves a running RabbitMQ to this cluster, or back. Each queue has a task, `bridge.ts`. */
import { OnDemand } from '../../base/on-demand.ts';
import { json } from '../../http/route.ts';
import type { BuiltIn } from '../../plugin-host/built-in.ts';
import { MIGRATION, type Plan } from './plan.ts';

/** An operation may return 1 MiB. */
const LISTED_MAX = 500;

export const migration: BuiltIn = {
  name: 'warren-migration',
  commands: async () => [(await import('./command.ts')).migrateCommand],
  serve(node, host) {
    const steps = new OnDemand(async () => new (await import('./steps.ts')).Steps(node)).get;
    let phase: Plan['phase'] = 'moving';
    host.planTasks((definitions) => {
      const plan = definitions.parameters(MIGRATION).find(({ vhost }) => vhost === '')?.value as Plan | undefined;
      if (plan === undefined || plan.phase === 'ending') return [];
      // A new phase does not restart the tasks, which would repeat the messages in flight.
      phase = plan.phase;
      const config = { amqpUrl: plan.amqpUrl, mayImpersonate: plan.mayImpersonate };
      return plan.queues.map(({ vhost, name }) => ({
        kind: MIGRATION,
        vhost,
        name,
        config,
        run: async (task) => (await import('./bridge.ts')).runBridge(task, config, () => phase),
      }));
    });
    host.operation({
      name: 'migration_step',
      summary: 'Runs a step of `warrenctl migrate`',
      tag: 'administrator',
      isChange: true,
      fields: {
        step: { type: 'string', isRequired: true, summary: 'check, start, finish or abort' },
        url: { type: 'string', default: '', summary: 'The management API of the old broker, with user and password' },
        amqp_url: { type: 'string', summary: 'Its AMQP port, if that differs from what it reports' },
        force: { type: 'boolean', summary: 'Ends the migration although something is left' },
      },
      run: async (input, call) => (await steps()).run(input, call),
    });
    host.operation({
      name: 'migration_status',
      summary: `Returns the state of the migration, with the ${LISTED_MAX} queues that have most left`,
      tag: 'administrator',
      isChange: false,
      run: async () => {
        const { queues, applications, ...rest } = await (await steps()).status();
        const listed = { queues: queues.slice(0, LISTED_MAX), applications: applications.slice(0, LISTED_MAX) };
        return { ...rest, ...listed, queue_count: queues.length };
      },
    });
    host.routes(async () => [
      {
        method: 'GET',
        path: '/api/migration',
        tag: 'administrator',
        summary: 'Returns the progress of the move from another broker.',
        handle: async () => json(await (await steps()).status()),
      },
    ]);
  },
};
