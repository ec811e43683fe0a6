/**
 * Answers the reads of a replica's log, one at a time and in order. Each read waits until the changes before it are on
 * disk. Messages that are settled during a read are left out of its answer.
 */
import { GAP_AT } from '../messages/chain-entry.ts';
import type { LogStore } from '../messages/log-store.ts';
import type { ReplicaChain } from './replica-chain.ts';
import { DamagedRecord } from './replica-damage.ts';
import { type FoundEntry, type ReplicaRead, readLive } from './replica-reads.ts';
import type { ReplicaLogListener, StoredEntry } from './replica-store.ts';
import type { ReplicaTables } from './replica-tables.ts';

interface WaitingRead extends ReplicaRead {
  /** Number of the change that must be on disk first. */
  readonly change: number;
}

export class ReplicaReadQueue {
  private readonly store: LogStore;
  private readonly queueId: number;
  private readonly chains: readonly ReplicaChain[];
  private readonly tables: ReplicaTables;
  private readonly listener: ReplicaLogListener;
  private readonly reads: WaitingRead[] = [];
  private isReadUnderWay = false;
  private writtenChanges = 0;
  private isStopped = false;

  constructor(
    store: LogStore,
    queueId: number,
    chains: readonly ReplicaChain[],
    tables: ReplicaTables,
    listener: ReplicaLogListener,
  ) {
    this.store = store;
    this.queueId = queueId;
    this.chains = chains;
    this.tables = tables;
    this.listener = listener;
  }

  add(read: WaitingRead): void {
    this.reads.push(read);
  }

  /** Starts the next read if the changes before it are among the `writtenChanges` that are on disk. */
  resume(writtenChanges: number): void {
    this.writtenChanges = writtenChanges;
    this.startRead();
  }

  /** Ends all reads without an answer. */
  stop(): void {
    this.isStopped = true;
  }

  private startRead(): void {
    const read = this.reads[0];
    if (read === undefined || this.isReadUnderWay || read.change > this.writtenChanges || this.isStopped) return;
    this.isReadUnderWay = true;
    readLive(this.store.database, this.chains, read).then(
      ({ last, found, damage }) => {
        this.isReadUnderWay = false;
        this.reads.shift();
        // If it cannot be repaired, the node continues until it needs that record.
        if (damage !== null && !this.isStopped) this.listener.onDamaged(damage.message);
        if (!this.isStopped) this.listener.onRead(read.first, last, this.answerOf(found, last));
        this.startRead();
      },
      (error: unknown) => this.onFailed(error),
    );
  }

  private onFailed(error: unknown): void {
    const isDamage = error instanceof DamagedRecord;
    if (isDamage && this.isStopped) return; // the records are being deleted
    if (!isDamage || !this.listener.onDamaged(error.message)) {
      this.store.fault(this.queueId, error);
      return;
    }
    this.isReadUnderWay = false;
    this.reads.shift();
    this.listener.onReadFailed();
    this.startRead();
  }

  private answerOf(found: readonly FoundEntry[], until: number): StoredEntry[] {
    const answer: StoredEntry[] = [];
    for (const { position, chain, entry, tail } of found) {
      if (position > until || !chain.isLive(position)) continue;
      entry.writeUIntLE(0, GAP_AT, 6);
      const returned = this.tables.returns?.get(position) ?? null;
      answer.push({ position, isPersistent: chain.isPersistent, entry, tail, returned });
    }
    return answer.sort((a, b) => a.position - b.position);
  }
}
