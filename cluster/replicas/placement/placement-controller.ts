/**
 * Changes the rosters of queues step by step until they match the policies: adds replicas, waits until they
 * are in sync, moves leaders, and removes surplus replicas. `metadata/placement` decides about each step.
 * Only the controller does this.
 *
 * A queue is checked after its roster has changed. All queues are checked after a change of policies, nodes,
 * features or controller. That scan is spread over several ticks. There is at most one pending change per queue.
 *
 * Queues with a planned move of a replica are also checked in turn, because they wait for other moves and healthy nodes.
 */

import { invariant, isChecking } from '../../../proto/base/invariant.ts';
import type { Clock } from '../../../proto/base/time/clock.ts';
import { type MoveLeader, type SetReplicas, together } from '../../metadata/commands.ts';
import { type Change, type QueueDefinition, rowKey } from '../../metadata/definitions.ts';
import { membersOf } from '../../metadata/members.ts';
import type { PlacementNode } from '../../metadata/placement.ts';
import { POLICY_STEPS_PER_TURN } from '../../metadata/policy-match.ts';
import type { MetadataListener } from '../../metadata-client.ts';
import type { PlannedMove } from '../leaders/leader-balance.ts';
import { SickLeaders } from '../leaders/sick-leaders.ts';
import type { QueuePolicies, ReplicationMetadata, ReplicationOptions } from '../options.ts';
import type { QueuePlacement } from './queue-placement.ts';
import { SecondCopies } from './second-copies.ts';

/** Maximum number of queues that are checked in one tick of 50 ms. */
const PER_TICK = 250;
const POLICY_STEPS_PER_TICK = 5 * POLICY_STEPS_PER_TURN;
/** Maximum number of pending commands, each with at most `PER_TICK` changes. */
const COMMANDS_MAX = 2;
/** Time after which a dead node counts as lost, and its replicas are created elsewhere. */
const LOST_MS = 60_000;
/**
 * Pause after the death of a node if there are at least `FAILOVER_QUEUES_MIN` queues. Electing and starting
 * their new leaders keeps all nodes busy.
 */
const FAILOVER_MS = 3000;
const FAILOVER_QUEUES_MIN = 1000;
/** Maximum time to wait for a leader that was asked to move. */
const MOVE_MS = 3000;
/**
 * Number of queues that move a replica at the same time. Each has one more copy meanwhile. Every move that has ended
 * within `RECENT_MS` allows one more, so that short queues do not wait for round trips, and long ones remain few.
 */
export const REPLICA_MOVES_MIN = 8;
export const REPLICA_MOVES_MAX = 200;
const RECENT_MS = 2000;

export class PlacementController implements MetadataListener {
  private readonly metadata: ReplicationMetadata;
  private readonly placement: QueuePlacement;
  private readonly policies: QueuePolicies;
  private readonly clock: Clock;
  private readonly askToMove: (moves: readonly PlannedMove[]) => void;
  private readonly sickLeaders: SickLeaders;
  readonly secondCopies: SecondCopies;
  /** Keys of queues to check. */
  private readonly waiting = new Set<string>();
  /** Iterates over all queues. Null if no such check is in progress. */
  private walk: Iterator<QueueDefinition> | null = null;
  private isWalkDue = false;
  private readonly underWay = new Set<string>();
  /** Queues whose leader was asked to move, with the time until which to wait for it. */
  private readonly moving = new Map<string, number>();
  /** Keys of queues with a planned move, in the order of their next checks. */
  private readonly planned = new Set<string>();
  /** Keys of queues whose pending change begins their move. */
  private readonly beginning = new Set<string>();
  /** When the recent moves have ended, the oldest first. */
  private readonly movedAtMs: number[] = [];
  private commands = 0;
  private wasController = false;
  private readonly downSinceMs = new Map<string, number>();
  private readonly lost = new Set<string>();

  /** @param askToMove asks leaders to hand over their queues. A request may take time or have no effect */
  constructor(options: ReplicationOptions, askToMove: (moves: readonly PlannedMove[]) => void) {
    this.metadata = options.metadata;
    this.placement = options.placement;
    this.policies = options.policies;
    this.clock = options.clock;
    this.askToMove = askToMove;
    this.sickLeaders = new SickLeaders(options, askToMove);
    this.secondCopies = new SecondCopies(options);
    this.secondCopies.subscribe(() => {
      this.isWalkDue = true;
    });
    this.placement.isLost = (nodeId) => this.lost.has(nodeId);
    this.placement.severityOf = (nodeId) => options.health.severityOf(nodeId);
  }

  /** Schedules checks for changed metadata. Call it after `QueuePlacement` has received the same changes. */
  onChanges(changes: readonly Change[]): void {
    for (const change of changes) {
      switch (change.table) {
        case 'queues':
          this.moving.delete(change.key);
          if (change.before !== null && change.after !== null) this.onQueue(change.before, change.after);
          if (change.after !== null && this.wasController) this.waiting.add(change.key);
          break;
        case 'policies':
        case 'operatorPolicies':
        case 'nodes':
        case 'cluster':
          this.isWalkDue = true;
      }
    }
  }

  private onQueue(before: QueueDefinition, after: QueueDefinition): void {
    this.secondCopies.onQueue(before, after);
    const from = before.replication?.move?.from;
    if (from === undefined || membersOf(after).includes(from)) return;
    if (this.movedAtMs.push(this.clock.monotonicMs()) > REPLICA_MOVES_MAX - REPLICA_MOVES_MIN) this.movedAtMs.shift();
  }

