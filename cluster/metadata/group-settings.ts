/**
 * The settings of single message groups, which override the policy. They are part of the queue's row, so every leader obeys
 * them, and they end with the queue. Pure.
 */
import { isObject } from '../../proto/base/text/json.ts';
import type { OwnGroup } from './definitions.ts';
import { hasFeature, needsFeature, type Tables } from './features.ts';

export const OWN_GROUPS_MAX = 10_000;
/** The longest key that operators see: 255 bytes in hexadecimal. */
const KEY_CHARS_MAX = 510;
export const GROUP_LIMITS = ['rate', 'concurrency', 'max-length'] as const;
export const GROUP_FIELDS = [...GROUP_LIMITS, 'paused'] as const;
export type GroupField = (typeof GROUP_FIELDS)[number];

/** The member of a queue's effective policy that has the operator policy alone. No group can exceed its limits. */
export const GROUP_CEILING = 'group-ceiling';

/** Returns why `values` are not valid for a group, or null. @param fields the allowed ones */
export function groupProblem(key: unknown, values: unknown, fields: readonly string[]): string | null {
  if (typeof key !== 'string' || key.length > KEY_CHARS_MAX)
    return 'key: expected a text that list_message_groups shows';
  if (!isObject(values)) return `expected a JSON object with some of ${fields.join(', ')}`;
  for (const [name, value] of Object.entries(values)) {
    if (!fields.includes(name)) return `${JSON.stringify(name)}: expected one of ${fields.join(', ')}`;
    if (name === 'paused' && typeof value !== 'boolean') return 'paused: expected true or false';
    if (name !== 'paused' && !(Number.isSafeInteger(value) && Number(value) > 0))
      return `${name}: expected an integer above 0`;
  }
  return null;
}

export function whyNoGroupSettings(tables: Tables): string | null {
  return hasFeature(tables, 'group_settings') ? null : `a group with settings ${needsFeature('group_settings')}`;
}

/** Clears `fields` in each changed group, and sets those of its change. A group that keeps no field is left out. */
export function withGroups(
  groups: readonly OwnGroup[],
  changes: readonly OwnGroup[],
  fields: readonly string[],
): readonly OwnGroup[] {
  const changed = new Map(changes.map((change) => [change.key, change]));
  const former = new Map(groups.filter(({ key }) => changed.has(key)).map((group) => [group.key, group]));
  const added = [...changed.values()].flatMap(({ key, ...given }) => {
    const settingOf = (field: GroupField) => given[field] ?? (!fields.includes(field) && former.get(key)?.[field]);
    const kept = GROUP_FIELDS.filter(settingOf).map((field) => [field, settingOf(field)]);
    return kept.length === 0 ? [] : [{ key, ...Object.fromEntries(kept) }];
  });
  return [...groups.filter(({ key }) => !changed.has(key)), ...added].sort((a, b) => (a.key < b.key ? -1 : 1));
}
