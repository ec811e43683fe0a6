/**
 * The records of the queues that links have bound on their sources. A link writes its record before it binds, with all
 * that is needed to undo that. So the queue is not forgotten if the link, its vhost or its node is gone.
 *
 * A record contains the credentials of its link. It belongs to no vhost, so no list, export or backup has it.
 */
import { createHash } from 'node:crypto';
import { rowKey } from '../../cluster/metadata/definitions.ts';
import type { MetadataClient, MetadataView } from '../../cluster/metadata-client.ts';
import { isObject } from '../../proto/base/text/json.ts';
import { LINK_QUEUE, LINK_STATE } from '../admin/parameters/stored-parameters.ts';
import { LEFT_QUEUE_KIND } from '../admin/task-operations.ts';
import type * as api from '../plugin-api/index.ts';
import { LinkState } from './link-state.ts';

/** The end of a name that `Broker.ownQueue` has made unique. */
const CLUSTER_SUFFIX = / [0-9a-f]{8}$/;

export interface LinkQueue extends api.OwnQueueUse {
  readonly id: string;
  readonly plugin: string;
  readonly link: api.TaskName;
  /** See `Definitions.keptClusterName`. */
  readonly keptClusterName: string | null;
  readonly source: Required<api.TaskSource>;
  /** Of the cluster that has the queue. Null if that broker does not tell it. */
  readonly clusterId: string | null;
  readonly login: api.BrokerOptions;
  /** Present while the queue has no link: since when it has had a consumer at every check, or at none. */
  readonly idle?: { readonly sinceMs: number; readonly isConsumed: boolean };
}

/** @param broker the id of its cluster if that is known, because a cluster can have several addresses */
export function linkQueueId(link: api.TaskName, broker: string, vhost: string, queue: string): string {
  return createHash('sha256')
    .update(rowKey(link.vhost, broker, vhost, queue))
    .digest('hex')
    .slice(0, 16);
}

export function linkQueueState(metadata: MetadataClient, id: string): LinkState<LinkQueue> {
  return new LinkState(metadata, '', LINK_QUEUE + id);
}

export function linkQueuesIn(view: MetadataView): readonly LinkQueue[] {
  return [...view.rows('parameters')].flatMap(({ component, vhost, name, value }) =>
    component === LINK_STATE && vhost === '' && isRecord(name, value) ? value : [],
  );
}

/** Checks what the planner reads, because an import can store any parameter. */
function isRecord(name: string, value: unknown): value is LinkQueue {
  const { id, link, source, destination } = Object(value);
  const texts = [id, link?.vhost, source?.uri, source?.vhost, source?.queue];
  return texts.every((text) => typeof text === 'string') && name === LINK_QUEUE + id && isObject(destination);
}

/** Returns the name of the task that watches a queue while it has no link. */
export function watchOf({ id, link, source }: LinkQueue): api.TaskName {
  return { kind: LEFT_QUEUE_KIND, vhost: link.vhost, name: `${source.queue} (${id})` };
}

/**
 * Returns the queues that have no link.
 * @param plans by the name of their plugin. The links of a disabled plugin are unknown, so their queues stay as they are
 */
export function leftQueues(
  queues: readonly LinkQueue[],
  plans: ReadonlyMap<string, readonly api.TaskPlan[]>,
): readonly LinkQueue[] {
  if (queues.length === 0) return queues;
  // A link without a source is broken, and may need its queue after the repair.
  const keyOf = ({ kind, vhost, name }: api.TaskName, source?: api.TaskSource): string =>
    JSON.stringify([kind, vhost, source === undefined ? name : [source.uri, source.queue]]);
  const used = new Set(
    [...plans.values()].flat().flatMap((plan) => (plan.source === null ? [] : keyOf(plan, plan.source))),
  );
  return queues.filter(({ plugin, link, source, idle }) => {
    if (!plans.has(plugin)) return idle !== undefined;
    const usual = { ...source, queue: source.queue.replace(CLUSTER_SUFFIX, '') };
    return [source, usual, undefined].every((it) => !used.has(keyOf(link, it)));
  });
}
