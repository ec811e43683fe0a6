/**
 * Operator commands that need a stopped broker. Each one opens the data directory and closes it again. No other code
 * empties a data directory.
 *
 *   reset        connects to the cluster to leave it, then empties the directory
 *   join         asks a member for its cluster id, resets, and writes a membership note for the next start
 *   changeType   resets, and writes a note to rejoin the remaining members as a disc or ram node
 *   forceBoot    rewrites the metadata so that this node is the only member
 *
 * Source: rabbit_mnesia (3.10): reset, join_cluster, change_cluster_node_type, force_load_next_boot. The error texts
 * are those of rabbitmqctl.
 */

import { randomBytes } from 'node:crypto';
import type { QueueDefinition } from '../../cluster/metadata/definitions.ts';
import { fromJson } from '../../cluster/metadata/json-text.ts';
import { forceBoot } from '../../cluster/raft-driver/forced-boot.ts';
import { RaftStoreRows } from '../../cluster/raft-driver/raft-store-rows.ts';
import { parsePeerAddress } from '../../cluster/transport/peer/address.ts';
import { errorText } from '../../proto/base/text/error-text.ts';
import { TurnQueue } from '../../proto/base/time/turn-queue.ts';
import { resetDataDir } from '../../storage/directory/reset-data-dir.ts';
import { removalLosses } from '../admin/peers/removal-losses.ts';
import { AdminRefusal } from '../base/admin-refusal.ts';
import type { Basics } from '../config/basics.ts';
import { addressesOf, type MembershipNote, memberText, noteText } from '../stores/membership-note.ts';
import { type NodeStores, nameOf, openStores, type StoreOptions } from '../stores/stores.ts';
import { leaveCluster } from './leave-cluster.ts';
import { meetMember } from './meet-member.ts';

const NOT_CLUSTERED = "{:not_clustered, 'Non-clustered nodes can only be disc nodes.'}";
const NOT_A_MEMBER = "{:not_a_cluster_node, 'The node selected is not in the cluster.'}";
const ONLY_DISC_NODE =
  "{:clustering_only_disc_node, 'You cannot cluster a node if it is the only disc node in its existing cluster.'}";

type OfflineOptions = Basics & StoreOptions & { readonly hostName: string };

export class OfflineCommands {
  private readonly options: OfflineOptions;
  private readonly onEmptied: () => void;

  constructor(options: OfflineOptions, onEmptied: () => void) {
    this.options = options;
    this.onEmptied = onEmptied;
  }

  async reset(): Promise<void> {
    const { name } = await this.leave();
    await this.empty({ name, kind: 'disc', members: [] });
  }

  /** Empties the data directory without telling the cluster. Works even if the stores cannot be opened. */
  async forceReset(): Promise<void> {
    const name = await this.withStores(async (_stores, own) => own).catch(() => null);
    await this.empty(name === null ? null : { name, kind: 'disc', members: [] });
  }

  /** Prepares the node to join the cluster of `member` at its next start. Returns false if it is already a member. */
  async join(member: string, kind: 'disc' | 'ram'): Promise<boolean> {
    this.refuseWithoutDisk();
    const address = parsePeerAddress(member);
    if (address === null || address.name === null) {
      throw new AdminRefusal('invalid', `${member} is not the name of a node: expected name@host`);
    }
    const own = await this.withStores(async ({ cluster }, name) => ({ name, cluster }));
    if (address.name === own.name) throw new AdminRefusal('invalid', `cannot cluster node with itself: ${own.name}`);
    const { clusterId } = await meetMember(this.options, own.name, address);
    if (clusterId === null) {
      throw new AdminRefusal('no-peer', `${member} belongs to no cluster yet: its broker must run`);
    }
    if (clusterId === own.cluster.clusterId) return false;
    await this.leave(ONLY_DISC_NODE);
    await this.empty({ name: own.name, kind, members: [memberText(address)] });
    return true;
  }

  /** Prepares the node to rejoin as `kind` at its next start. Returns false if it already is of that kind. */
  async changeType(kind: 'disc' | 'ram'): Promise<boolean> {
    this.refuseWithoutDisk();
    const own = await this.withStores(async (stores) => ({ kind: stores.kind, cluster: stores.cluster }));
    if (own.cluster.others.length === 0) throw new AdminRefusal('unavailable', NOT_CLUSTERED);
    if (own.kind === kind) return false;
    const { name, members } = await this.leave();
    await this.empty({ name, kind, members });
    return true;
  }

