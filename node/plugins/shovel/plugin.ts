/** Shovels: each one is a task that forwards messages from a queue or an exchange to another, on any two brokers. */
import type {
  Definitions,
  Host,
  Json,
  Parameter,
  Plugin,
  TaskPlan,
  TaskPlanner,
  TaskReport,
  TaskSource,
} from '../../plugin-api/index.ts';
import { classic } from './classic.ts';
import { component, type Shovel, type Side, shovelOf, type Value } from './definition.ts';
import { DEFAULT_VHOST, namesOf, ownQueueOf, type ShovelConfig, ShovelTask } from './task.ts';

const KIND = 'shovel';
/** The virtual host under which static shovels are listed. */
const STATIC = '';

const settings = {
  shovels: {
    type: 'json',
    default: {},
    isSecret: true,
    summary: 'Static shovels by name, with the keys of dynamic ones',
  },
  predeclared: { type: 'boolean', summary: 'The default of `src-predeclared` and `dest-predeclared`' },
} as const;
type ShovelHost = Host<typeof settings>;

/** Returns why a stored definition cannot run, or null. `upgrade check` asks that for the shovels of the previous release. */
export function shovelProblem(value: Readonly<Record<string, unknown>>): string | null {
  return component.check?.(value as Record<string, Json>) ?? null;
}

export const shovel = {
  name: 'rabbitmq_shovel',
  api: 1,
  description: 'Moves messages between queues, exchanges and brokers',
  settings,
  classic,
  start(host) {
    const { shovels } = host.settings;
    if (typeof shovels !== 'object' || shovels === null || Array.isArray(shovels)) {
      throw new Error('plugins.rabbitmq_shovel.shovels: expected an object with one member for each shovel');
    }
    const statics = Object.entries<Json>(shovels as Record<string, Json>).map(([name, value]) => {
      return { component: KIND, vhost: STATIC, name, value, user: null, isPaused: false };
    });
    host.parameters(component);
    host.planTasks(plannerOf(host, statics));
    addOperations(host);
  },
} satisfies Plugin<typeof settings>;

/** Keeps the plans of unchanged shovels. With many of them, planning all at each change would make the heap grow. */
function plannerOf(host: ShovelHost, statics: readonly Parameter[]): TaskPlanner {
  const known = new WeakMap<object, { readonly key: string; readonly plan: TaskPlan }>();
  return (definitions) =>
    [...statics, ...definitions.parameters(KIND)].map((parameter) => {
      const { vhost, name, user, backend, pauseReason, value } = parameter;
      const keptClusterName = definitions.keptClusterName({ kind: KIND, vhost, name });
      const key = JSON.stringify([vhost, name, user, backend, pauseReason, definitions.clusterName, keptClusterName]);
      const earlier = known.get(Object(value));
      if (earlier?.key === key) return earlier.plan;
      const plan = planOf(host, definitions, parameter, keptClusterName);
      known.set(Object(value), { key, plan });
      return plan;
    });
}

function planOf(host: ShovelHost, definitions: Definitions, parameter: Parameter, keptClusterName: string): TaskPlan {
  const { vhost, name, user, backend, pauseReason } = parameter;
  const type = vhost === STATIC ? 'static' : 'dynamic';
  const failing = (problem: string): TaskPlan => {
    return {
      kind: KIND,
      vhost,
      name,
      config: `${problem} ${keptClusterName}`,
      detail: { type },
      run: (task) => task.setOutage(problem),
    };
  };
  const problem = definitions.problemOf(parameter);
  if (problem !== null) return failing(pauseReason ?? problem);
  const own = shovelOf(parameter.value as Value, host.settings.predeclared);
  const source = sourceOf(definitions, own, ownQueueOf(parameter, keptClusterName));
  const fromSource = { source, ...(own.source.exchange !== undefined && { keptClusterName }) };
  if (pauseReason !== undefined) return { ...failing(pauseReason), ...fromSource };
  const sourceUris = own.source.uris.map((uri) => definitions.uri(uri).shown);
  const { clusterName } = definitions;
  const config: ShovelConfig = { ...own, type, user, backend, clusterName, keptClusterName, sourceUris };
  const task = new ShovelTask(config, async () => {
    if (type === 'dynamic') await host.deleteParameter({ component: KIND, vhost, name });
  });
  const sides = Object.entries({ src: own.source, dest: own.destination }).map(([prefix, side]) => ({
    [`${prefix}_uri`]: definitions.uri(side.uris[0]!).shown,
    [`${prefix}_protocol`]: 'amqp091',
    ...namesOf(prefix, side, '_'),
  }));
  const seconds = own.reconnectSeconds;
  return {
    kind: KIND,
    vhost,
    name,
    config,
    ...fromSource,
    detail: Object.assign({ type }, ...sides),
    retryMs: seconds === undefined ? undefined : Math.ceil(seconds * 1000) || Number.POSITIVE_INFINITY,
    run: (run) => task.run(run),
    cleanUp: async (run, next) =>
      typeof next === 'string' ? undefined : task.cleanUp(run, next as ShovelConfig | null),
  };
}

