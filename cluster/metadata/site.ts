/**
 * The role of this cluster as one of two sites. It is a parameter without a vhost, which no list or backup has. Only an
 * active site serves clients and runs tasks. Pure.
 *
 *   active -> standby -> (switching) -> taking-over -> active
 *   active -> (closing) -> retired -> emptying -> standby
 *
 * Source: docs/decisions/0051-standby-site.md.
 */
import type { Command } from './commands.ts';
import { type ParameterDefinition, rowKey } from './definitions.ts';
import type { Tables } from './features.ts';

export const SITE_ROLES = ['active', 'closing', 'retired', 'emptying', 'standby', 'switching', 'taking-over'] as const;
export type SiteRole = (typeof SITE_ROLES)[number];

export interface SiteRecord {
  readonly role: SiteRole;
  /** Each takeover raises it. A retired site has that of its successor. */
  readonly generation: number;
  /** The id of the cluster that this one has replaced, or for a retired site, that replaces it. */
  readonly partner?: string;
  /** The node that stores the copy, and the name of its folder. */
  readonly copy?: { readonly nodeId: string; readonly id: string };
  /** True while a switch runs that may leave messages behind. */
  readonly acceptsLoss?: boolean;
  /** Why the last switch was given up. */
  readonly refusal?: string;
  /** The result of the takeover that has made this site active. `keepsCopy` is true if something was left out. */
  readonly takeover?: {
    readonly roundTimeMs: number;
    readonly warnings: readonly string[];
    readonly keepsCopy: boolean;
  };
}

const ROW = { component: 'standby', vhost: '', name: 'site' };
export const SITE_KEY = rowKey(ROW.component, ROW.vhost, ROW.name);
const VISITS_ROW = { ...ROW, name: 'visits' };
export const VISITS_KEY = rowKey(VISITS_ROW.component, VISITS_ROW.vhost, VISITS_ROW.name);
const ALONE: SiteRecord = { role: 'active', generation: 0 };

export function siteOf(tables: Tables): SiteRecord {
  return (tables.get('parameters', SITE_KEY)?.value as SiteRecord | undefined) ?? ALONE; // only `putSite` writes the row
}

/** The command needs the feature `standby_site`. */
export function putSite(site: SiteRecord): Command {
  return { type: 'put-parameter', parameter: { ...ROW, value: site, user: '' } };
}

/**
 * Returns a count that rises only while a standby follows, and that the standby copies. So a site with a lower count than
 * its copy runs on older data, for example on data directories from a snapshot.
 */
export function visitsIn(row: ParameterDefinition | null | undefined): number {
  return (row?.value as number | undefined) ?? 0; // only `countVisit` writes the row
}

/** The command needs the feature `standby_site`. */
export function countVisit(tables: Tables): Command {
  const value = visitsIn(tables.get('parameters', VISITS_KEY)) + 1;
  return { type: 'put-parameter', parameter: { ...VISITS_ROW, value, user: '' } };
}
