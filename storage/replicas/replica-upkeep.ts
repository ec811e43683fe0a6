/**
 * The background work of a replica's log. It reads records that the next commit must change, collects settled messages,
 * passes settled ranges to the sweeper, surveys adopted records, and looks for damaged ones. Only one read runs at a
 * time, and a commit follows each read.
 */

import { LazySet } from '../../proto/base/collections/lazy-map.ts';
import { PositionSet } from '../../proto/base/collections/position-set.ts';
import { NO_ITEMS, pushed } from '../../proto/base/collections/short-lists.ts';
import type { LogStore } from '../messages/log-store.ts';
import type { PositionRange } from '../messages/queue-record.ts';
import type { ReplicaChain } from './replica-chain.ts';
import { type ChainScan, DamagedKeys, DamagedRecord, scanChains } from './replica-damage.ts';
import { readCollectable, readWindows } from './replica-reads.ts';
import type { DropRequest, ReplicaLogListener } from './replica-store.ts';
import { ReplicaSurvey } from './replica-survey.ts';

/** Settled messages are collected when they outnumber the live ones, or at this number, or at about this size. */
const COLLECT_COUNT_MIN = 256;
const COLLECT_BYTES_MIN = 4 * 1024 * 1024;
/** If there are at least this many and no live messages, their records are deleted without being read. */
const SWEEP_COUNT_MIN = 4096;

interface UpkeptLog {
  /** Called when there is something for the next commit. */
  onUpkeep(isSyncDue: boolean): void;
}

export class ReplicaUpkeep {
  private readonly store: LogStore;
  private readonly queueId: number;
  private readonly chains: readonly ReplicaChain[];
  private readonly log: UpkeptLog;
  private readonly sweeping = new LazySet<PositionRange>();
  /** Callbacks that wait for an exact size of the bodies. */
  private counting: readonly (() => void)[] = NO_ITEMS;
  isReading = false;
  /** Whether the next commit waits for the current read. */
  isBlocking = false;
  private isStopped = false;
  private readonly listener: Pick<ReplicaLogListener, 'onDamaged'>;
  /** True after a read has found damage. It is not repeated until the damaged records are deleted. */
  private isHalted = false;
  private dropRequest: DropRequest | null = null;
  /** Null until damaged records were found. */
  damagedKeys: DamagedKeys | null = null;

  constructor(
    store: LogStore,
    queueId: number,
    chains: readonly ReplicaChain[],
    log: UpkeptLog,
    listener: Pick<ReplicaLogListener, 'onDamaged'>,
  ) {
    this.listener = listener;
    this.store = store;
    this.queueId = queueId;
    this.chains = chains;
    this.log = log;
    for (const chain of chains) if (!chain.isSurveyed) this.survey(chain);
  }

  private survey(chain: ReplicaChain): void {
    const { database, sweeper } = this.store;
    sweeper.add(new ReplicaSurvey(database, sweeper, chain, () => this.hasChanged(true)));
  }

  private hasChanged(isSyncDue: boolean): void {
    if (!this.isStopped) this.log.onUpkeep(isSyncDue);
  }

  stop(): void {
    this.isStopped = true;
  }

  whenCounted(done: () => void): void {
    this.counting = pushed(this.counting, done);
    this.log.onUpkeep(false);
  }

  /** Whether the next commit must write into a range that is being deleted. */
  get isSweptOver(): boolean {
    return this.chains.some(isSweptOver);
  }

  /** Starts the next read. Call it after each commit, and when a commit has to wait. */
  next(): void {
    if (this.isReading || this.isStopped) return;
    if (this.dropRequest !== null || this.counting.length > 0 || this.chains.some(hasWork)) this.startWork();
  }

