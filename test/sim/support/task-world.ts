/**
 * A world of brokers that run tasks. The tasks of the kind `beat` act as often as they may, and the world checks that
 * no owner acts after a later one has. The exchange types are those of the product.
 */
import assert from 'node:assert/strict';
import type { ExchangeType, Task } from '../../../node/plugin-api/index.ts';
import { taskKey } from '../../../node/plugin-host/task-key.ts';
import type { TaskContext } from '../../../node/plugin-host/tasks/context.ts';
import { TaskOwner } from '../../../node/plugin-host/tasks/task-owner.ts';
import type { BrokerPart } from './broker-part.ts';
import { BrokerWorld } from './broker-world.ts';
import { NODE_TIMEOUT_MS } from './metadata-part.ts';
import type { SimNode } from './sim-node.ts';

export const BEATS = ['a', 'b', 'c'];
const BEAT_MS = 10;

export class TaskWorld extends BrokerWorld {
  types: readonly ExchangeType[] = [];
  /** A node that starts on a slow network takes over a time that is behind by up to this much (decision 0029). */
  timeErrorMs = 0;
  /** Nodes on which the plugin of the beats is disabled. */
  readonly withoutBeats = new Set<SimNode>();
  readonly owners = new Map<SimNode, TaskOwner>();
  readonly lastBeats = new Map<string, { readonly node: SimNode; readonly epoch: number; readonly atMs: number }>();

  protected override get isPromising(): boolean {
    return true;
  }

  override onServing(part: BrokerPart): void {
    super.onServing(part);
    for (const type of this.types) part.broker!.topology.exchangeTypes.add(type, (error) => this.fail(error));
    const node = part.process.machine;
    this.owners.set(node, new TaskOwner(this.contextOf(part)));
    this.enableBeats(node, !this.withoutBeats.has(node));
  }

  enableBeats(node: SimNode, isEnabled: boolean): void {
    this.withoutBeats[isEnabled ? 'delete' : 'add'](node);
    const owner = this.owners.get(node)!;
    for (const name of BEATS) {
      const run = (task: Task) => this.beat(task, node, owner.owned.get(taskKey(task))!.record.epoch);
      const plan = { kind: 'beat', vhost: '/', name, exchange: null, run };
      if (isEnabled) owner.plans.set(taskKey(plan), plan);
      else owner.plans.delete(taskKey(plan));
    }
    owner.wake();
  }

  private async beat(task: Task, node: SimNode, epoch: number): Promise<void> {
    await task.whenOwner();
    const last = this.lastBeats.get(task.name) ?? { node, epoch };
    if (last.node !== node) this.tally('task moved');
    if (epoch < last.epoch || (epoch === last.epoch && node !== last.node)) {
      this.fail(new Error(`${node.name} acts in epoch ${epoch} after ${last.node.name} in ${last.epoch}`));
    }
    this.lastBeats.set(task.name, { node, epoch, atMs: this.nowMs });
    task.after(BEAT_MS, () => this.beat(task, node, epoch));
  }

  private contextOf(part: BrokerPart): TaskContext {
    const { nodeId, incarnation, time, clock, machine } = part.process;
    const { metadata, liveness, health } = part.metadata.member;
    const note = (text: string): void => this.onText(part, text);
    const after = (delayMs: number, run: () => void) => {
      let isCancelled = part.broker === null;
      machine.post(Math.max(1, delayMs), () => isCancelled || run());
      return { cancel: () => (isCancelled = true) };
    };
    return {
      name: machine.name,
      nodeId,
      incarnation,
      time,
      metadata,
      broker: part.broker!,
      questions: null,
      log: { debug: note, info: note, warn: note, error: note },
      timers: { after },
      nodeTimeoutMs: NODE_TIMEOUT_MS,
      maxMessageBytes: 1_000_000,
      isLeaseCurrent: () => part.broker !== null && liveness.isLeaseCurrent(clock.monotonicMs()),
      isDiskStalled: (id) => health.of(id).isDiskStalled,
      connect: () => assert.fail('the simulation has no other systems'),
      links: () => assert.fail('the simulation has no other brokers'),
    };
  }
}
