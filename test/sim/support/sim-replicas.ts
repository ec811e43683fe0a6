/**
 * The logs of the replicas on a simulated machine. All logs share their commits. One commit runs at a time, and takes
 * as long as the disk's delay. The stored data survives a restart of the process.
 */

import type { CommitProgress } from '../../../storage/database/stall-watch.ts';
import type { ReplicaLogListener, ReplicaStore } from '../../../storage/replicas/replica-store.ts';
import type { SimDisk } from '../../cluster/sim-raft-store.ts';
import { SimReplicaLog, SimReplicaState } from '../../support/storage/sim-replica-store.ts';

const statesOfDisks = new WeakMap<SimDisk, Map<number, SimReplicaState>>();

/** Returns the contents of the disk by queue id, while no process uses it. */
export function statesOf(disk: SimDisk): Map<number, SimReplicaState> {
  let states = statesOfDisks.get(disk);
  if (states === undefined) statesOfDisks.set(disk, (states = new Map()));
  return states;
}

export class SimReplicas implements ReplicaStore, CommitProgress {
  readonly logs = new Map<number, SimReplicaLog>();
  private readonly states: Map<number, SimReplicaState>;
  /** Runs a callback after the delay of the disk. */
  private readonly schedule: (run: () => void) => void;
  /** Called for each truncation that has removed something. */
  readonly onCut: () => void;
  private dirty = new Set<SimReplicaLog>();
  private isBusy = false;
  commits = 0;

  constructor(disk: SimDisk, schedule: (run: () => void) => void, onCut: () => void) {
    this.onCut = onCut;
    this.states = statesOf(disk);
    this.schedule = schedule;
  }

  get isWriting(): boolean {
    return this.isBusy;
  }

  open(queueId: number, listener: ReplicaLogListener): SimReplicaLog {
    const log = new OwnedLog(this, queueId, listener, this.states.get(queueId) ?? new SimReplicaState());
    this.logs.set(queueId, log);
    this.mark(log);
    return log;
  }

  /** Queues of a single node have no messages in this world. */
  carry(): void {
    throw new Error('the fast store cannot take over messages');
  }

  adopt(_queueId: number, done: () => void): void {
    this.schedule(done);
  }

  keepOnly(queueIds: ReadonlySet<number>): void {
    for (const queueId of this.states.keys()) if (!queueIds.has(queueId)) this.states.delete(queueId);
  }

  /** Returns the state that would survive a power failure now. Used for a disk that loses later writes. */
  copyDurable(): ReadonlyMap<number, SimReplicaState> {
    return new Map([...this.logs].map(([queueId, log]) => [queueId, log.durable.copy()]));
  }

  forget(queueId: number): void {
    this.logs.delete(queueId);
    this.states.delete(queueId);
  }

  mark(log: SimReplicaLog): void {
    this.dirty.add(log);
    if (this.isBusy) return;
    this.isBusy = true;
    this.schedule(() => this.begin());
  }

  private begin(): void {
    const logs = this.dirty;
    this.dirty = new Set();
    for (const log of logs) if (!log.isRemoved) log.startCommit();
    this.schedule(() => {
      this.isBusy = false;
      this.commits++;
      for (const log of logs) {
        if (log.isRemoved) continue;
        log.endCommit();
        log.endRead();
      }
      const next = this.dirty.values().next();
      if (next.done !== true) this.mark(next.value);
    });
  }

  /** @param isRunningWritten whether the commit in progress reached the disk */
  crash(isPowerLost: boolean, isRunningWritten: boolean): void {
    for (const [queueId, log] of this.logs) this.states.set(queueId, log.crash(isPowerLost, isRunningWritten));
    this.logs.clear();
  }
}

/** A log that notifies its store when it has something to write. */
class OwnedLog extends SimReplicaLog {
  private readonly owner: SimReplicas;
  private readonly queueId: number;

  constructor(owner: SimReplicas, queueId: number, listener: ReplicaLogListener, disk: SimReplicaState) {
    super(listener, disk);
    this.owner = owner;
    this.queueId = queueId;
  }

  protected override onWork(): void {
    this.owner.mark(this);
  }

  override truncate(last: number): void {
    if (this.now.last > last) this.owner.onCut();
    super.truncate(last);
  }

  override remove(): void {
    super.remove();
    this.owner.forget(this.queueId);
  }
}
