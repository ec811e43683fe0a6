/**
 * The list `link_queue_names` of a definitions file. It has what a new cluster needs to find the queues of the exported
 * links: the cluster name in the name of each queue, and the ids with which the clusters have claimed queues.
 * RabbitMQ ignores the list.
 */
import type { Command } from '../../../cluster/metadata/commands.ts';
import { type ParameterDefinition, rowKey } from '../../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { CLAIM_ID, FORMER_IDS, KEPT_NAME, LINK_QUEUE, LINK_STATE } from '../parameters/stored-parameters.ts';
import type { Json } from './document.ts';
import type { FieldReader } from './fields.ts';

export const LINK_QUEUE_NAMES = 'link_queue_names';
/** A link looks for a queue with each id. Each rebuild of a cluster adds one. */
const IDS_MAX = 100;

export function linkQueueNames(view: MetadataView): readonly Json[] {
  const rows = [...view.rows('parameters')].filter(({ component }) => component === LINK_STATE);
  const clusterName = view.get('cluster', CLUSTER_KEY)?.name ?? '';
  const local = new Set(rows.flatMap(localLinkOf));
  const names = rows.flatMap(({ vhost, name, value }) => {
    if (!name.startsWith(KEPT_NAME)) return [];
    const link = name.slice(KEPT_NAME.length);
    // No claim protects such a queue on another broker, so only a cluster with this name may use it.
    const isUnclaimed = value === clusterName && !clusterName.includes('@') && !local.has(rowKey(vhost, link));
    return isUnclaimed ? [] : { vhost, link, cluster_name: String(value) };
  });
  const claiming = new Set(names.map(({ vhost }) => vhost));
  const ids = Map.groupBy(
    rows.filter(({ vhost, name }) => name === FORMER_IDS || (name === CLAIM_ID && claiming.has(vhost))),
    ({ vhost }) => vhost,
  );
  return [...names, ...Array.from(ids, ([vhost, own]) => ({ vhost, cluster_ids: own.flatMap(({ value }) => value) }))];
}

/** Returns the key of the link, if the parameter is the record of a queue in this cluster. */
function localLinkOf({ name, value }: ParameterDefinition): string | [] {
  const { link, source } = Object(value);
  const isLocal = name.startsWith(LINK_QUEUE) && /^amqps?:\/\/(\/|$)/.test(source?.uri);
  return isLocal ? rowKey(link?.vhost, `${link?.kind}:${link?.name}`) : [];
}

export function readLinkQueueName(
  json: Json,
  vhost: string,
  fields: FieldReader,
  mistake: (text: string) => void,
): Command {
  const ids = json['cluster_ids'];
  const areIds =
    Array.isArray(ids) && ids.length <= IDS_MAX && ids.every((id) => typeof id === 'string' && /^[\w-]{1,8}$/.test(id));
  if (ids !== undefined && !areIds) mistake(`cluster_ids: expected a list of up to ${IDS_MAX} ids from an export`);
  const [name, value] =
    ids === undefined ? [KEPT_NAME + fields.text(json, 'link'), fields.text(json, 'cluster_name')] : [FORMER_IDS, ids];
  return { type: 'put-parameter', parameter: { component: LINK_STATE, vhost, name, value, user: '' } };
}

/** Returns the value that an import stores, or null. A link that has a queue keeps it. */
export function importedLinkState(view: MetadataView, given: ParameterDefinition): ParameterDefinition | null {
  const stored = (name: string) => view.get('parameters', rowKey(LINK_STATE, given.vhost, name))?.value;
  if (given.name !== FORMER_IDS) return stored(given.name) === undefined ? given : null;
  const former: unknown[] = [stored(FORMER_IDS) ?? []].flat();
  const added = [given.value].flat().filter((id) => id !== stored(CLAIM_ID) && !former.includes(id));
  return added.length === 0 ? null : { ...given, value: [...former, ...added].slice(0, IDS_MAX - 1) };
}
