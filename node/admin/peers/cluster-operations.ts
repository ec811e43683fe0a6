/**
 * Admin operations on the whole cluster: the status of all members, and the removal of a member. A single node is
 * treated as a cluster with one member.
 *
 * Source: rabbitmqctl cluster_status, await_online_nodes, forget_cluster_node.
 */
import type { NodeDefinition, NodeTags } from '../../../cluster/metadata/definitions.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import type { Refusal } from '../../../cluster/transport/peer/refusals.ts';
import type { NodeFault } from '../../alarms/warnings.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { ListenerStatus } from '../../network/listener-status.ts';
import { featureFlags } from '../feature-operations.ts';
import type { ClusterPeers } from './cluster-peers.ts';
import type { PeerQuestions, Report } from './peer-questions.ts';
import { removalLosses } from './removal-losses.ts';

const notAMember = "{:not_a_cluster_node, 'The node selected is not in the cluster.'}";

/** The status that a member reports about itself. */
export interface MemberReport {
  readonly rabbitmqVersion: string;
  readonly warrenVersion: string;
  readonly runtime: string;
  readonly alarms: readonly string[];
  /** Another node's figures are present during its disk alarm. */
  readonly diskFreeBytes?: number;
  readonly diskLimitBytes?: number;
  /** Sentences for the operator; see `alarms/warnings`. */
  readonly warnings: readonly string[];
  readonly faults: readonly NodeFault[];
  readonly listeners: readonly ListenerStatus[];
  readonly tags: NodeTags;
}

export interface MemberStatus {
  readonly name: string;
  readonly kind: 'disc' | 'ram';
  /** True for this node, and for a connected member that is not considered dead. */
  readonly isRunning: boolean;
  /** A drained member does not become the leader of any queue until it is revived or restarts. */
  readonly isDrained: boolean;
  /** Set for a disc node that was stopped and has given up its vote (replication rule resigning-voter). */
  readonly hasResigned?: true;
  /** Set for a member that does not count as running, although its process answers: why it gets no link. */
  readonly refusal?: Refusal;
  /** Null if the member did not answer. */
  readonly report: MemberReport | null;
}

export interface ClusterStatus {
  readonly clusterName: string;
  /** In the order in which they joined. */
  readonly members: readonly MemberStatus[];
  /** Sorted by name. */
  readonly featureFlags: readonly { readonly name: string; readonly isEnabled: boolean }[];
}

export class ClusterOperations {
  private readonly nodeId: string;
  private readonly view: MetadataView;
  private readonly own: () => MemberReport;
  /** Null: this node is alone. */
  private readonly peers: ClusterPeers | null;
  private readonly targetSize: number;

  constructor(
    nodeId: string,
    view: MetadataView,
    own: () => MemberReport,
    peers: ClusterPeers | null,
    targetSize: number,
  ) {
    this.targetSize = targetSize;
    this.nodeId = nodeId;
    this.view = view;
    this.own = own;
    this.peers = peers;
    peers?.questions.serveAbout('node', () => JSON.stringify(own()));
  }

  async status(): Promise<ClusterStatus> {
    const members = await Promise.all(this.members().map((node) => this.memberStatus(node)));
    const flags = featureFlags(this.view).map(({ name, isEnabled }) => ({ name, isEnabled }));
    return { clusterName: this.view.get('cluster', 'cluster')?.name ?? '', members, featureFlags: flags };
  }

  /** Returns the names of the members that this node considers running. */
  runningNodes(): readonly string[] {
    return this.members()
      .filter((node) => this.isRunning(node))
      .map(({ name }) => name);
  }

  /** Returns the number of members, running or not, and `cluster_formation.target_cluster_size_hint` (by default 1). */
  size(): { readonly members: number; readonly target: number } {
    return { members: this.view.size('nodes'), target: this.targetSize };
  }

  /** Returns the losses that `forget` would cause, also for a node that still runs. @throws AdminRefusal no-node */
  previewForget(name: string): readonly string[] {
    const { nodeId } = this.memberNamed(name);
    return removalLosses(this.view.rows('queues'), (id) => id === nodeId);
  }

  /**
   * Removes a stopped node from the cluster permanently, and returns the losses.
   * @throws AdminRefusal no-node, node-running, unavailable
   */
  async forget(name: string): Promise<readonly string[]> {
    const { peers } = this;
    if (this.memberNamed(name).nodeId === this.nodeId || peers === null) {
      throw new AdminRefusal('node-running', runningText(name));
    }
    const losses = this.previewForget(name);
    return new Promise((resolve, reject) => {
      peers.forget(name, (why) => {
        if (why === null) resolve(losses);
        else if (why.endsWith('stop it first')) reject(new AdminRefusal('node-running', runningText(name)));
        else reject(new AdminRefusal('unavailable', why));
      });
    });
  }

  private memberNamed(name: string): NodeDefinition {
    const node = this.members().find((member) => member.name === name);
    if (node === undefined) throw new AdminRefusal('no-node', notAMember);
    return node;
  }

  private members(): readonly NodeDefinition[] {
    return [...this.view.rows('nodes')].sort((a, b) => (a.joinedAt ?? 0) - (b.joinedAt ?? 0));
  }

  private isRunning(node: NodeDefinition): boolean {
    return isRunning(node, this.nodeId, this.peers?.questions ?? null);
  }

  private async memberStatus(node: NodeDefinition): Promise<MemberStatus> {
    const { nodeId, name, kind, drain } = node;
    const member = { name, kind, isRunning: true, isDrained: drain !== undefined };
    if (nodeId === this.nodeId) return { ...member, report: this.own() };
    if (!this.isRunning(node)) {
      const hasResigned = kind === 'disc' && this.peers?.hasVote(nodeId) === false;
      const refusal = this.peers?.refusalOf(name);
      return {
        ...member,
        isRunning: false,
        ...(hasResigned && { hasResigned }),
        ...(refusal && { refusal }),
        report: null,
      };
    }
    const answer = (await this.peers?.questions.ask(nodeId, { about: 'node' })) ?? null;
    return { ...member, report: answer === null ? null : reportOf(answer) };
  }
}

/**
 * Returns true if a member is running as seen from the node `self`: the member is considered alive, and `self` has a
 * link to it.
 */
export function isRunning(
  { nodeId, isUp }: NodeDefinition,
  self: string,
  questions: Pick<PeerQuestions, 'isLinked'> | null,
): boolean {
  return nodeId === self || (isUp !== false && questions?.isLinked(nodeId) === true);
}

function runningText(name: string): string {
  return `RabbitMQ on node ${name} must be stopped with 'warrenctl -n ${name} stop_app' before it can be removed by another node`;
}

/** Parses the answer of another node, which is its `NodeStatus`. */
function reportOf(answer: Report): MemberReport {
  const { rabbitmqVersion, warrenVersion, runtime, alarms, warnings, faults, listeners, tags = {} } = answer;
  return {
    rabbitmqVersion: String(rabbitmqVersion),
    warrenVersion: String(warrenVersion),
    runtime: String(runtime),
    alarms: Array.isArray(alarms) ? alarms.map(String) : [],
    ...(Array.isArray(alarms) &&
      alarms.includes('disk') && {
        diskFreeBytes: Number(answer['diskFreeBytes']),
        diskLimitBytes: Number(answer['diskLimitBytes']),
      }),
    warnings: Array.isArray(warnings) ? warnings.map(String) : [],
    faults: Array.isArray(faults) ? (faults as readonly NodeFault[]) : [],
    listeners: Array.isArray(listeners) ? (listeners as readonly ListenerStatus[]) : [],
    tags: tags as NodeTags,
  };
}
