/**
 * A world for scripted tests: nothing in it is random. Each script runs twice: with all rules, and without
 * the rule that it is about. The second run must fail.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { InvariantViolation } from '../../../../proto/base/invariant.ts';
import { checkAtRest } from './checks.ts';
import type { ModelNode } from './node.ts';
import type { WorldOptions } from './options.ts';
import type { RuleName } from './rules.ts';
import { Violation } from './truth.ts';
import { World } from './world.ts';

/** The three nodes and the client. */
export const ALL = ['a', 'b', 'c', 'x'];

export class ScriptedWorld extends World {
  constructor(broken: RuleName | null, changes: Partial<WorldOptions> = {}) {
    super({
      seed: 1,
      steps: 0,
      minInSync: 1,
      isAlways: false,
      tailBytesMax: 1_000_000,
      publishes: 0,
      transientShare: 0,
      faults: [],
      faultsMax: 0,
      isOneLost: false,
      broken,
      isTraced: false,
      ...changes,
    });
    this.pump(ALL);
  }

  node(nodeId: string): ModelNode {
    return this.nodes.get(nodeId)!;
  }

  /** Returns the positions of the live messages in its log. */
  live(nodeId: string): number[] {
    return [...this.node(nodeId).log!.now.messages.keys()].sort((a, b) => a - b);
  }

  /** Applies all proposed commands, and delivers the changes to the nodes in `ends`. */
  agree(ends: readonly string[]): void {
    let count = 0;
    do {
      assert.ok(++count < 1000, 'the leaders propose changes without end');
      this.client.view = this.register.head;
      this.pump(ends);
    } while (this.applyProposal());
  }

  /** Cuts all links of a node with other nodes. Clients may still have a link. */
  separate(nodeId: string): void {
    for (const other of ['a', 'b', 'c']) if (other !== nodeId) this.cut(nodeId, other);
  }

  down(nodeId: string): void {
    this.execute({ type: 'down', nodeId, incarnation: this.node(nodeId).incarnation });
  }

  /** Ends the process, and all nodes notice it. */
  kill(nodeId: string): void {
    this.crash(this.node(nodeId), false);
    this.down(nodeId);
  }

  /** Starts and registers the next process of the node. */
  restart(nodeId: string): void {
    this.node(nodeId).restart();
    this.applyFirst('register');
  }

  /** Delivers everything that was sent so far. */
  arrive(from: string, to: string): void {
    while (this.deliver(from, to));
  }

  /** Completes all pending writes on the node's disk. */
  store(nodeId: string): void {
    const log = this.node(nodeId).log!;
    log.write();
    log.startCommit();
    log.endCommit();
  }

  /** Lets all overdue answers and missing links time out. */
  miss(): void {
    this.nowMs += 1500;
    for (const node of this.alive()) node.advance();
  }

  check(): void {
    this.pump([]);
  }

  /** Repairs all faults, and checks that nothing is lost or unanswered and that all replicas are equal. */
  end(): void {
    this.heal();
    checkAtRest(this);
  }
}

export function story(title: string, rule: RuleName, tell: (broken: RuleName | null) => void): void {
  test(title, () => {
    tell(null);
    assert.throws(
      () => tell(rule),
      (error) => [Violation, InvariantViolation, assert.AssertionError].some((type) => error instanceof type),
    );
  });
}
