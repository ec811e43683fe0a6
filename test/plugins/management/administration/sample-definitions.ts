/** A definitions file with one object of each kind in the virtual host `team`. */
import { ALL_PERMISSIONS } from './steps.ts';

export const SECRET = 'planted-secret';

const vhost = 'team';
const policy = { pattern: '^q', definition: { 'max-length': 10 } };

export const SAMPLE_DEFINITIONS = {
  vhosts: [{ name: vhost, description: 'A team', tags: ['a'], default_queue_type: 'classic' }],
  users: [{ name: 'ann', password: 'pw', tags: ['management'], limits: { 'max-channels': 5 } }, { name: 'idle' }],
  permissions: ['ann', 'guest'].map((user) => ({ user, vhost, ...ALL_PERMISSIONS })),
  topic_permissions: [{ user: 'ann', vhost, exchange: 'x', write: '.*', read: '.*' }],
  parameters: [
    { component: 'shovel', vhost, name: 's', value: { 'src-uri': `amqp://ann:${SECRET}@source.invalid` } },
    { component: 'operator_policy', vhost, name: 's', value: policy },
    { component: 'vhost-limits', vhost, name: 'limits', value: { 'max-queues': 2 } },
  ],
  global_parameters: [{ name: 's', value: { a: 1 } }],
  policies: [{ vhost, name: 's', ...policy }],
  queues: [{ vhost, name: 'q', arguments: { 'x-max-priority': 3 } }],
  exchanges: [{ vhost, name: 'x', type: 'topic' }],
  bindings: [{ vhost, source: 'x', destination: 'q', routing_key: '#' }],
};

const NAMES: Readonly<Record<string, string>> = {
  vhost,
  user: 'ann',
  username: 'ann',
  component: 'shovel',
  exchange: 'x',
  source: 'x',
  queue: 'q',
  destination: 'q',
  dtype: 'q',
};

/** Fills the parameters of a route's path from `names`, and the others with the names of the sample objects. */
export function samplePath(path: string, names: Readonly<Record<string, string>> = {}): string {
  const fallback = path.includes('/queue') ? 'q' : path.includes('/exchange') ? 'x' : 's';
  return path.replace(/:(\w+)/g, (_match, name: string) => encodeURIComponent(names[name] ?? NAMES[name] ?? fallback));
}
