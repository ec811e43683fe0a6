/** Names the bindings that the topic permissions of users suspend or resume, for a preview and after the change. */
import type { TopicPermissionDefinition } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { Slices } from '../../base/slices.ts';
import { count } from '../../base/words.ts';
import type { Binding } from '../../broker/exchange/binding.ts';
import { bindingsUnder, isSuspended } from '../../broker/topology/suspensions.ts';
import { describeBinding, TAKEOVER_ADVICE } from '../explain/route/suspended-bindings.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import { named, note, warning } from './outcome.ts';
import type { Effect } from './preview.ts';

/** Further bindings are only counted. */
const NAMED_MAX = 100;

type Grantees = { readonly users: readonly string[]; readonly vhost: string };

export async function previewSuspensions(grantees: Grantees, after: MetadataView, objects: ObjectOperations) {
  const { suspended, routing } = await judge(grantees, after, objects);
  const stopped = suspended.filter((binding) => !binding.isSuspended);
  const resumed = routing.filter((binding) => binding.isSuspended);
  return [
    ...(await suspensionSentences(stopped, objects)).map((sentence) => warning('binding-suspended', sentence)),
    ...sentences('Resumes', resumed, () => '').map((sentence) => note('binding-resumed', sentence)),
  ] satisfies Effect[];
}

/** Returns the warnings after a topic permission was set. */
export async function suspensionWarnings(
  { user, vhost, exchange }: TopicPermissionDefinition,
  objects: ObjectOperations,
) {
  const { suspended } = await judge({ users: [user], vhost }, objects.declared, objects);
  return suspensionSentences(
    suspended.filter(({ definition }) => definition.source === exchange),
    objects,
  );
}

async function judge({ users, vhost }: Grantees, view: MetadataView, objects: ObjectOperations) {
  const [permissions, slices] = [new InternalPermissions(view, () => {}), new Slices()];
  const found: Record<'suspended' | 'routing', Binding[]> = { suspended: [], routing: [] };
  for (const source of [...(objects.parts.broker.topology.vhosts.get(vhost)?.exchanges.values() ?? [])]) {
    for (const binding of bindingsUnder(source, users)) {
      found[isSuspended(binding.definition, source, permissions) ? 'suspended' : 'routing'].push(binding);
      await slices.pause();
    }
  }
  return found;
}

async function suspensionSentences(bindings: readonly Binding[], objects: ObjectOperations): Promise<string[]> {
  if (bindings.length === 0) return [];
  const queues = bindings
    .slice(0, NAMED_MAX)
    .flatMap(({ destination }) => (destination.kind === 'queue' ? destination.queue.definition : []));
  const consumers = await objects.survey().consumers([...new Set(queues)], ['queue_name', 'consumer_tag', 'user']);
  const othersOf = ({ definition: { destinationKind, destination, user } }: Binding): string => {
    const others = consumers.filter((row) => row['queue_name'] === destination && row['user'] !== user);
    if (destinationKind !== 'queue' || others.length === 0) return '';
    const labels = others.map((row) => `${row['consumer_tag']} of ${row['user']}`);
    return ` Its messages also stop for ${named(labels, 'other consumer')}.`;
  };
  return [...sentences('Suspends', bindings, othersOf), TAKEOVER_ADVICE];
}

function sentences(verb: string, bindings: readonly Binding[], detailOf: (binding: Binding) => string): string[] {
  const shown = bindings.slice(0, NAMED_MAX).map((it) => `${verb} ${describeBinding(it.definition)}.${detailOf(it)}`);
  const rest = bindings.length - shown.length;
  return rest === 0 ? shown : [...shown, `${verb} ${count(rest, 'further binding')}.`];
}
