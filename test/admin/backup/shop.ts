/** A broker with the application `shop`, the steps with which a test changes it, and its state as a flat table. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { connect } from 'amqplib';
import { control, type LocalNode } from '../../clustered/support/local-cluster.ts';
import { startApiNode } from '../../plugins/management/support/api.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { fill, numbers } from './support.ts';

export type Broker = Awaited<ReturnType<typeof startBroker>>;
/** A text is a command of warrenctl, whose words have no spaces. */
export type Step = string | ((broker: Broker) => Promise<unknown>);
/** The definitions and queues of a broker, by kind and name, such as `policy jobs`. */
export type State = Readonly<Record<string, unknown>>;

const ALL = { vhost: 'shop', write: '.*', read: '.*' };
export const JOBS = { 'ha-mode': 'all', 'max-length': 50, 'dead-letter-exchange': 'amq.fanout' };
export const SHOVEL = { 'src-uri': 'amqp:///shop', 'src-queue': 'in', 'dest-uri': 'amqp:///shop', 'dest-queue': 'out' };

export async function startBroker(context: TestContext, config: object = {}) {
  const dataDir = temporaryFolder('situation');
  const plugins = ['rabbitmq_shovel', 'rabbitmq_federation'];
  const { node, api, amqpUrl } = await startApiNode(context, { dataDir, admin: true, plugins, config: { ...config } });
  return { ...(node as unknown as LocalNode), cookieFile: join(dataDir, '.erlang.cookie'), api, amqpUrl };
}

export async function play(broker: Broker, steps: readonly Step[]): Promise<void> {
  for (const step of steps) await (typeof step === 'string' ? control(broker, ...step.split(' ')) : step(broker));
}

export const policy = (name: string, pattern: string, definition: object, priority = 0): Step =>
  `set_policy -p shop --priority ${priority} ${name} ${pattern} ${JSON.stringify(definition)}`;

export const shovel = (changes: object = {}): Step =>
  `set_parameter -p shop shovel link ${JSON.stringify({ ...SHOVEL, ...changes })}`;

/** Declares a durable queue, and publishes to it. */
export const queue =
  (name: string, messageCount = 0, vhost = 'shop'): Step =>
  async ({ amqpUrl }) => {
    const connection = await connect(`${amqpUrl}/${encodeURIComponent(vhost)}`);
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue(name);
    await fill(channel, name, numbers(messageCount));
    await connection.close();
  };

export const request =
  (method: string, path: string, body: object = {}): Step =>
  ({ api }) =>
    api.ok(method, `/api/${path}`, body);

export const EMPTY_SHOP: readonly Step[] = ['add_vhost shop', 'set_permissions -p shop guest .* .* .*'];
export const UPSTREAM: Step = 'set_parameter -p shop federation-upstream far {"uri":"amqp:///shop","queue":"out"}';

/** One item of every kind that a restore decides on. */
export const SHOP: readonly Step[] = [
  request('POST', 'definitions', {
    vhosts: [{ name: 'shop' }],
    users: [
      { name: 'app', password: 'secret', tags: 'policymaker' },
      { name: 'former', password: 'secret', tags: 'administrator' },
    ],
    permissions: ['guest', 'app', 'former'].map((user) => ({ ...ALL, user, configure: '.*' })),
    topic_permissions: [{ ...ALL, user: 'app', exchange: 'amq.topic' }],
    global_parameters: [{ name: 'mqtt_port_to_vhost_mapping', value: { 1: 'shop' } }],
    parameters: [
      ['vhost-limits', 'limits', { 'max-connections': 100 }],
      ['operator_policy', 'cap', { pattern: '^capped', definition: { 'max-length': 1 } }],
    ].map(([component, name, value]) => ({ vhost: 'shop', component, name, value })),
    policies: [{ vhost: 'shop', name: 'jobs', pattern: '^jobs', definition: JOBS }],
    queues: ['jobs', 'in', 'out'].map((name) => ({ vhost: 'shop', name, durable: true })),
    bindings: [
      { vhost: 'shop', source: 'amq.direct', destination: 'jobs', destination_type: 'queue', routing_key: 'job' },
    ],
  }),
  queue('jobs', 5),
  shovel(),
  UPSTREAM,
];

/** Leaves out what differs between any two clusters: the user `guest`, and their names. */
export async function stateOf({ api }: Broker): Promise<State> {
  const all = await api.ok('GET', '/api/definitions');
  const state: Record<string, unknown> = {};
  const add = (rows: readonly Record<string, string>[], keyOf: (row: Record<string, string>) => string): void => {
    for (const row of rows) {
      assert.ok(!(keyOf(row) in state), keyOf(row));
      if (!/^(user guest|global .*cluster_.*)$/.test(keyOf(row))) state[keyOf(row)] = row;
    }
  };
  add(all.vhosts, ({ name }) => `vhost ${name}`);
  add(all.users, ({ name }) => `user ${name}`);
  add(all.permissions, ({ user, vhost }) => `permission ${user} ${vhost}`);
  add(all.topic_permissions, ({ user }) => `topics ${user}`);
  add(all.global_parameters, ({ name }) => `global ${name}`);
  add(all.parameters, ({ component, name }) => `${component} ${name}`);
  add(all.policies, ({ name }) => `policy ${name}`);
  add(all.bindings, ({ source, destination }) => `binding ${source} ${destination}`);
  // The list of all queues can be older than the last message.
  for (const { vhost, name } of all.queues) {
    const { type, messages, ...rest } = await api.ok('GET', `/api/queues/${encodeURIComponent(vhost)}/${name}`);
    state[`queue ${name}`] = { type, messages };
    state[`settings ${name}`] = rest.effective_policy_definition;
  }
  return state;
}
