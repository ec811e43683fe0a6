/** Describes what a purge or a deletion destroys, and what depends on the object. */

import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { hasFeature } from '../../../cluster/metadata/features.ts';
import { PolicyMatcher } from '../../../cluster/metadata/policy-match.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { count, duration } from '../../base/words.ts';
import { type ActingUser, isAdministrator } from '../actor.ts';
import {
  dependentsOfResource,
  dependentsOfUser,
  dependentsOfVhost,
  linksOf,
  policiesOfUpstream,
  usesOfUpstream,
} from '../explain/dependents.ts';
import type { Dependent } from '../explain/finding-types.ts';
import { type Fields, sumOf } from '../objects/cluster-survey.ts';
import { countLoss, endingExchanges, type Loss } from '../objects/counted-loss.ts';
import { queuesEndingWith } from '../objects/ended-clients.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import type { Destruction } from '../objects/queue-operations.ts';
import type { ParameterKey } from '../parameters/stored-parameters.ts';
import { LEFT_QUEUE_MS, type TaskOperations, type TaskStatus } from '../task-operations.ts';
import { policiesIn } from '../vhosts/policies-in.ts';
import { type Comparison, NAMES_MAX, named, note, type Outcome, problem, warning } from './outcome.ts';
import type { Effect } from './preview.ts';

const UPSTREAM = 'federation-upstream';

export interface DeletionContext extends Comparison {
  readonly objects: ObjectOperations;
  readonly tasks: TaskOperations;
  readonly user: ActingUser | null;
}

export async function queueLoss(step: Destruction, context: DeletionContext): Promise<Outcome> {
  const { loss, messages, outcomeOf } = await counted(step, context);
  const [scheduled, dead] = [sumOf(loss.rows, 'messages_scheduled'), sumOf(loss.rows, 'messages_dlx')];
  const delayed = sumOf(loss.rows, 'messages_delayed') - scheduled;
  const jobs = scheduled > 0 && note('scheduled', `This includes ${count(scheduled, 'scheduled message')}.`);
  const held = sumOf(loss.rows, 'messages_unacknowledged') + sumOf(loss.rows, 'messages_dlx_stranded') - dead;
  if (step.type === 'purge-queue') {
    return outcomeOf(`${messages} will be lost.`, [
      jobs,
      delayed > 0 && note('delayed', `This includes ${count(delayed, 'delayed message')}.`),
      dead > 0 && note('dead-letters', `This includes ${count(dead, 'waiting dead letter')}.`),
      held > 0 &&
        note(
          'kept',
          `${count(held, 'unacknowledged message')} will remain, unless ${held === 1 ? 'it returns' : 'they return'} first.`,
        ),
    ]);
  }
  const consumers = sumOf(loss.rows.slice(0, 1), 'consumers');
  return outcomeOf(`${messages} and all bindings will be lost.`, [
    jobs,
    endingStores(loss, null),
    consumers > 0 && warning('cancelled', `${count(consumers, 'consumer')} will be cancelled.`),
    ...listed(
      await dependentsOfResource(context.objects, { user: context.user, vhost: step.vhost }, 'queue', step.name),
    ),
  ]);
}

export async function exchangeLoss(step: Destruction, context: DeletionContext): Promise<Outcome> {
  const { loss, messages, outcomeOf } = await counted(step, context);
  const [{ before }, { vhost, name }] = [context, step];
  const bindings = new Set([...before.bindingsFrom(vhost, name), ...before.bindingsTo(vhost, 'exchange', name)]);
  const isOwn = loss.queues.every(({ exchange }) => exchange === name);
  const stored = loss.queues.length === 0 ? '' : `${messages}${isOwn ? ' that it stores' : ''} and `;
  return outcomeOf(`${stored}${count(bindings.size, 'binding')} will be deleted with it.`, [
    endingStores(loss, name),
    note('publishers', 'Queues keep their messages. Clients that publish to it will get an error.'),
    ...listed(await dependentsOfResource(context.objects, { user: context.user, vhost }, 'exchange', name)),
  ]);
}

/** Describes the messages of the auto-delete exchanges that lose their last binding. */
function endingStores({ queues, rows }: Loss, deletedExchange: string | null): Effect | false {
  const isLost = (_: unknown, i: number): boolean =>
    (queues[i]!.exchange ?? deletedExchange) !== deletedExchange && rows[i]!['messages'] !== 0;
  const exchanges = [...new Set(queues.filter(isLost).map(({ exchange }) => exchange!))];
  const messages = count(sumOf(rows.filter(isLost), 'messages'), 'message');
  return (
    exchanges.length > 0 &&
    problem('stored', `This includes ${messages} in ${named(exchanges, 'auto-delete exchange')}.`)
  );
}

