/** Says whether a rolling upgrade can begin, what it interrupts, and what ends the way back. This holds for every release. Pure. */
import { FEATURE_LEVEL, featureStatuses } from '../../../../cluster/metadata/features.ts';
import { duration } from '../../../base/words.ts';
import { quotedName } from '../plan.ts';
import { type Finding, findingOf } from '../review.ts';
import { SERVING } from '../survey.ts';
import type { ListedQueue, Member, Settings } from './cluster-facts.ts';

/** An operator must act on each name, so a finding has all names, and only its text is shortened. */
export function listed(names: readonly string[], text: string, remedy: string): readonly Finding[] {
  return findingOf('differs', [...new Set(names)], text, remedy, Number.POSITIVE_INFINITY);
}

/** Returns the reasons why no node should be stopped now. */
export function obstaclesOf(members: readonly Member[], queues: readonly ListedQueue[]): readonly Finding[] {
  const nodes = (test: (member: Member) => boolean) => members.filter(test).map(({ name }) => name);
  const serving = Object.groupBy(queues, ({ state = '' }) => (SERVING.test(state) ? 'yes' : 'no'));
  return [
    listed(
      nodes(({ version }) => version === null),
      'These nodes are down or do not answer.',
      'Start them, or remove a lost node with forget_cluster_node.',
    ),
    listed(
      nodes(({ alarms }) => alarms.length > 0),
      'These nodes have a memory or disk alarm.',
      'Run warrenctl explain cluster, and end the alarm.',
    ),
    listed(
      nodes(({ isDrained }) => isDrained),
      'These nodes are drained, so they cannot take over the queues of a node that stops.',
      'Upgrade such a node first, or run warrenctl revive on it.',
    ),
    listed(
      (serving.no ?? []).map(quotedName),
      'These queues are not available.',
      'Run warrenctl explain queue for the cause.',
    ),
    listed(
      (serving.yes ?? []).filter(({ replicas }) => replicas?.some((replica) => !replica.in_sync)).map(quotedName),
      'These queues have a replica that is not in sync.',
      'Wait until it has caught up. With ha-sync-mode manual, run warrenctl sync_queue.',
    ),
  ].flat();
}

/** Returns what clients notice while one node after the other restarts. */
export function interruptionsOf(members: readonly Member[], queues: readonly ListedQueue[]): readonly Finding[] {
  const single = queues.filter(({ exclusive, replicas }) => !exclusive && (replicas?.length ?? 1) === 1);
  return [
    members.length === 1
      ? listed(
          [members[0]!.name],
          'This is the only node, so clients are not served during its restart.',
          'Plan a pause.',
        )
      : listed(
          single.filter(({ durable }) => durable).map(quotedName),
          'These queues have only one copy. They are unavailable while their node restarts, and may lose their transient messages.',
          'If they must stay available, give them replicas first.',
        ),
    listed(
      single.filter(({ durable }) => !durable).map(quotedName),
      'These queues are transient. A restart of their node deletes them with their messages.',
      'Let their consumers empty them first.',
    ),
  ].flat();
}

/** Returns sentences about the end of the possibility to roll back. */
export function wayBackOf(settings: Settings, disabledFlags: readonly string[], nodeName: string): readonly string[] {
  const all = featureStatuses({ get: () => null });
  const own = all.filter(({ level }) => level === FEATURE_LEVEL).map(({ name }) => name);
  const earlier = disabledFlags.filter((name) => !own.includes(name));
  const delaySeconds = Number(settings.get('feature_flags.auto_enable_delay') ?? 0);
  let when =
    'as soon as the last node is upgraded. To prevent that, set feature_flags.auto_enable = false before you upgrade';
  if (delaySeconds > 0) when = `${duration(delaySeconds * 1000)} after the last node is upgraded`;
  if (settings.get('feature_flags.auto_enable') === 'false')
    when = 'only when you run warrenctl enable_feature_flag all';
  return [
    `You can roll back until the new feature flags are enabled: ${own.join(', ')}.`,
    `With the settings of ${nodeName}, that happens ${when}.`,
    ...(earlier.length > 0
      ? [`The upgrade also enables these flags, which ends the way back to earlier releases: ${earlier.join(', ')}.`]
      : []),
  ];
}
