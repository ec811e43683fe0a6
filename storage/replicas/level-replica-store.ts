/**
 * Stores the logs of replicas in the database of the message store, with the same commits and record formats.
 * Opening reads the data of each replica, except its messages.
 */
import { invariant } from '../../proto/base/invariant.ts';
import { PositionSet } from '../../proto/base/position-set.ts';
import { RecordReader } from '../../proto/entry/entry-codec.ts';
import { Operation, type PublisherRow } from '../../proto/entry/operation.ts';
import { isSealed } from '../database/checksum.ts';
import { DamageError, type KeyValueDatabase } from '../database/key-value.ts';
import { POSITION_MAX } from '../database/message-keys.ts';
import { lastKey, readAll } from '../database/read-all.ts';
import { entryOf, GAP_AT } from '../messages/chain-entry.ts';
import type { LevelMessageStore } from '../messages/level-message-store.ts';
import type { QueueState } from '../messages/queue-record.ts';
import { RangePages } from '../messages/range-pages.ts';
import { LevelReplicaLog, type ReplicaStart } from './level-replica-log.ts';
import type { ReplicaChain } from './replica-chain.ts';
import {
  loadReplicas,
  RangeKind,
  type ReplicaHead,
  type ReplicaRows,
  readNumbers,
  readOperationRow,
  readPages,
  rowNumber,
} from './replica-rows.ts';
import { restoredChain } from './replica-state.ts';
import type { ReplicaLogListener, ReplicaStore } from './replica-store.ts';

/** Number of replicas whose records are read at the same time. */
const LOOKS_MAX = 16;
const NOBODY: ReplicaLogListener = { onWriting() {}, onStored() {}, onRead() {} };

/** Maximum delay before a new watermark is written. Without this write, an idle queue would not free its disk space. */
export const REST_MS = 100;

/** Calls `run` once, after `REST_MS`. */
export type AfterRest = (run: () => void) => void;

const afterRest: AfterRest = (run) => {
  setTimeout(run, REST_MS).unref();
};

export class LevelReplicaStore implements ReplicaStore {
  private readonly store: LevelMessageStore;
  private readonly later: AfterRest;
  /** Logs with changes that no client is waiting for. */
  private resting: LevelReplicaLog[] = [];
  /** The replicas that were on disk at the start and whose log is not open yet. */
  private readonly starts: Map<number, ReplicaStart>;

  private constructor(store: LevelMessageStore, starts: Map<number, ReplicaStart>, later: AfterRest) {
    this.store = store;
    this.starts = starts;
    this.later = later;
  }

  /**
   * @param kv the database of `store`
   * @throws DamageError that names the damage
   */
  static async open(kv: KeyValueDatabase, store: LevelMessageStore, later = afterRest): Promise<LevelReplicaStore> {
    const starts = new Map<number, ReplicaStart>();
    const { replicas, removed } = await loadReplicas(kv);
    const left = replicas.entries();
    const look = async (): Promise<void> => {
      for (const [queueId, rows] of left) starts.set(queueId, await startOf(kv, store, queueId, rows));
    };
    await Promise.all(Array.from({ length: LOOKS_MAX }, look));
    store.resumeRemoval(removed);
    return new LevelReplicaStore(store, starts, later);
  }

  open(queueId: number, listener: ReplicaLogListener): LevelReplicaLog {
    const state = this.store.stateOf(queueId);
    const start = this.starts.get(queueId) ?? (state === null ? emptyStart() : this.adoptedStart(queueId, state));
    this.starts.delete(queueId);
    this.store.openReplica(queueId);
    return new LevelReplicaLog(this.store, queueId, listener, start, (log) => this.rest(log));
  }

  private rest(log: LevelReplicaLog): void {
    if (this.resting.push(log) > 1) return;
    this.later(() => {
      const logs = this.resting;
      this.resting = [];
      for (const one of logs) one.writeMarks();
    });
  }

  /** Returns the log of an ordinary queue as a replica. Its data on disk is not changed. */
  private adoptedStart(queueId: number, { nextPosition, lastEpoch, lanes }: QueueState): ReplicaStart {
    const start = emptyStart();
    const last = nextPosition - 1;
    const chains = lanes.map((lane) => restoredChain(this.store, queueId, lane));
    for (const chain of chains) chain.startSurvey(last, true);
    const history = last < 0 ? [] : [{ epoch: lastEpoch, first: 0 }];
    return {
      ...start,
      recovered: { ...start.recovered, last, watermark: last, history },
      chains,
      isOnDisk: true,
      isAdopted: true,
    };
  }