export async function vhostLoss(vhost: string, context: DeletionContext): Promise<Outcome> {
  const { before, tasks } = context;
  const { loss, messages, outcomeOf } = await counted({ type: 'delete-vhost', vhost, name: vhost }, context);
  const stores = loss.rows.filter((_, i) => loss.queues[i]!.exchange !== undefined);
  const stored = sumOf(stores, 'messages');
  const isOwn = (row: { readonly vhost: string }): boolean => row.vhost === vhost;
  const links = Map.groupBy(linksOf(before).filter(isOwn), ({ kind }) => kind);
  const policies = [...before.rows('policies'), ...before.rows('operatorPolicies')].filter(isOwn);
  const elsewhere = (await tasks.list({ vhost, skipsGauges: true })).filter((task) => localVhostOf(task) !== vhost);
  const waiting = await waitingFor(elsewhere, context);
  return outcomeOf(`${messages} and ${count(before.queueCount(vhost), 'queue')} will be lost.`, [
    stored > 0 && problem('stored', `This includes ${count(stored, 'message')} that exchanges store or delay.`),
    ...waiting,
    ...Array.from(links, ([kind, all]) => warning('links', `Deletes ${named(all, kind)}.`)),
    policies.length > 0 && warning('policies', `Deletes ${named(policies, 'policy', 'policies')}.`),
    ...listed(dependentsOfVhost(before, vhost)),
    note('contents', 'Its exchanges, bindings and permissions will be deleted, and its connections closed.'),
  ]);
}

export async function userLoss(user: string, { before, survey, user: caller }: DeletionContext): Promise<Outcome> {
  const isOwn = (row: Fields): boolean => row['user'] === user;
  const connections = await survey.clients('connections', ['pid', 'user'], null);
  const pids = new Set(connections.filter(isOwn).map(({ pid }) => pid));
  const ended = await queuesEndingWith(survey, [...before.rows('queues')], pids, isOwn);
  const effects = [
    endedEffect(ended),
    caller?.name === user && warning('own', 'This is your own user: you will be logged out.'),
    ...listed(dependentsOfUser(before, user)),
  ];
  const summary = `This removes its permissions and closes ${count(pids.size, 'connection')}.`;
  return { summary, effects, dropped_messages: ended.count };
}

export function endedEffect({
  deleted,
  count: lost,
  areEmpty,
}: Awaited<ReturnType<typeof queuesEndingWith>>): Effect | false {
  const queues = named(deleted, 'exclusive or auto-delete queue');
  if (deleted.length === 0) return false;
  if (areEmpty) return warning('queues-deleted', `Deletes ${queues}. No message is lost.`);
  return problem('queues-deleted', `${count(lost, 'message')} will be lost with ${queues}.`);
}

export async function parameterLoss(key: ParameterKey, context: DeletionContext): Promise<Outcome> {
  const { component, vhost, name } = key;
  if (component === 'federation-upstream-set')
    return withEndedLinks({ summary: 'Stops the links of this set.', effects: [] }, [vhost], context);
  const isUpstream = component === UPSTREAM;
  const all = await context.tasks.list({ kind: isUpstream ? 'federation' : component, vhost, skipsGauges: true });
  const links = all.filter((task) => (isUpstream ? task.detail?.['upstream'] : task.name) === name);
  const effects = await waitingFor(links, context);
  const policies = isUpstream ? policiesOfUpstream(context.before, vhost, name) : [];
  const users = policies.length > 0 && warning('policies', `It is used by ${named(policies, 'policy', 'policies')}.`);
  const summary = links.length === 0 ? 'No link stops.' : `Stops ${named(links, 'link')}.`;
  return { summary, effects: [...effects, users] };
}

/**
 * Adds the messages of the federation links that a change ends.
 * @param change a deletion, or the virtual hosts whose policies or parameters change
 */
export async function withEndedLinks(
  outcome: Outcome,
  change: Destruction | readonly string[],
  context: DeletionContext,
): Promise<Outcome> {
  const { before } = context;
  const [vhosts, deletion] = 'type' in change ? [[change.vhost], change] : [change, null];
  const upstreams = [...before.rows('parameters')].filter(({ component }) => component === UPSTREAM);
  const links: TaskStatus[] = [];
  for (const vhost of new Set(vhosts).intersection(new Set(upstreams.map((it) => it.vhost))))
    links.push(...(await endedLinks(vhost, deletion && endingExchanges(before, deletion), context)));
  if (links.length === 0) return outcome;
  const effects = await waitingFor(links, context);
  const { objects = [] } = outcome;
  const stops = `Stops ${count(links.length, 'exchange link')}.`;
  const hasChanges = deletion !== null || objects.some(({ changes }) => changes.length > 0);
  const summary = hasChanges ? `${outcome.summary} ${stops}` : stops;
  return { ...outcome, summary, effects: [...outcome.effects, ...effects] };
}