  private startWork(): void {
    for (const chain of this.chains) if (chain.sweeps.length > 0) this.sweep(chain);
    if (this.dropRequest !== null) this.scan(this.dropRequest);
    if (this.isHalted) this.tellCounted();
    if (this.isReading || this.isHalted) return;
    const blocking = this.chains.find((chain) => !chain.isReady);
    const chain = blocking ?? this.chains.find((one) => this.isCollectable(one));
    if (chain === undefined) {
      this.tellCounted();
      return;
    }
    if (blocking === undefined && chain.isDead && chain.uncollectedCount >= SWEEP_COUNT_MIN) {
      chain.sweepAll();
      this.log.onUpkeep(true);
      return;
    }
    this.isReading = true;
    this.isBlocking = blocking !== undefined;
    const read = blocking === undefined ? readCollectable : readWindows;
    read(this.damagedKeys ?? this.store.database, chain).then(
      () => this.endRead(),
      (error: unknown) => this.onFailed(chain, error),
    );
  }

  private endRead(): void {
    this.isReading = false;
    this.isBlocking = false;
    this.hasChanged(false);
  }

  private onFailed(chain: ReplicaChain, error: unknown): void {
    if (!(error instanceof DamagedRecord && (this.isStopped || this.listener.onDamaged(error.message)))) {
      this.store.fault(this.queueId, error);
      return;
    }
    chain.dropWindows();
    this.isHalted = true;
    this.endRead();
  }

  dropDamaged(request: DropRequest): void {
    this.dropRequest = request;
    this.log.onUpkeep(false);
  }

  /** Reads all records, while commits contain nothing of this log. */
  private scan(request: DropRequest): void {
    this.dropRequest = null;
    if (!request.isWanted()) return;
    this.isReading = true;
    this.isBlocking = true;
    scanChains(this.store.database, this.chains).then(
      (scans) => {
        if (!this.isStopped && request.isWanted()) request.onDropped(this.drop(scans));
        this.endRead();
      },
      (error: unknown) => this.store.fault(this.queueId, error),
    );
  }

  /** @returns the lost messages */
  private drop(scans: readonly ChainScan[]): PositionSet {
    const lost = new PositionSet();
    this.damagedKeys ??= new DamagedKeys(this.store.database);
    for (const { chain, damagedKeys, found, bodyBytes } of scans) {
      this.damagedKeys.add(damagedKeys);
      const missing = chain.dropMissing(found, bodyBytes);
      for (let i = 0; i < missing.rangeCount; i++) lost.add(missing.first(i), missing.last(i));
    }
    this.isHalted = false;
    return lost;
  }

  private isCollectable(chain: ReplicaChain): boolean {
    if (chain.uncollected.isEmpty || chain.collecting !== null || chain.needsWindows) return false;
    if (this.counting.length > 0 && !chain.isCounted) return true;
    const { count, uncollectedCount, bodyBytes } = chain;
    if (uncollectedCount >= Math.min(count, COLLECT_COUNT_MIN)) return true;
    if ((bodyBytes * uncollectedCount) / (count + uncollectedCount) >= COLLECT_BYTES_MIN) return true;
    return chain.hasOwnParts && chain.isSurveyed; // followers can join only when the adopted large messages are gone
  }

  private tellCounted(): void {
    if (this.counting.length === 0 || !(this.isHalted || this.chains.every((chain) => chain.isCounted))) return;
    const { counting } = this;
    this.counting = NO_ITEMS;
    for (const done of counting) done();
  }

  /**
   * Passes the chain's settled ranges to the sweeper. Call it only after the commit that records these ranges.
   * Otherwise, the stored count could include deleted messages after a crash.
   */
  private sweep(chain: ReplicaChain): void {
    for (const range of chain.sweeps) {
      if (this.sweeping.has(range)) continue;
      this.sweeping.add(range);
      this.store.sweeper.addSettled(chain.records, chain.parts, range, () => this.endSweep(chain, range));
    }
  }

  private endSweep(chain: ReplicaChain, range: PositionRange): void {
    this.sweeping.delete(range);
    chain.endSweep(range);
    if (!this.isStopped) this.store.reclaimer.addSpan(chain.dead);
    this.hasChanged(true);
  }
}

function hasWork({ sweeps, needsWindows, uncollected }: ReplicaChain): boolean {
  return sweeps.length > 0 || needsWindows || !uncollected.isEmpty;
}

function isSweptOver({ needsWindows, sweeps }: ReplicaChain): boolean {
  return needsWindows && sweeps.length > 0;
}