function sourceOf(definitions: Definitions, shovel: Shovel, ownQueue: string): TaskSource | undefined {
  const endOf = ({ uris, queue }: Side) => {
    const { shown, vhost } = definitions.uri(uris[0]!);
    return { uri: shown, vhost: vhost ?? DEFAULT_VHOST, queue };
  };
  const from = endOf(shovel.source);
  const to = endOf(shovel.destination);
  const queue = from.queue ?? ownQueue;
  // If the queue with this name in this cluster is the destination, the source is on another broker.
  const isDestination = /^amqps?:\/\/(\/|$)/.test(to.uri) && to.vhost === from.vhost && to.queue === queue;
  return isDestination ? undefined : { ...from, queue };
}

function addOperations(host: ShovelHost): void {
  const fields = { vhost: { type: 'vhost' }, name: { type: 'string', isRequired: true, isAudited: true } } as const;
  const find = async (vhost: string, name: string): Promise<TaskReport | undefined> => {
    const named = (await host.listTasks(KIND)).filter((task) => task.name === name);
    return named.find((task) => task.vhost === vhost) ?? named.find((task) => task.vhost === STATIC);
  };
  const missing = 'Shovel with the given name was not found in the virtual host';
  host.operation({
    name: 'shovel_status',
    summary: 'Lists all shovels with their state, last error and counters',
    tag: 'administrator',
    isChange: false,
    run: async () => (await host.listTasks(KIND)).map(rowOf),
  });
  host.operation({
    name: 'restart_shovel',
    summary: 'Restarts a shovel',
    tag: 'administrator',
    isChange: true,
    fields,
    run: async ({ vhost, name }, call) => {
      const task = (await find(vhost, name)) ?? call.refuse(missing);
      await host.restartTask(task).catch((error: Error) => call.refuse(error.message));
    },
  });
  host.operation({
    name: 'delete_shovel',
    summary: 'Deletes a dynamic shovel',
    tag: 'policymaker',
    isChange: true,
    fields,
    run: async ({ vhost, name }, call) => {
      if ((await find(vhost, name))?.vhost !== vhost) call.refuse(missing);
      await host.deleteParameter({ component: KIND, vhost, name });
    },
  });
}

/** The columns of RabbitMQ, followed by Warren's. */
function rowOf({ name, vhost, state, node, detail = {}, lastError, changedAtMs, counters, gauges }: TaskReport): Json {
  const columns = ['protocol', 'queue', 'exchange', 'exchange_key'].flatMap((column) => [
    [`source_${column}`, detail[`src_${column}`] ?? ''],
    [`destination_${column}`, detail[`dest_${column}`] ?? ''],
  ]);
  return {
    name,
    type: detail['type'] ?? '',
    state: state === 'running' ? state : state === 'failed' ? 'terminated' : 'starting',
    source: detail['src_uri'] ?? '',
    vhost,
    destination: detail['dest_uri'] ?? '',
    last_changed: changedAtMs === undefined ? '' : new Date(changedAtMs).toISOString().slice(0, 19).replace('T', ' '),
    termination_reason: state === 'running' ? '' : (lastError ?? ''),
    ...Object.fromEntries(columns),
    node,
    forwarded: counters['forwarded'] ?? 0,
    pending: gauges['unconfirmed'] ?? 0,
    oldest_unconfirmed_ms: gauges['oldest_unconfirmed_ms'] ?? 0,
    last_error: lastError ?? '',
    dropped: counters['unroutable'] ?? 0,
  };
}
