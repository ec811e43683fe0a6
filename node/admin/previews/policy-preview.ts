/**
 * Compares the queues and exchanges of a virtual host before and after a policy is set or deleted. It lists the objects
 * to which the policy applies before or after the change. It also lists objects that match the policy but get another
 * one with higher precedence.
 */

import { type QueueDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { type EffectivePolicy, PolicyMatcher, type PolicySubject } from '../../../cluster/metadata/policy-match.ts';
import { withBehaviour } from '../../../cluster/metadata/quorum-behaviour.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { count } from '../../base/words.ts';
import { effectiveSettings } from '../../broker/queue/settings/arguments.ts';
import { ineffectiveSettings, isForExchanges } from '../../broker/queue/settings/ineffective-settings.ts';
import { isPluginPolicyKey } from '../../broker/topology/definition-problems.ts';
import { alternateExchangeOf } from '../../broker/topology/policies.ts';
import { ExaminedPolicy } from '../objects/policy-verdict.ts';
import { noEffectTexts } from '../vhosts/ineffective-keys.ts';
import { policiesIn } from '../vhosts/policies-in.ts';
import { policyWarnings } from '../vhosts/policy-warnings.ts';
import { type NamedConsumer, unaffectedConsumers } from '../vhosts/work-warnings.ts';
import { type DeletionContext, withEndedLinks } from './deletion-preview.ts';
import {
  type Comparison,
  countedByKind,
  differences,
  droppedFrom,
  effect,
  expiringIn,
  note,
  type Outcome,
  previewOf,
  problem,
  type Settings,
  warning,
  withEffect,
} from './outcome.ts';
import type { Effect, Preview, PreviewedObject } from './preview.ts';
import { CONTENT_COLUMNS, type ObjectOutcome, queueOutcome } from './queue-effects.ts';

interface PolicyKey {
  readonly vhost: string;
  readonly name: string;
  readonly isOperator: boolean;
}

/** The effective definitions of an object, and which policy wins. */
interface Match extends Omit<PreviewedObject, 'dropped_messages'> {
  readonly before: Settings;
  readonly after: Settings;
}

/** Returns null for an object that the change does not concern. */
type Matcher = (subject: PolicySubject) => Match | null;

type Total = (objects: readonly PreviewedObject[]) => string;

/** Summary sentences. Each one describes all objects that have the effect with the given code. */
const TOTALS: readonly (readonly [Effect['severity'], code: string, Total])[] = [
  [
    'problem',
    'unknown',
    (all) => `The messages of ${count(all.length, 'unavailable queue')} cannot be counted, and may be lost.`,
  ],
  [
    'problem',
    'expires',
    (all) =>
      `${countedByKind(all)} without consumers will expire with ${count(expiringIn(all), 'message')}, possibly immediately.`,
  ],
  [
    'problem',
    'ttl',
    (all) =>
      `${count(expiringIn(all), 'waiting message')} in ${countedByKind(all)} will expire unless consumed in time.`,
  ],
  ['warning', 'refuses', (all) => `${countedByKind(all)} will be full and refuse new messages.`],
  ['warning', 'delivery-limit', (all) => `${countedByKind(all)} will remove messages that are returned too often.`],
  ['warning', 'retry-released', (all) => `${countedByKind(all)} will release all delayed messages.`],
  ['warning', 'ungrouped', (all) => `${countedByKind(all)} will not have message groups any more.`],
  ['warning', 'endless-group', (all) => `${countedByKind(all)} will have message groups without a delivery limit.`],
  ['warning', 'unmirrored', (all) => `${countedByKind(all)} will not be mirrored any more.`],
  ['warning', 'no-effect', (all) => `Some keys have no effect on ${countedByKind(all)}.`],
  ['warning', 'unaffected-consumers', (all) => `Some keys have no effect on consumers of ${countedByKind(all)}.`],
  ['warning', 'too-complex', (all) => `The pattern takes too many steps for ${count(all.length, 'name')}.`],
  ['note', 'overruled', (all) => `Another policy wins for ${count(all.length, 'matching object')}.`],
];

export async function comparePolicies(key: PolicyKey, comparison: Comparison): Promise<Outcome> {
  const outcome = await outcomeOf(await compareObjects(key.vhost, matcher(key, comparison), comparison), comparison);
  const policy = comparison.after.get(key.isOperator ? 'operatorPolicies' : 'policies', rowKey(key.vhost, key.name));
  if (policy === null) return outcome;
  const lacks = policyWarnings(policy, comparison.before).map(({ code, text }) => warning(code, `${text}.`));
  return { ...outcome, effects: [...lacks, ...outcome.effects] };
}

/** Previews the policies and parameters of an import together. Lists only the objects that change. */
export async function previewImportedPolicies(
  vhosts: readonly string[],
  comparison: DeletionContext,
): Promise<Preview> {
  const objects: PreviewedObject[] = [];
  for (const vhost of vhosts) {
    for (const object of await compareObjects(vhost, importMatcher(vhost, comparison), comparison)) {
      if (object.changes.length > 0) objects.push({ ...object, vhost });
      await comparison.slices.pause();
    }
  }
  return previewOf(await withEndedLinks(await outcomeOf(objects, comparison), vhosts, comparison), comparison);
}

async function compareObjects(
  vhost: string,
  matchOf: Matcher,
  { before, after, survey, slices }: Comparison,
): Promise<readonly PreviewedObject[]> {
  const objects: PreviewedObject[] = [];
  const hasExchange = (name: string): boolean =>
    [before, after].some((view) => view.get('exchanges', rowKey(vhost, name)) !== null);
  for await (const batch of slices.batches([...before.queuesOf(vhost)])) {
    const matched = [];
    for (const queue of batch) {
      const match = matchOf({ kind: 'queue', type: queue.type, name: queue.name });
      if (match !== null) matched.push({ queue, match });
      await slices.pause();
    }
    const contents = await survey.queues(
      matched.map(({ queue }) => queue),
      CONTENT_COLUMNS,
    );
    const consumed = matched.filter((_, index) => Number(contents[index]!['consumers']) > 0).map(({ queue }) => queue);
    const consumers = await consumersByQueue(consumed, survey);
    for (const [index, { queue, match }] of matched.entries()) {
      const policy = {
        before: withBehaviour(match.before, queue, before),
        after: withBehaviour(match.after, queue, after),
      };
      const effects = [...match.effects, ...noEffects(queue, match.after, before)];
      const [settings, isSet] = [effectiveSettings(queue, policy.after), (key: string) => key in match.after];
      const unaffected = unaffectedConsumers(queue, settings, isSet, consumers.get(queue.name) ?? []);
      if (unaffected !== null) effects.push(warning('unaffected-consumers', unaffected));
      objects.push(combined({ ...match, effects }, queueOutcome(queue, policy, contents[index]!, hasExchange)));
      await slices.pause();
    }
  }
  for (const exchange of [...before.exchangesOf(vhost)]) {
    await slices.pause();
    const match = matchOf({ kind: 'exchange', name: exchange.name });
    if (match === null) continue;
    const settings = (policy: Settings): Settings => ({
      'alternate-exchange': alternateExchangeOf(exchange, policy),
      ...Object.fromEntries(
        Object.entries(policy).filter(([key]) => isPluginPolicyKey(key) || key.startsWith('federation-')),
      ),
    });
    const changes = differences(settings(match.before), settings(match.after));
    objects.push(combined(match, { changes, effects: [], dropped_messages: 0 }));
  }
  return objects;
}

async function consumersByQueue(
  queues: readonly QueueDefinition[],
  survey: Comparison['survey'],
): Promise<ReadonlyMap<string, readonly NamedConsumer[]>> {
  const byQueue = new Map(queues.map(({ name }): [string, NamedConsumer[]] => [name, []]));
  for (const row of await survey.consumers(queues, ['queue_name', 'consumer_tag', 'connection', 'ack_required'])) {
    const [consumerTag, connection] = [String(row['consumer_tag']), String(row['connection'] ?? 'unknown')];
    byQueue.get(String(row['queue_name']))?.push({ consumerTag, connection, isAutoAck: row['ack_required'] === false });
  }
  return byQueue;
}

function noEffects(queue: QueueDefinition, policy: Settings, view: MetadataView): Effect[] {
  const keys = ineffectiveSettings(queue, policy, view).filter(
    ({ name, isArgument }) => !isArgument && !isForExchanges(name),
  );
  return noEffectTexts(keys).map(({ text }) => warning('no-effect', `${text}.`));
}

async function outcomeOf(objects: readonly PreviewedObject[], { slices }: Comparison): Promise<Outcome> {
  const effects = dropTotals(objects);
  for (const [severity, code, sentence] of TOTALS) {
    await slices.pause();
    // A TTL matters only where messages wait.
    const affected = withEffect(objects, code).filter((object) => code !== 'ttl' || expiringIn([object]) > 0);
    if (affected.length > 0) effects.push(effect(severity, code, sentence(affected)));
  }
  return { summary: summaryOf(objects), effects, objects };
}

function matcher({ vhost, name, isOperator }: PolicyKey, views: Comparison): Matcher {
  const [current, next] = [policiesOf(views.before, vhost), policiesOf(views.after, vhost)];
  const policy = views.after.get(isOperator ? 'operatorPolicies' : 'policies', rowKey(vhost, name));
  const examined = policy === null ? null : new ExaminedPolicy(policy);
  const field = isOperator ? 'operatorPolicy' : 'policy';
  return (subject) => {
    if (isOperator && subject.kind === 'exchange') return null;
    const [before, after] = [current.effectivePolicy(subject), next.effectivePolicy(subject)];
    const winner = after[field];
    const miss = examined?.missOf(subject, winner);
    const effects: Effect[] = [];
    if (examined !== null && (miss === 'priority' || miss === 'too-complex' || miss === 'keys')) {
      const sentence = `The policy does not apply: ${examined.describe(miss, winner)}.`;
      effects.push(note(miss === 'priority' ? 'overruled' : miss, sentence));
    } else if (before[field]?.name !== name && winner?.name !== name) return null;
    return { ...matchBetween(subject, before, after), effects };
  };
}

function importMatcher(vhost: string, views: Comparison): Matcher {
  const [current, next] = [policiesOf(views.before, vhost), policiesOf(views.after, vhost)];
  return (subject) => {
    const match = matchBetween(subject, current.effectivePolicy(subject), next.effectivePolicy(subject));
    return match.changes.length + differences(match.before, match.after).length > 0 ? match : null;
  };
}

function matchBetween({ kind, name }: PolicySubject, before: EffectivePolicy, after: EffectivePolicy): Match {
  const winners = ({ policy, operatorPolicy }: EffectivePolicy): Settings => ({
    policy: policy?.name,
    'operator policy': operatorPolicy?.name,
  });
  const changes = differences(winners(before), winners(after));
  return { kind, name, changes, effects: [], before: before.definition, after: after.definition };
}

function policiesOf(view: MetadataView, vhost: string): PolicyMatcher {
  return new PolicyMatcher(...policiesIn(view, vhost));
}

function combined({ kind, name, changes, effects }: Match, outcome: ObjectOutcome): PreviewedObject {
  return {
    kind,
    name,
    ...outcome,
    changes: [...changes, ...outcome.changes],
    effects: [...outcome.effects, ...effects],
  };
}

function dropTotals(objects: readonly PreviewedObject[]): Effect[] {
  const queues = objects.filter((object) => object.dropped_messages > 0);
  if (queues.length === 0) return [];
  const about = withEffect(queues, 'drops-estimated').length > 0 ? 'About ' : '';
  const messages = `${about}${count(droppedFrom(queues), 'message')}`;
  return [problem('drops', `${messages} will be dropped from ${count(queues.length, 'queue')}.`)];
}

function summaryOf(objects: readonly PreviewedObject[]): string {
  if (objects.length === 0) return 'Applies to no existing queue or exchange.';
  const changed = objects.filter(({ changes }) => changes.length > 0);
  return `Changes ${countedByKind(changed) || 'no existing queue or exchange'}.`;
}