  async forceBoot(): Promise<void> {
    this.refuseWithoutDisk();
    await this.withStores(async (stores, name) => {
      if (stores.kind === 'ram')
        throw new AdminRefusal('invalid', `${name} is a ram node: it has nothing to go on with`);
      const clusterId = randomBytes(16).toString('hex');
      const result = await new Promise((resolve) => forceBoot(stores.raft, stores.nodeId, clusterId, resolve));
      if (result === 'alone') return;
      if (result === 'no-cluster') {
        throw new AdminRefusal('unavailable', `${name} belongs to no cluster yet: reset has it begin anew`);
      }
      const others = stores.cluster.others.map((other) => other.name).join(', ');
      this.options.log.warn(
        `force_boot: ${name} goes on alone, as cluster ${clusterId}. The disks of the other nodes (${others}) never come back into it: ` +
          'what only they had is lost; reset each with force_reset before it joins again',
      );
    });
  }

  /** Removes a lost member by a forced boot. Refuses if another disc node remains, because that node must agree. */
  async forgetOffline(name: string, { isDryRun }: { readonly isDryRun: boolean }): Promise<readonly string[]> {
    const { others, losses } = await this.withStores(async ({ cluster, raft, nodeId }) => {
      const texts = new RaftStoreRows(raft).load().rows.get('queues')?.values() ?? [];
      const queues = Array.from(texts, (text) => fromJson(text) as QueueDefinition); // this program wrote the text
      // A forced boot also removes the ram nodes.
      return { others: cluster.others, losses: removalLosses(queues, (id) => id !== nodeId) };
    });
    if (!others.some((other) => other.name === name)) throw new AdminRefusal('no-node', NOT_A_MEMBER);
    const left = others.filter((other) => other.kind === 'disc' && other.name !== name).map((other) => other.name);
    if (left.length === 0) {
      if (!isDryRun) await this.forceBoot();
      return losses;
    }
    const text = `${left.join(', ')} must agree: start the disc nodes that are left and ask one that runs, without --offline`;
    throw new AdminRefusal('unavailable', `${text}. When they are lost too: force_boot`);
  }

  /** Leaves the cluster, if any. Returns the name of this node and the remaining members. */
  private leave(
    onlyDiscText: string | null = null,
  ): Promise<{ readonly name: string; readonly members: readonly string[] }> {
    return this.withStores(async (stores, name, turn) => {
      const { cluster, kind } = stores;
      // A disc node that has not started since join_cluster is not a member yet.
      if (cluster.others.length === 0 || (cluster.isTold && kind === 'disc')) {
        return { name, members: cluster.members.map(memberText) };
      }
      const left = await leaveCluster(this.options, stores, name, turn, onlyDiscText);
      return { name, members: addressesOf(left).map(memberText) };
    });
  }

  private async empty(note: MembershipNote | null): Promise<void> {
    const { isEphemeral, dataDir } = this.options.config.values;
    if (!isEphemeral) await resetDataDir(dataDir, note === null ? '' : noteText(note));
    this.onEmptied();
    if (!isEphemeral) this.options.log.warn(`everything in ${dataDir} was deleted, as an operator has asked`);
  }

  private refuseWithoutDisk(): void {
    if (!this.options.config.values.isEphemeral) return;
    throw new AdminRefusal('invalid', 'this node keeps nothing, not even whom to join: start it with a data directory');
  }

  private async withStores<T>(use: (stores: NodeStores, name: string, turn: TurnQueue) => Promise<T>): Promise<T> {
    const turn = new TurnQueue(setImmediate);
    let stores: NodeStores;
    try {
      stores = await openStores(this.options, turn);
    } catch (error) {
      // A fault: the directory is damaged, or another process uses it.
      throw new AdminRefusal('unavailable', errorText(error));
    }
    try {
      return await use(stores, nameOf(this.options.config.values, this.options.hostName, stores).name, turn);
    } finally {
      await stores.close();
    }
  }
}