  adopt(queueId: number, done: () => void): void {
    invariant(!this.starts.has(queueId), 'the log of a replica is none of an ordinary queue');
    this.store.endLog(queueId, done);
  }

  keepOnly(queueIds: ReadonlySet<number>): void {
    for (const queueId of [...this.starts.keys()]) if (!queueIds.has(queueId)) this.open(queueId, NOBODY).remove();
  }
}

function emptyStart(): ReplicaStart {
  const recovered = {
    last: -1,
    history: [],
    watermark: -1,
    operations: [],
    publishers: [],
    holes: new PositionSet(),
    sync: null,
  };
  const [lossy, wanted] = [new RangePages(), new RangePages()];
  return { recovered, chains: [], lossy, wanted, counts: new Map(), operations: [], isOnDisk: false, isAdopted: false };
}

async function startOf(
  kv: KeyValueDatabase,
  store: LevelMessageStore,
  queueId: number,
  rows: ReplicaRows,
): Promise<ReplicaStart> {
  const { last, watermark, syncPosition, adoptedLast, history } = rows.head;
  const chains: ReplicaChain[] = [];
  for (const lane of store.stateOf(queueId)?.lanes ?? []) {
    const chain = restoredChain(store, queueId, lane);
    if (adoptedLast >= 0) chain.startSurvey(adoptedLast, false);
    readPages(rows.uncollected, lane.lane, chain.uncollected);
    chain.uncollectedCount = chain.uncollected.within(0, chain.last).size;
    chains.push(chain);
  }
  const [lossy, wanted] = [new RangePages(), new RangePages()];
  readPages(rows.ranges, RangeKind.lossy, lossy);
  readPages(rows.ranges, RangeKind.wanted, wanted);
  const counts = new Map(rows.counts.map(({ key, value }) => [rowNumber(key), readNumbers(value).number()] as const));
  const publishers = rows.publishers.map(({ key, value }): PublisherRow => {
    const reader = readNumbers(value);
    return { publisherId: rowNumber(key), sequence: reader.number(), position: reader.number() };
  });
  const operations = new Map<number, Operation>();
  for (const pair of rows.operations) {
    const position = rowNumber(pair.key);
    if (position > watermark) operations.set(position, readOperationRow(pair, epochOf(history, position)));
  }
  // Rows below the watermark exist after a power failure. They are deleted with the others.
  const stored = rows.operations.map(({ key }) => rowNumber(key)).sort((a, b) => a - b);
  for (const chain of chains) {
    if (chain.last > watermark) await addPublishes(kv, store, chain, watermark, operations);
  }
  for (let at = watermark + 1; at <= last; at++) {
    if (!operations.has(at)) operations.set(at, Operation.absent(epochOf(history, at), at));
  }
  const all = [...operations.values()].sort((a, b) => a.position - b.position);
  const sync = syncPosition < 0 ? null : { position: syncPosition, wanted: wanted.within(0, POSITION_MAX) };
  const holes = lossy.within(0, POSITION_MAX);
  const recovered = { last, history, watermark, operations: all, publishers, holes, sync };
  return { recovered, chains, lossy, wanted, counts, operations: stored, isOnDisk: true, isAdopted: false };
}

function epochOf(history: ReplicaHead['history'], position: number): number {
  let epoch = 0;
  for (const start of history) if (start.first <= position) epoch = start.epoch;
  return epoch;
}

/** Adds the messages above the watermark, as they were published. */
async function addPublishes(
  kv: KeyValueDatabase,
  store: LevelMessageStore,
  chain: ReplicaChain,
  watermark: number,
  operations: Map<number, Operation>,
): Promise<void> {
  const { records } = chain;
  const below = await lastKey(kv, records.key(0), records.key(watermark + 2));
  for (const { key, value } of await readAll(kv, below ?? records.key(watermark + 1), records.end())) {
    if (!isSealed(key, value)) throw new DamageError(`record ${key.toString('hex')} is damaged`);
    const reader = new RecordReader(value);
    while (reader.next()) {
      const { position, epoch } = reader;
      if (position <= watermark || !chain.isLive(position)) continue;
      const { message } = reader.decode(store.addresses);
      const entry = Buffer.from(entryOf(reader));
      entry.writeUIntLE(0, GAP_AT, 6);
      const { publisherId, sequence } = message ?? { publisherId: 0, sequence: 0 };
      operations.set(position, Operation.publish(epoch, position, true, publisherId, sequence, entry));
    }
  }
}
