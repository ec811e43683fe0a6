/**
 * Finds the queues that ended links have left in this cluster, and the exchanges that fill them. A cluster that imports such
 * a queue has no record of it, and would never unbind it. So exports and backups have the queue without its bindings.
 */
import { groupKey } from '../../../cluster/metadata/definitions.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { LINK_QUEUE, LINK_STATE } from '../parameters/stored-parameters.ts';

/** By `groupKey`. */
export type LeftObjects = Readonly<Record<'queues' | 'exchanges', ReadonlySet<string>>>;

export function leftObjects(view: MetadataView): LeftObjects {
  const ownId = view.get('cluster', CLUSTER_KEY)?.clusterId;
  const left = { queues: new Set<string>(), exchanges: new Set<string>() };
  for (const { component, name, value } of view.rows('parameters')) {
    if (component !== LINK_STATE || !name.startsWith(LINK_QUEUE)) continue;
    const { clusterId, idle, source, exchanges } = Object(value); // a `LinkQueue`, unless an import has forged it
    if (clusterId !== ownId || idle?.isConsumed !== false) continue;
    left.queues.add(groupKey(String(source?.vhost), String(source?.queue)));
    for (const exchange of [exchanges].flat()) left.exchanges.add(groupKey(String(source?.vhost), String(exchange)));
  }
  return left;
}
