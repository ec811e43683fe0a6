/**
 * The features that need the support of every member of the cluster: new metadata commands, changed rules in `apply`,
 * and new formats of logs and links.
 *
 * Each feature has a level, and so has the cluster, whose level is in the metadata log. A feature is enabled when the
 * cluster has reached its level, and stays enabled. A cluster of one node takes the level with which that node
 * registers. With more members, the level rises once all of them support it (cluster/membership/feature-upgrade.ts).
 * A node that does not support the level cannot join. Pure.
 *
 * Source: KRaft's metadata.version; RabbitMQ's feature flags.
 */
import type { Command } from './commands.ts';
import { type MetadataTables, rowKey, type TableName } from './definitions.ts';
import { CLUSTER_KEY } from './keys.ts';

interface Feature {
  readonly level: number;
  readonly description: string;
}

/** The features above `OLDEST_LEVEL`. When that rises, their names move to node/upgrade/old-flags.ts, and their second paths go. */
const FEATURES = {
  group_settings: { level: 21, description: 'A message group has settings of its own, and a length limit' },
  guarded_positions: { level: 21, description: 'A leader checks the positions that a purge or a deletion names' },
  job_search: { level: 21, description: 'A leader finds messages by their group and ids, also unacknowledged ones' },
  kept_link_names: { level: 21, description: 'The queue of a link keeps its name when the cluster is renamed' },
  rabbitmq_4_4: { level: 21, description: 'PBKDF2 passwords, initial offsets, behaviour 4.4, and switches as text' },
  scheduled_messages: { level: 21, description: 'A queue holds a message until its x-opt-delivery-time' },
  sent_wills: { level: 21, description: 'An MQTT session stores that its will waits for a queue' },
  shared_limits: { level: 21, description: 'A shortage of memory or disk stops only the large holders' },
  shared_pieces: { level: 21, description: 'A node stores a large body once for all its queues' },
  stored_rests: { level: 21, description: 'A queue stores when each message group was served' },
  stored_starts: { level: 21, description: 'A stream stores that a consumer begins at its first offset' },
  message_marks: { level: 22, description: 'A purge leaves the messages that have arrived after its preview' },
  standby_site: { level: 22, description: 'A second cluster keeps a copy of all queues, and can take over' },
  stranded_letters: { level: 22, description: 'A dead letter without a strategy waits for a route or for room' },
  suspended_bindings: { level: 22, description: 'All nodes suspend the bindings of withdrawn topics' },
} as const satisfies Readonly<Record<string, Feature>>;

export type FeatureName = keyof typeof FEATURES;

/** Level of a cluster with members of the first release. */
export const FIRST_FEATURE_LEVEL = 1;

/** The oldest release with which a node links, and its level. A broker never runs below that level (node/upgrade/). */
export const OLDEST_RELEASE = '0.16.0';
export const OLDEST_LEVEL = 20;

/** The level that this release supports, which is also the highest version of the protocol between nodes. */
export const FEATURE_LEVEL = Math.max(...Object.values(FEATURES).map(({ level }) => level));

/** The part of the metadata that this module reads. `MetadataState` and `MetadataView` implement it. */
export interface Tables {
  get<T extends TableName>(table: T, key: string): MetadataTables[T] | null;
}

/** Returns the level that every member supports. */
export function featureLevelOf(tables: Tables): number {
  return tables.get('cluster', CLUSTER_KEY)?.featureLevel ?? FIRST_FEATURE_LEVEL;
}

/** Returns whether every member supports `name`. The same on every node at the same index of the metadata log. */
export function hasFeature(tables: Tables, name: FeatureName): boolean {
  return featureLevelOf(tables) >= FEATURES[name].level;
}

/** Returns the end of every refusal that a disabled feature causes. It follows the subject of the sentence. */
export function needsFeature(name: FeatureName): string {
  return `needs the feature flag ${name}: upgrade all nodes, then run 'warrenctl enable_feature_flag all'`;
}

/** The row of `heldUntilMs`. It is a hidden parameter, because the previous release stores these without knowing them. */
const HOLD = { component: 'upgrade', vhost: '', name: 'hold' };

/** Returns the message time before which the level does not rise by itself (node/upgrade/feature-delay.ts), or null. */
export function heldUntilMs(tables: Tables): number | null {
  const row = tables.get('parameters', rowKey(HOLD.component, HOLD.vhost, HOLD.name));
  const hold = row?.value as { level: number; untilMs: number } | undefined; // only `holdUntil` writes the row
  return hold?.level === FEATURE_LEVEL ? hold.untilMs : null;
}

export function holdUntil(untilMs: number): Command {
  return { type: 'put-parameter', parameter: { ...HOLD, value: { level: FEATURE_LEVEL, untilMs } } };
}

export interface FeatureStatus extends Feature {
  readonly name: string;
  readonly isEnabled: boolean;
}

/** Lists the features of this release. */
export function featureStatuses(tables: Tables): readonly FeatureStatus[] {
  const reached = featureLevelOf(tables);
  return Object.entries(FEATURES).map(([name, feature]) => ({ name, ...feature, isEnabled: reached >= feature.level }));
}