/** @param deleted the exchanges that a deletion ends. Without it, the policies and parameters of `after` decide */
async function endedLinks(vhost: string, deleted: ReadonlySet<string> | null, { after, tasks }: DeletionContext) {
  const policies = new PolicyMatcher(...policiesIn(after, vhost));
  const isEnded = ({ detail = {} }: TaskStatus): boolean => {
    if (detail['type'] !== 'exchange') return false;
    const [name, upstream] = [String(detail['exchange']), String(detail['upstream'])];
    if (deleted !== null) return deleted.has(name);
    const value = after.get('parameters', rowKey(UPSTREAM, vhost, upstream))?.value;
    const remoteName = (isObject(value) ? value['exchange'] : undefined) ?? name;
    const uses = usesOfUpstream(
      after,
      vhost,
      upstream,
      policies.effectivePolicy({ kind: 'exchange', name }).definition,
    );
    return !uses.some((use) => (use['exchange'] ?? remoteName) === detail['upstream_exchange']);
  };
  return (await tasks.list({ kind: 'federation', vhost, skipsGauges: true })).filter(isEnded);
}

/** Describes the messages that wait for links. A link from an exchange has its own queue, which outlives it. */
async function waitingFor(links: readonly TaskStatus[], { before, survey, user }: DeletionContext) {
  const queueOf = (link: TaskStatus) => {
    const vhost = localVhostOf(link);
    const mayCount = vhost !== null && (vhost === link.vhost || isAdministrator(user));
    return mayCount ? before.get('queues', rowKey(vhost, link.source!.queue)) : null;
  };
  const queues = links.flatMap((link) => queueOf(link) ?? []);
  const rows = await survey.queues(queues, ['messages']);
  const counts = new Map<number | undefined, unknown>(queues.map(({ id }, i) => [id, rows[i]!['messages']]));
  const maySeeLinks = isAdministrator(user) || user!.tags.includes('policymaker');
  const effects = links.flatMap((link) => {
    const { source, vhost, detail = {} } = link;
    const messages = counts.get(queueOf(link)?.id);
    if (source === undefined || messages === 0) return [];
    const waiting = typeof messages === 'number' ? count(messages, 'message') : 'An unknown number of messages';
    const place = localVhostOf(link) === null ? `at ${source.uri}` : `of vhost '${source.vhost}'`;
    const subject = `${waiting} in ${maySeeLinks ? `queue '${source.queue}' ${place}` : 'the queue of a link'}`;
    const upstream = before.get('parameters', rowKey(UPSTREAM, vhost, String(detail['upstream'])))?.value;
    const isKept = isObject(upstream) && upstream['resource-cleanup-mode'] === 'never';
    const isOwnQueue = detail['src_exchange'] !== undefined || detail['type'] === 'exchange';
    if (isKept || !isOwnQueue) return note('waiting', `${subject} will stay there.`);
    return warning(
      'waiting',
      `${subject} will stay there. That queue gets new messages for ${duration(LEFT_QUEUE_MS)}.`,
    );
  });
  return shortened(effects);
}

/** Returns the virtual host of a link's source, if its URI has no host. */
function localVhostOf({ source }: TaskStatus): string | null {
  return source === undefined || /^amqps?:\/\/[^/]/.test(source.uri ?? '') ? null : source.vhost;
}

/** Counts as the guard does. Without a complete count, the outcome has no mark. */
async function counted(step: Destruction, { before, survey }: Comparison) {
  const loss = await countLoss(before, survey, step);
  const hasMark = hasFeature(before, step.type === 'purge-queue' ? 'message_marks' : 'guarded_positions');
  const isKnown = loss.unknownCount === 0;
  const unknown = `The messages of ${count(loss.unknownCount, 'unavailable queue')} cannot be counted.`;
  const outcomeOf = (summary: string, effects: Outcome['effects']): Outcome => ({
    summary,
    effects: [!isKnown && problem('unknown', unknown), ...effects],
    dropped_messages: loss.count,
    ...(isKnown && { until: hasMark ? loss.mark : null }),
  });
  return { loss, messages: `${isKnown ? '' : 'At least '}${count(loss.count, 'message')}`, outcomeOf };
}

function listed(dependents: readonly Dependent[]): Outcome['effects'] {
  const sentences = dependents.map(({ kind, name, vhost, effect }) =>
    name === null
      ? `A ${kind} of another virtual host ${effect}.`
      : `The ${kind} '${name}' in vhost '${vhost}' ${effect}.`,
  );
  return shortened(sentences.map((sentence) => warning('dependent', sentence)));
}

function shortened(effects: readonly Effect[]): Outcome['effects'] {
  const more = effects.length - NAMES_MAX;
  return [
    ...effects.slice(0, NAMES_MAX),
    more > 0 && warning('more', `This affects ${count(more, 'further object')}.`),
  ];
}
