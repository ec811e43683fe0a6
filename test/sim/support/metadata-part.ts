/**
 * The metadata of a cluster node, as a part of a simulated process.
 */

import { ClusterMember } from '../../../cluster/membership/cluster-member.ts';
import { portClosedMsOf } from '../../../cluster/membership/patience.ts';
import type { Change } from '../../../cluster/metadata/definitions.ts';
import { StartRefused } from '../../../cluster/raft-driver/start-refused.ts';
import { putVhost } from '../../cluster/builders.ts';
import { SimRaftStore } from '../../cluster/sim-raft-store.ts';
import type { NodePart, Process } from './sim-node.ts';

export const NODE_TIMEOUT_MS = 1500;

export interface MetadataPartEvents {
  onLeading(part: MetadataPart, term: number): void;
  onChanges(part: MetadataPart, changes: readonly Change[], index: number): void;
  /** Called when the node starts to serve. */
  onStarted(part: MetadataPart): void;
  /** Called when the node has stopped because it was removed or refused. Faults are thrown instead. */
  onRefused(part: MetadataPart, text: string): void;
  onWaiting(part: MetadataPart, text: string): void;
  /** Called for an error that must not happen. */
  fail(error: Error): void;
}

export class MetadataPart implements NodePart {
  readonly process: Process;
  readonly member: ClusterMember;
  readonly store: SimRaftStore;
  isServing = false;
  private readonly events: MetadataPartEvents;

  /** @param namesMin see `ClusterMemberOptions` */
  constructor(
    process: Process,
    peerNames: readonly string[],
    namesMin: number,
    clusterId: string,
    events: MetadataPartEvents,
  ) {
    this.process = process;
    this.events = events;
    this.store = new SimRaftStore(process.disk, process.diskSchedule);
    const { machine, nodeId, incarnation, network, endpoint, turn, timers, clock, time, random } = process;
    const startToken = `life ${machine.currentLife}`;
    this.member = new ClusterMember({
      node: {
        nodeId,
        name: machine.name,
        kind: machine.kind,
        incarnation,
        version: '1',
        startToken,
        ...(Object.keys(machine.tags).length === 0 ? {} : { tags: machine.tags }),
      },
      peerNames,
      namesMin,
      founding: { clusterId, name: machine.name, defaults: [putVhost()] },
      store: this.store,
      network,
      turn,
      timers,
      clock,
      time,
      random,
      nodeTimeoutMs: NODE_TIMEOUT_MS,
      healthLimits: { slowDelayMs: 50, probationMs: 200 },
      events: {
        onFatal: (error) => this.fail(error),
        onLeader: (leader, term) => {
          if (leader === nodeId) events.onLeading(this, term);
        },
        onVotersMissing() {},
        onWaiting: (text) => events.onWaiting(this, text),
        log: ({ level, text }) => {
          if (level === 'error') events.fail(new Error(`${machine.name}: ${text}`));
        },
      },
    });
    endpoint.clusterId = () => this.member.clusterId;
    endpoint.starts = this.member.metadata.starts;
    endpoint.judge = (identity, starts) => this.member.objectionTo(identity, starts);
    endpoint.onDiskRefused = (text) => void this.member.onDiskRefused(text);
    endpoint.onPortClosed = (other) => {
      this.member.onEndSign(other, 'port-closed');
      endpoint.post(portClosedMsOf(NODE_TIMEOUT_MS), () => this.member.onEndSign(other, 'port-stays-closed'));
    };
    endpoint.whySuperseded = (identity) => this.member.whySuperseded(identity);
    endpoint.onSuperseded = (text) => void this.member.onSuperseded(text);
    this.member.metadata.subscribe({ onChanges: (changes, index) => events.onChanges(this, changes, index) });
  }

  begin(): void {
    this.member.begin((error) => {
      if (error !== null) {
        this.fail(error);
        return;
      }
      this.isServing = true;
      this.events.onStarted(this);
    });
  }

  kill(): void {
    this.store.kill();
    this.isServing = false;
    void this.member.stop();
  }

  private fail(error: Error): void {
    if (!this.process.machine.isRunning || error.message === 'the node is stopping') return;
    if (error instanceof StartRefused) {
      this.events.onRefused(this, error.message);
    } else {
      this.events.fail(error);
    }
  }
}