  private get allowedMoves(): number {
    return REPLICA_MOVES_MIN + this.movedAtMs.length;
  }

  get isWalking(): boolean {
    return this.walk !== null;
  }

  /** Call this every 50 ms. */
  tick(): void {
    this.secondCopies.tick(this.clock.monotonicMs());
    const { isController } = this.metadata;
    if (isController && !this.wasController) this.isWalkDue = true;
    this.wasController = isController;
    if (!isController) {
      this.waiting.clear();
      this.planned.clear();
      this.walk = null;
      return;
    }
    this.sickLeaders.tick(this.clock.monotonicMs());
    this.noteLost();
    if (this.commands >= COMMANDS_MAX || this.isFailover) return;
    this.walkOn();
    this.checkPlanned();
    if (this.waiting.size > 0) this.propose();
  }

  private noteLost(): void {
    const nowMs = this.clock.monotonicMs();
    for (const { nodeId, isUp } of this.metadata.view.rows('nodes')) {
      if (isUp !== false) {
        this.downSinceMs.delete(nodeId);
        this.lost.delete(nodeId);
        continue;
      }
      const sinceMs = this.downSinceMs.getOrInsert(nodeId, nowMs);
      if (nowMs - sinceMs < LOST_MS || this.lost.has(nodeId)) continue;
      this.lost.add(nodeId);
      this.isWalkDue = true;
    }
  }

  private get isFailover(): boolean {
    if (this.downSinceMs.size === 0 || this.metadata.view.size('queues') < FAILOVER_QUEUES_MIN) return false;
    return Math.max(...this.downSinceMs.values()) > this.clock.monotonicMs() - FAILOVER_MS;
  }

  /**
   * Continues the scan of all queues. It may miss queues that are declared meanwhile, but those were placed by the
   * current policies.
   */
  private walkOn(): void {
    if (this.isWalkDue) {
      this.isWalkDue = false;
      this.walk = this.metadata.view.rows('queues');
    }
    for (let count = 0; this.walk !== null && count < PER_TICK; count++) {
      const next = this.walk.next();
      if (next.done === true) this.walk = null;
      else if (!next.value.isExclusive) this.waiting.add(rowKey(next.value.vhost, next.value.name));
    }
  }

  private checkPlanned(): void {
    const { movedAtMs } = this;
    while (movedAtMs.length > 0 && movedAtMs[0]! < this.clock.monotonicMs() - RECENT_MS) movedAtMs.shift();
    let left = Math.max(REPLICA_MOVES_MIN, this.allowedMoves - this.placement.begunMoveCount);
    for (const key of this.planned) {
      if (left-- === 0) break;
      this.planned.delete(key);
      this.waiting.add(key);
    }
  }

  private propose(): void {
    const steps: SetReplicas[] = [];
    const moves: PlannedMove[] = [];
    const keys: string[] = [];
    const nowMs = this.clock.monotonicMs();
    const nodes = this.placement.nodes();
    const stepsMax = this.policies.stepCount + POLICY_STEPS_PER_TICK;
    let seen = 0;
    for (const key of this.waiting) {
      if (++seen > PER_TICK || this.policies.stepCount >= stepsMax) break;
      // A change is pending, or the queue will be checked again later.
      if (this.underWay.has(key) || (this.moving.get(key) ?? 0) > nowMs) continue;
      this.waiting.delete(key);
      const queue = this.metadata.view.get('queues', key);
      const step = queue === null ? null : this.stepOf(key, queue, nodes);
      if (step?.type === 'move-leader') {
        moves.push({ queueId: step.queue.id, from: queue!.leader, to: step.to });
        this.moving.set(key, nowMs + MOVE_MS);
        this.waiting.add(key); // check the queue again later, in case the leader does not move
      } else if (step !== null) {
        steps.push(step);
        keys.push(key);
      }
    }
    if (moves.length > 0) this.askToMove(moves);
    if (steps.length > 0) this.submit(steps, keys);
  }

  private stepOf(key: string, queue: QueueDefinition, nodes: PlacementNode[]): SetReplicas | MoveLeader | null {
    const { placement, beginning } = this;
    const mayBeginMove = placement.begunMoveCount + beginning.size < this.allowedMoves;
    const step = placement.nextStep(queue, this.secondCopies.withUnfit(queue, nodes), mayBeginMove);
    if (isChecking && step?.type === 'set-replicas' && step.promoteOnFailure !== 'always') {
      const removed = membersOf(queue).filter((nodeId) => !step.replicas.includes(nodeId));
      const isKept = !removed.some((nodeId) => queue.replication?.uncompared?.includes(nodeId));
      invariant(isKept, 'the controller removes no replica that was not compared (rule keep-confirmed)');
    }
    const to = queue.replication?.move?.to;
    if (to === undefined) return step;
    this.planned.add(key);
    if (step?.type === 'set-replicas' && step.replicas.includes(to) && !membersOf(queue).includes(to))
      beginning.add(key);
    return step;
  }

  private submit(steps: readonly SetReplicas[], keys: readonly string[]): void {
    this.commands++;
    for (const key of keys) this.underWay.add(key);
    const over = (): void => {
      this.commands--;
      for (const key of keys) {
        this.underWay.delete(key);
        this.beginning.delete(key);
      }
    };
    this.metadata.submit(together(steps), false, {
      // No new check is needed: a changed roster is already queued, and a refused change would fail again.
      resolve: over,
      reject: () => {
        over();
        for (const key of keys) this.waiting.add(key);
      },
    });
  }
}
