/**
 * Turns the disk of one member into a cluster of its own, after the majority of the disc nodes was lost for
 * good.
 *
 * Only an operator may request this, on a stopped node. All entries of the node's log count as committed, so every
 * change that was confirmed with this node's help is kept. The cluster gets a new id. If a disk of the former cluster
 * appears again, it may have other entries at the same indexes of its log. The new id ensures that such a disk can't
 * link with this node or vote here.
 *
 * Source: etcd, --force-new-cluster; rabbitmqctl force_boot.
 */
import type { RaftEntry, RaftStore } from '../../storage/raft/raft-store-api.ts';
import type { MetadataTables } from '../metadata/definitions.ts';
import { fromJson, toJson } from '../metadata/json-text.ts';
import { CLUSTER_KEY } from '../metadata/keys.ts';
import { isMembershipEntry, withoutMeaning } from '../raft/raft-log.ts';
import { RaftStoreRows } from './raft-store-rows.ts';

/** `alone`: the node is already the only voter, so nothing was changed. */
export type ForcedBoot = 'forced' | 'alone' | 'no-cluster';

/**
 * Makes `nodeId` the only voter of a new cluster, in one synced commit. `done` is called with the result, but
 * not if the commit fails. The store may be closed afterwards. The rows of the other nodes remain: the
 * controller removes them, because they are not in raft's membership.
 *
 * @param clusterId a new id
 */
export function forceBoot(
  store: RaftStore,
  nodeId: string,
  clusterId: string,
  done: (result: ForcedBoot) => void,
): void {
  const stored = new RaftStoreRows(store);
  const { entries, appliedIndex, rows, membership, compacted, hasLostWrites } = stored.load();
  const text = rows.get('cluster')?.get(CLUSTER_KEY);
  if (text === undefined) {
    done('no-cluster');
    return;
  }
  // Safe: this program wrote the text, and it has a checksum.
  const cluster = fromJson(text) as MetadataTables['cluster'];
  const first = entries.findIndex((entry) => entry.index > appliedIndex && isMembershipEntry(entry));
  if (first < 0 && !hasLostWrites && membership.voters.length === 1 && membership.voters[0] === nodeId) {
    done('alone');
    return;
  }
  const changed: readonly RaftEntry[] = first < 0 ? [] : entries.slice(first);
  const value = toJson({ ...cluster, clusterId });
  stored.saveRows([{ table: 'cluster', key: CLUSTER_KEY, value }], appliedIndex);
  if (hasLostWrites) stored.clearLostWrites();
  stored.saveMembership({ voters: [nodeId], learners: [] }, appliedIndex);
  // Compact the log, so that nodes that join later get the current rows and do not learn the former cluster id from old
  // entries.
  const applied = entries.find(({ index }) => index === appliedIndex);
  stored.compact(appliedIndex, applied?.term ?? compacted.term);
  const meaningless = changed.map((entry) => (isMembershipEntry(entry) ? withoutMeaning(entry) : entry));
  stored.save(null, meaningless, true, () => done('forced'));
}
