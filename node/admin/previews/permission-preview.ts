/**
 * Compares what a user may do with the existing queues and exchanges of a virtual host, before and after its
 * permissions change, by a command or by an import. It asks `InternalPermissions`, which also decides for clients.
 */

import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { ANY_KEY } from '../../access/access.ts';
import { InternalPermissions } from '../../access/internal-permissions.ts';
import { shorterNamesOf } from '../../access/longer-names.ts';
import { count, shortened } from '../../base/words.ts';
import { DEFAULT_EXCHANGE_ALIAS } from '../../broker/base/names.ts';
import type { DeletionContext } from './deletion-preview.ts';
import {
  type Comparison,
  countedByKind,
  differences,
  labelled,
  NAMES_MAX,
  note,
  type Outcome,
  previewOf,
  type Settings,
  warning,
  withEffect,
} from './outcome.ts';
import type { Effect, Preview, PreviewedObject } from './preview.ts';
import { previewWithdrawals } from './withdrawals.ts';

const RIGHTS = ['configure', 'write', 'read'] as const;
const ACTIONS = {
  queue: { configure: 'declare or delete', write: 'bind', read: 'consume or purge' },
  exchange: { configure: 'declare or delete', write: 'publish', read: 'bind from it' },
} as const;
const REFUSED_PUBLISH =
  'A refused publish closes its channel, with the consumers on it. MQTT and STOMP close the connection.';
/** Maximum number of permissions of an import that are compared for each queue and exchange. */
const COMPARED_MAX = 100;

export interface Grantee {
  readonly user: string;
  readonly vhost: string;
}

export async function comparePermissions(grantee: Grantee, context: DeletionContext): Promise<Outcome> {
  const rights = await compareRights(grantee, context);
  const ended = await previewEndings([grantee.user], grantee.vhost, context);
  return { ...rights, ...ended, effects: [...ended.effects, ...rights.effects] };
}

/** Like `comparePermissions`, for several users at once. Their consumers may together keep an auto-delete queue. */
export async function previewImportedPermissions(
  grantees: readonly Grantee[],
  context: DeletionContext,
): Promise<Preview> {
  const effects: Effect[] = [];
  let dropped = 0;
  for (const [vhost, own] of Map.groupBy(grantees, (grantee) => grantee.vhost)) {
    const ended = await previewEndings(
      own.map(({ user }) => user),
      vhost,
      context,
    );
    effects.push(...labelled(`In vhost '${vhost}'`, ended.effects));
    dropped += ended.dropped_messages;
  }
  // A new user has no rights to lose.
  const existing = grantees.filter(({ user }) => context.before.get('users', user) !== null);
  const objects = new Map<string, PreviewedObject>();
  for (const { user, vhost } of existing.slice(0, COMPARED_MAX)) {
    const rights = await compareRights({ user, vhost }, context);
    effects.push(
      ...labelled(`User '${user}' in vhost '${vhost}'`, [...rights.effects, note('rights', rights.summary)]),
    );
    for (const object of rights.objects) {
      const key = rowKey(vhost, object.kind, object.name);
      const { changes = [], effects: others = [] } = objects.get(key) ?? {};
      objects.set(key, {
        ...object,
        vhost,
        changes: [...changes, ...object.changes.map((it) => ({ ...it, setting: `${it.setting} for '${user}'` }))],
        effects: [...others, ...labelled(`User '${user}'`, object.effects)],
      });
      await context.slices.pause();
    }
  }
  if (existing.length > COMPARED_MAX) {
    const further = count(existing.length - COMPARED_MAX, 'further permission');
    effects.push(
      warning('not-compared', `For ${further}, only consumers and bindings are checked. ${REFUSED_PUBLISH}`),
    );
  }
  const summary = `Changes the permissions of ${count(new Set(grantees.map(({ user }) => user)).size, 'user')}.`;
  return previewOf({ summary, effects, objects: [...objects.values()], dropped_messages: dropped }, context);
}

/** Finds what stops for running clients: consumers, bindings, and the keys that go to a longer name. */
async function previewEndings(users: readonly string[], vhost: string, context: DeletionContext) {
  const { before, after, slices } = context;
  const ended = await previewWithdrawals(users, vhost, context);
  const changed = new Set(users);
  const separated: string[] = [];
  for await (const rows of slices.batches([...after.rows('topicPermissions')])) {
    for (const row of rows.filter((it) => it.vhost === vhost)) {
      const former = before.get('topicPermissions', rowKey(row.user, vhost, row.exchange));
      const known = former === null ? [] : shorterNamesOf(before, former);
      for (const name of shorterNamesOf(after, row)) {
        if (!known.includes(name) && (changed.has(name) || changed.has(row.user)))
          separated.push(`'${name}' loses the keys of '${row.user}' on '${row.exchange}'`);
      }
    }
  }
  const text = `Both rules use {username}, so ${shortened(separated, NAMES_MAX).join(', ')}.`;
  return { ...ended, effects: [...ended.effects, separated.length > 0 && warning('separates-names', text)] };
}

async function compareRights({ user, vhost }: Grantee, { before, after, slices }: Comparison) {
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
      const effects = lost.map((right) => warning(`loses-${right}`, `Cannot ${ACTIONS[kind][right]}.`));
      if (changes.length > 0) objects.push({ kind, name, changes, effects, dropped_messages: 0 });
    }
  }

  const topicRowsIn = (view: MetadataView) =>
    [...view.rows('topicPermissions')].filter((row) => row.user === user && row.vhost === vhost);
  const topicsIn = (view: MetadataView): Settings =>
    Object.fromEntries(
      topicRowsIn(view).flatMap((row) =>
        (['write', 'read'] as const).map((it) => [`${it} on '${row.exchange}'`, row[it]]),
      ),
    );
  // Two patterns cannot be compared, so any new one that does not allow all keys counts.
  const narrowsTopics = topicRowsIn(after).some(
    ({ exchange, write }) =>
      before.get('topicPermissions', rowKey(user, vhost, exchange))?.write !== write &&
      !next.isTopicAllowed(user, vhost, exchange, 'write', ANY_KEY, null),
  );
  const changes = differences(topicsIn(before), topicsIn(after));
  const summary = [
    ...(changes.length === 0 || objects.length > 0 ? [summaryOf(objects)] : []),
    ...(changes.length > 0 ? ['Changes the allowed routing keys. Without a pattern, all are allowed.'] : []),
  ].join(' ');
  if (changes.length > 0) objects.push({ kind: 'user', name: user, changes, effects: [], dropped_messages: 0 });

  const effects: Effect[] = [];
  if (narrowsTopics || withEffect(objects, 'loses-write').some(({ kind }) => kind === 'exchange'))
    effects.push(warning('refuses-publishes', REFUSED_PUBLISH));
  if (isTooComplex)
    effects.push(warning('too-complex', 'A pattern takes too many steps for some names, and refuses them.'));
  if (!current.mayEnterVhost(user, vhost) && next.mayEnterVhost(user, vhost))
    effects.push(note('gains-access', 'The user will be able to connect to the virtual host.'));
  if (current.mayEnterVhost(user, vhost) && !next.mayEnterVhost(user, vhost))
    effects.push(warning('loses-access', 'The user will not be able to connect to the virtual host.'));
  return { summary, effects, objects };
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
