/**
 * Compares what a user may do with the existing queues and exchanges of a virtual host, before and after its
 * permissions change. It asks `InternalPermissions`, which also decides for clients.
 */
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { count } from '../../base/words.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../../broker/base/names.ts';
import { type Comparison, countedByKind, differences, effect, type Outcome, type Settings } from './outcome.ts';
import type { Effect, PreviewedObject } from './preview.ts';

const RIGHTS = ['configure', 'write', 'read'] as const;
const ACTIONS = {
  queue: { configure: 'declare or delete', write: 'bind', read: 'consume or purge' },
  exchange: { configure: 'declare or delete', write: 'publish', read: 'bind from it' },
} as const;

export async function comparePermissions(
  { user, vhost }: { readonly user: string; readonly vhost: string },
  { before, after, survey, slices }: Comparison,
): Promise<Outcome> {
  let isTooComplex = false;
  const current = new InternalPermissions(before, () => {});
  const next = new InternalPermissions(after, () => {
    isTooComplex = true;
  });
  const rightsOn = (permissions: InternalPermissions, name: string): Settings =>
    Object.fromEntries(RIGHTS.map((right) => [right, permissions.isAllowed(user, vhost, right, name) ? 'yes' : 'no']));

  const objects: PreviewedObject[] = [];
  for (const kind of ['queue', 'exchange'] as const) {
    for (const { name } of [...(kind === 'queue' ? before.queuesOf(vhost) : before.exchangesOf(vhost))]) {
      await slices.pause();
      const checked = name === '' ? DEFAULT_EXCHANGE_ALIAS : name;
      const changes = differences(rightsOn(current, checked), rightsOn(next, checked));
      const lost = RIGHTS.filter((right) => changes.some(({ setting, to }) => setting === right && to === 'no'));
      const effects = lost.map((right) => effect('warning', `loses-${right}`, `Cannot ${ACTIONS[kind][right]}.`));
      if (changes.length > 0) objects.push({ kind, name, changes, effects, dropped_messages: 0 });
    }
  }

  const effects: Effect[] = [];
  if (isTooComplex)
    effects.push(effect('warning', 'too-complex', 'A pattern takes too many steps for some names, and refuses them.'));
  if (!current.mayEnterVhost(user, vhost))
    effects.push(effect('note', 'gains-access', 'The user will be able to connect to the virtual host.'));
  if (!next.mayEnterVhost(user, vhost))
    effects.push(effect('warning', 'loses-access', 'The user will not be able to connect to the virtual host.'));
  if (objects.some((object) => object.effects.length > 0)) {
    const connections = await survey.clients('connections', ['user', 'vhost'], null);
    const { length } = connections.filter((row) => row['user'] === user && row['vhost'] === vhost);
    const sentence = `The user has ${count(length, 'open connection')}. Consumers continue, but a refused operation closes its channel.`;
    if (length > 0) effects.push(effect('warning', 'connected', sentence));
  }
  return { summary: summaryOf(objects), effects, objects };
}

function summaryOf(objects: readonly PreviewedObject[]): string {
  const parts = Object.entries({ gains: 'yes', loses: 'no' }).flatMap(([verb, value]) => {
    const changed = objects.filter(({ changes }) => changes.some(({ to }) => to === value));
    return changed.length === 0 ? [] : [`${verb} rights on ${countedByKind(changed)}`];
  });
  return parts.length === 0
    ? 'Changes no rights on existing queues and exchanges.'
    : `The user ${parts.join(', and ')}.`;
}
