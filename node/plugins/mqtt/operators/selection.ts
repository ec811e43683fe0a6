/** Selects MQTT sessions for lists and deletions. warrenctl loads this file, so that it can check its options. */
import type { SessionId } from '../../../admin/mqtt-sessions.ts';
import { compareTexts } from '../../../admin/objects/order.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import { Slices } from '../../../base/slices.ts';

const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export const CRITERIA = ['clientId', 'search', 'user', 'state', 'offlineFor'] as const;

/** The criteria as an operator gives them. Null or absent: not given. */
export type Criteria = { readonly [Name in (typeof CRITERIA)[number]]?: string | null | undefined };

/** A session must meet all criteria that are not null. Nodes exchange it as JSON. */
export interface Selection {
  readonly vhosts: readonly string[];
  readonly clientId: string | null;
  /** A part of the client id, in lower case. */
  readonly search: string | null;
  readonly user: string | null;
  readonly state: 'connected' | 'offline' | null;
  readonly offlineForMs: number | null;
}

/** An empty text is refused, because an unset variable of a script must not widen a deletion. @throws AdminRefusal */
export function selectionOf(vhosts: readonly string[], criteria: Criteria): Selection {
  const { clientId = null, search = null, user = null, state = null, offlineFor = null } = criteria;
  if ([clientId, search, user].includes('')) throw invalid('a client id, a search text or a user cannot be empty');
  if (state !== null && state !== 'connected' && state !== 'offline')
    throw invalid(`state '${state}': expected connected or offline`);
  const age = /^(\d{1,9})([smhd])$/.exec(offlineFor ?? '');
  if (offlineFor !== null && age === null)
    throw invalid(`offline for '${offlineFor}': expected a number with s, m, h or d, such as 7d`);
  if (age !== null && state === 'connected') throw invalid('a connected session has not been offline for any time');
  return {
    vhosts,
    clientId,
    search: search?.toLowerCase() ?? null,
    user,
    state: age === null ? state : 'offline',
    offlineForMs: age === null ? null : Number(age[1]) * UNIT_MS[age[2]!]!,
  };
}

/** @throws AdminRefusal if the selection has no criterion */
export function checkNarrowed({ clientId, search, user, state }: Selection): void {
  if ((clientId ?? search ?? user ?? state) !== null) return;
  throw invalid('select the sessions by client id, user, state, or the time for which they have been offline');
}

export function matchesId({ clientId, search }: Selection, id: string): boolean {
  return (clientId === null || id === clientId) && (search === null || id.toLowerCase().includes(search));
}

export function compareIds(a: SessionId, b: SessionId): number {
  return compareTexts(a.vhost, b.vhost) || compareTexts(a.clientId, b.clientId);
}

/** Returns the first items in the order of their ids. It sorts only about that many, however long the list is. */
export async function firstOf<T extends SessionId>(list: readonly T[], countMax: number): Promise<readonly T[]> {
  const slices = new Slices();
  let kept: T[] = [];
  let last: T | null = null;
  for await (const batch of slices.batches(list, 1000)) {
    for (const item of batch) if (last === null || compareIds(item, last) < 0) kept.push(item);
    if (kept.length <= 2 * countMax) continue;
    kept = (await slices.sorted(kept, compareIds)).slice(0, countMax);
    last = kept.at(-1) ?? null;
  }
  return (await slices.sorted(kept, compareIds)).slice(0, countMax);
}

function invalid(text: string): AdminRefusal {
  return new AdminRefusal('invalid', text);
}
