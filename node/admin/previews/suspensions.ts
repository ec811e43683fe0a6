/** Names the bindings that topic permissions suspend or resume, for a preview and after the change. */
import { type BindingDefinition, type ExchangeDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { Slices } from '../../base/slices.ts';
import { count } from '../../base/words.ts';
import type { Binding } from '../../broker/exchange/binding.ts';
import { bindingsUnder, describeBinding, isSuspended, TAKEOVER_ADVICE } from '../../broker/topology/suspensions.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import type { DeletionContext } from './deletion-preview.ts';
import { labelled, named, note, type Outcome, warning } from './outcome.ts';

/** Further bindings are only counted. */
const NAMED_MAX = 100;

type Grantees = { readonly users: readonly string[]; readonly vhost: string };
type Named = Pick<Binding, 'definition'>;

export async function previewSuspensions(grantees: Grantees, after: MetadataView, objects: ObjectOperations) {
  const { suspended, resumed } = await judge(grantees, after, objects);
  const stopped = suspended.filter((binding) => !binding.isSuspended);
  return [
    ...(await warningsOf(stopped, objects)).map((sentence) => warning('binding-suspended', sentence)),
    ...sentences('Resumes', resumed).map((sentence) => note('binding-resumed', sentence)),
  ];
}

/** Adds the bindings that route again when a user is deleted with its topic permissions. */
export async function withResumedBindings(outcome: Outcome, user: string, { before, after, objects }: DeletionContext) {
  const effects = [...outcome.effects];
  const own = [...before.rows('topicPermissions')].filter((row) => row.user === user);
  for (const vhost of new Set(own.map((row) => row.vhost)))
    effects.push(
      ...labelled(`In vhost '${vhost}'`, await previewSuspensions({ users: [user], vhost }, after, objects)),
    );
  return { ...outcome, effects };
}

/** Returns the warnings after a change of the topic permissions or the bindings of these users. */
export async function suspensionWarnings(grantees: Grantees, objects: ObjectOperations) {
  return warningsOf((await judge(grantees, objects.declared, objects)).suspended, objects);
}

/** Returns the warnings for new bindings that an import would add suspended. Their exchanges may not exist yet. */
export async function arrivalWarnings(
  bindings: readonly BindingDefinition[],
  after: MetadataView,
  routesByTopics: (exchange: ExchangeDefinition) => boolean,
): Promise<string[]> {
  const [permissions, slices] = [new InternalPermissions(after, () => {}), new Slices()];
  const sources = new Map<ExchangeDefinition, { readonly hasTopicPermissions: boolean }>();
  const suspended: Named[] = [];
  for (const definition of bindings) {
    await slices.pause();
    const { user, vhost, source: name } = definition;
    const exchange = after.get('exchanges', rowKey(vhost, name));
    if (exchange === null || after.get('topicPermissions', rowKey(user, vhost, name)) === null) continue;
    const source = sources.getOrInsertComputed(exchange, () => ({ hasTopicPermissions: routesByTopics(exchange) }));
    if (isSuspended({ definition, source }, permissions)) suspended.push({ definition });
  }
  return [...Map.groupBy(suspended, ({ definition }) => definition.vhost)].flatMap(([vhost, own]) =>
    [...sentences('Suspends', own), TAKEOVER_ADVICE].map((text) => `In vhost '${vhost}': ${text}`),
  );
}

async function judge({ users, vhost }: Grantees, view: MetadataView, objects: ObjectOperations) {
  const [permissions, slices] = [new InternalPermissions(view, () => {}), new Slices()];
  const found: Record<'suspended' | 'resumed', Binding[]> = { suspended: [], resumed: [] };
  for (const source of [...(objects.parts.broker.topology.vhosts.get(vhost)?.exchanges.values() ?? [])]) {
    for (const binding of bindingsUnder(source, users)) {
      if (isSuspended(binding, permissions)) found.suspended.push(binding);
      else if (binding.isSuspended) found.resumed.push(binding);
      await slices.pause();
    }
  }
  return found;
}

async function warningsOf(bindings: readonly Binding[], objects: ObjectOperations): Promise<string[]> {
  const ends = new Set(bindings.slice(0, NAMED_MAX).map(({ destination }) => destination));
  const queues = [...ends].flatMap((end) => (end.kind === 'queue' ? end.queue.definition : []));
  const consumers = await objects.survey().consumers(queues, ['queue_name', 'consumer_tag', 'user']);
  const othersOf = ({ definition: { destinationKind, destination, user } }: Named): string => {
    const others = consumers
      .filter((row) => destinationKind === 'queue' && row['queue_name'] === destination && row['user'] !== user)
      .map((row) => `${row['consumer_tag']} of ${row['user']}`);
    return others.length === 0 ? '' : ` Its messages also stop for ${named(others, 'other consumer')}.`;
  };
  return bindings.length === 0 ? [] : [...sentences('Suspends', bindings, othersOf), TAKEOVER_ADVICE];
}

function sentences(verb: string, bindings: readonly Named[], detailOf = (_binding: Named) => ''): string[] {
  const shown = bindings.slice(0, NAMED_MAX).map((it) => `${verb} ${describeBinding(it.definition)}.${detailOf(it)}`);
  const rest = bindings.length - shown.length;
  return rest === 0 ? shown : [...shown, `${verb} ${count(rest, 'further binding')}.`];
}
