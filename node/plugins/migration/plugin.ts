/**
 * `warrenctl migrate`: moves a running RabbitMQ to this cluster, or back. Every node follows the stored state (plan.ts):
 * it relays or holds its clients, and offers to run the task of each cutover.
 *
 * `warrenctl upgrade check` is here too, because it shares the checks of `migrate check`.
 */
import { OnDemand } from '../../base/on-demand.ts';
import { json } from '../../http/route.ts';
import type { TaskPlan } from '../../plugin-api/index.ts';
import type { BuiltIn, ServedNode } from '../../plugin-host/built-in.ts';
import { copiedVhost } from './copied-vhost.ts';
import { abortedVhosts, allStored, doorOf, isHolding, MIGRATION, RELAYED, stored } from './plan.ts';
import { type Door, Relays } from './relays.ts';

/** An operation may return 1 MiB. */
const LISTED_MAX = 500;

export const migration: BuiltIn = {
  name: 'warren-migration',
  commands: async () => [
    (await import('./command.ts')).migrateCommand,
    (await import('./upgrade/command.ts')).upgradeCommand,
  ],
  serve(node, host) {
    const relays = new Relays(node);
    const steps = new OnDemand(async () => new (await import('./steps.ts')).Steps(node, relays)).get;
    node.metadata.subscribe({
      onChanges(changes) {
        const rows = changes.flatMap((it) => (it.table === 'parameters' ? (it.after ?? it.before)! : []));
        if (rows.some(({ component }) => component === MIGRATION)) follow(node, relays);
      },
    });
    follow(node, relays);
    node.questions?.serveAbout(RELAYED, () => JSON.stringify({ clients: relays.list() }));
    host.planTasks(() => cutovers(node, relays));
    host.operation({
      name: 'migration_step',
      summary: 'Runs a step of `warrenctl migrate`',
      tag: 'administrator',
      isChange: true,
      fields: {
        step: { type: 'string', isRequired: true, summary: 'check, start, finish, abort or release' },
        url: { type: 'string', default: '', summary: 'The management API of the old broker, with user and password' },
        amqp_url: { type: 'string', summary: 'Its AMQP port, if that differs from what it reports' },
        mqtt_url: { type: 'string', summary: 'Its MQTT port, likewise' },
        stomp_url: { type: 'string', summary: 'Its STOMP port, likewise' },
        allow_plain_text: { type: 'boolean', summary: 'Lets TLS clients and the cutover use its ports without TLS' },
        only_vhost: { type: 'string', summary: 'Limits finish, abort or release to one virtual host' },
        unordered: { type: 'boolean', summary: 'Clients do not wait for the backlog' },
        close: { type: 'boolean', summary: 'finish closes the virtual hosts of the old broker' },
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
        const status = await (await steps()).status();
        const lists = Object.entries(status).map(([key, it]) => [
          key,
          Array.isArray(it) ? it.slice(0, LISTED_MAX) : it,
        ]);
        return { ...Object.fromEntries(lists), queue_count: status.queues.length };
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

function follow(node: ServedNode, relays: Relays): void {
  const { broker } = node;
  const { view } = node.metadata;
  const access = stored(view, 'access');
  const doors = new Map<string, Door>(abortedVhosts(view).map((vhost) => [vhost, { state: 'aborted' }]));
  const backlogs = new Map<string, ReadonlySet<string> | 'all'>();
  for (const [vhost, progress] of access === null ? [] : allStored(view, 'progress')) {
    const door = doorOf(progress, access!.targets);
    if (door !== null) doors.set(vhost, door);
    else if (isHolding(progress)) backlogs.set(vhost, progress.held === 'all' ? 'all' : new Set(progress.held));
  }
  broker.peerAlarms.awaitBacklogs(backlogs);
  broker.copiedVhosts = new Map(
    [...doors].map(([vhost, door]) => [vhost, copiedVhost(node, relays.failover, vhost, door)]),
  );
  broker.convertedQueues = new Set(stored(view, 'converted'));
  relays.set(doors);
}

function cutovers(node: ServedNode, { failover }: Relays): readonly TaskPlan[] {
  const { view } = node.metadata;
  const access = stored(view, 'access');
  if (access === null) return [];
  return [...allStored(view, 'wish')]
    .filter(([vhost, { side }]) => side === 'warren' || stored(view, 'progress', vhost)?.phase !== 'relaying')
    .map(([vhost, wish]) => ({
      kind: MIGRATION,
      vhost,
      name: 'cutover',
      config: [access, wish],
      run: async (task) => new (await import('./cutover.ts')).Cutover(node, task, access, wish, failover).run(),
    }));
}
