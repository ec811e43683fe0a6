/** The status of both sites as operators see it, and its metrics. */
import { nodeNameOf } from '../../../../cluster/metadata/node-names.ts';
import { SITE_ROLES, type SiteRole } from '../../../../cluster/metadata/site.ts';
import type { QueueName } from '../../../../proto/standby/blocks.ts';
import { names } from '../../../base/words.ts';
import type { Metric } from '../../../plugin-api/index.ts';
import type { CopyStatus } from './keeper.ts';
import type { Site } from './site.ts';

/** The interval at which each node asks the other site, and the node with the copy. */
export const WATCH_MS = 2000;
/** For a rough estimate of a takeover. The first is the speed of a restore on two cores (bench/README.md). */
const RESTORED_BYTES_PER_SECOND = 30e6;
const RESTORED_QUEUES_PER_SECOND = 200;

export interface Status {
  readonly role: SiteRole;
  readonly generation: number;
  /** Null while the other site does not answer. */
  readonly other_role: string | null;
  /** The age of the last complete round. Null if there is none, or this node has not heard of one. */
  readonly lag_seconds: number | null;
  readonly skipped_count: number;
  /** Null on a site without a copy, or while the node with the copy does not answer. */
  readonly copy: {
    readonly node: string;
    readonly round_time: string | null;
    readonly bytes: number | null;
    readonly takeover_seconds: number | null;
    readonly restored_bytes: number;
    readonly skipped: readonly QueueName[];
    readonly awaited: readonly QueueName[];
    readonly exclude: string | null;
  } | null;
  readonly problem: string | null;
  readonly warnings: readonly string[];
  /** Why the last switch was given up. */
  readonly refusal: string | null;
  readonly takeover: {
    readonly round_time: string;
    readonly warnings: readonly string[];
    readonly is_complete: boolean;
  } | null;
}

/** The last answer of the node with the copy, with its monotonic time. */
export interface KnownCopy {
  readonly status: CopyStatus;
  readonly atMs: number;
  readonly isAnswering: boolean;
}

export function lagMsOf(known: KnownCopy | null): number | null {
  const round = known?.status.round;
  return round ? round.lagMs + overdueMs(known.atMs) : null;
}

/** A reported lag grows from the time at which the next report was due. */
function overdueMs(reportedAtMs: number): number {
  const ageMs = performance.now() - reportedAtMs;
  return ageMs > WATCH_MS + 1000 ? ageMs : 0;
}

/** @param known null unless the site follows or takes over */
export function statusOf(site: Site, known: KnownCopy | null): Status {
  const { role, record, other } = site;
  const { takeover } = record;
  const ofOther = other?.news.lagMs ?? null;
  const otherLagMs = ofOther === null ? null : ofOther + overdueMs(other!.atMs);
  const lagMs = role === 'active' || role === 'closing' ? otherLagMs : lagMsOf(known);
  const node = record.copy === undefined ? '' : nodeNameOf(site.node.metadata.view, record.copy.nodeId);
  const isSilent = hasCopy(role) && known?.isAnswering !== true;
  return {
    role,
    generation: record.generation,
    other_role: site.problem === null ? (other?.news.role ?? null) : null,
    lag_seconds: lagMs === null ? null : Math.round(lagMs) / 1000,
    skipped_count: known?.status.skippedCount ?? other?.news.skippedCount ?? 0,
    copy: known === null || isSilent ? null : copyOf(site, known.status, node),
    problem: isSilent ? `the copy is on node ${node}, which does not answer` : (known?.status.problem ?? site.problem),
    warnings: known === null ? [] : warningsOf(site, known.status),
    refusal: record.refusal ?? null,
    takeover:
      takeover === undefined
        ? null
        : { round_time: timeText(takeover.roundTimeMs), warnings: takeover.warnings, is_complete: !takeover.keepsCopy },
  };
}

export function hasCopy(role: SiteRole): boolean {
  return role === 'emptying' || role === 'standby' || role === 'switching' || role === 'taking-over';
}

function copyOf(
  site: Site,
  { round, queueCount, restoredBytes, skipped, awaited }: CopyStatus,
  node: string,
): Status['copy'] {
  return {
    node,
    round_time: round && timeText(round.timeMs),
    bytes: round?.bytes ?? null,
    takeover_seconds:
      round && Math.ceil(round.bytes / RESTORED_BYTES_PER_SECOND + queueCount / RESTORED_QUEUES_PER_SECOND),
    restored_bytes: restoredBytes,
    skipped,
    awaited,
    exclude: site.settings.exclude,
  };
}

function warningsOf({ other, node }: Site, { nodePolicies }: CopyStatus): string[] {
  const missing = other?.news.plugins.filter((name) => !node.plugins.isEnabled(name)) ?? [];
  return [
    ...(missing.length > 0 ? [`these plugins are enabled only on the other site: ${names(missing, 20)}`] : []),
    ...(nodePolicies.length > 0
      ? [`these policies name nodes, and will get any nodes instead: ${names(nodePolicies, 20)}`]
      : []),
  ];
}

function timeText(wallMs: number): string {
  return new Date(wallMs).toISOString();
}

export function metricsOf(status: Status): Metric[] {
  const gauge = (name: string, help: string, value: number | null | undefined): Metric[] =>
    typeof value === 'number'
      ? [{ name: `warren_standby_${name}`, type: 'gauge', help, samples: [{ labels: {}, value }] }]
      : [];
  return [
    {
      name: 'warren_standby_role',
      type: 'gauge',
      help: '1 for the role of this site',
      samples: SITE_ROLES.map((role) => ({ labels: { role }, value: role === status.role ? 1 : 0 })),
    },
    ...gauge('generation', 'Rises with each takeover', status.generation),
    ...gauge('lag_seconds', 'Age of the last complete round; +Inf if none is known', status.lag_seconds ?? Infinity),
    ...gauge('skipped_queues', 'Queues that the last complete round has left out', status.skipped_count),
    ...gauge('other_site_up', '1 if the other site answers', status.other_role === null ? 0 : 1),
    ...gauge('other_site_active', '1 if the other site answers, and is active', status.other_role === 'active' ? 1 : 0),
    ...gauge('copied_bytes', 'Size of the messages in the last complete round', status.copy?.bytes),
    ...gauge('takeover_seconds', 'Estimated duration of a takeover', status.copy?.takeover_seconds),
  ];
}
