/**
 * Makes nodes leave the cluster permanently, one after the other, as in a scale-down. A node announces that it is
 * leaving, waits until the other nodes have all its data, and exits. Its disk is then discarded, and a new node takes
 * its place.
 */
import { membersOf } from '../../../cluster/metadata/members.ts';
import type { Random } from '../../fuzz/core/random.ts';
import type { BrokerPart } from './broker-part.ts';
import type { BrokerWorld } from './broker-world.ts';
import type { SimNode } from './sim-node.ts';

const LOOK_MS = 2;

export class SimDepartures {
  private readonly world: BrokerWorld;
  private readonly random: Random;
  private readonly nodes: readonly SimNode[];
  private isStopped = false;

  /**
   * @param nodes the nodes of the cluster. With fewer than three disc nodes, no node leaves, because a voter that is
   *   needed for the majority would lose its disk
   */
  constructor(world: BrokerWorld, random: Random, nodes: readonly SimNode[]) {
    this.world = world;
    this.random = random;
    this.nodes = nodes;
  }

  start(): void {
    if (this.nodes.filter(({ kind }) => kind === 'disc').length < 3) return;
    this.world.after(this.random.below(500), () => {
      const node = this.random.pick(this.nodes);
      const part = this.world.brokerOf(node);
      if (this.isStopped) return;
      if (part === null || node.isPaused || node.kind === 'ram') this.start();
      else this.drain(node, part);
    });
  }

  private drain(node: SimNode, part: BrokerPart): void {
    const over = (): void => {};
    const { nodeId, incarnation } = part.process;
    const { metadata } = part.metadata.member;
    metadata.submit({ type: 'drain-node', nodeId, incarnation, isLeaving: true }, false, {
      resolve: over,
      reject: over,
    });
    this.watch(node, part);
  }

  private watch(node: SimNode, part: BrokerPart): void {
    this.world.after(LOOK_MS, () => {
      if (this.isStopped) return;
      if (this.world.brokerOf(node) !== part)
        this.start(); // the node has died meanwhile
      else if (this.isEmpty(part) && this.world.isAtRest(this.nodes)) this.leave(node);
      else this.watch(node, part);
    });
  }

  /** Returns whether the node is leaving and, according to its own metadata, has no replicas left. */
  private isEmpty({ process, metadata }: BrokerPart): boolean {
    const { view } = metadata.member.metadata;
    if (view.get('nodes', process.nodeId)?.drain?.isLeaving !== true) return false;
    return [...view.rows('queues')].every((queue) => !membersOf(queue).includes(process.nodeId));
  }

  private leave(node: SimNode): void {
    this.world.tally('node left for good');
    this.world.texts.push(`${this.world.nowMs.toFixed(1)} ${node.name} leaves for good`);
    this.world.departed.add(node.nodeId);
    node.kill();
    node.loseDisk();
    this.world.after(20 + this.random.below(1000), () => this.world.start(node, this.nodes));
    this.start();
  }

  stop(): void {
    this.isStopped = true;
  }
}
