/**
 * The message store on disk: one log per queue on one Database, whose commits all queues share. The keys are
 * described in message-keys.
 *
 * Opening reads each queue's own record, but no messages. Transient messages of earlier starts are deleted in
 * the background.
 */
import { invariant } from '../../proto/base/invariant.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../proto/base/time/turn-queue.ts';
import { AddressCache } from '../../proto/entry/address-cache.ts';
import { hasParts } from '../../proto/entry/entry-codec.ts';
import { PART_LANE } from '../../proto/entry/part-entry.ts';
import { VALUE_BYTES_MIN } from '../bodies/references.ts';
import { isSealed, VALUE_HEADER_BYTES, VALUE_VERSION } from '../database/checksum.ts';
import { type DamagePolicy, reportDamage } from '../database/damage.ts';
import { type CommitSource, Database, type DatabaseOptions } from '../database/database.ts';
import type { SpaceWatch } from '../database/full-disk.ts';
import { DamageError, type KeyValue, type KeyValueDatabase, type WriteBatch } from '../database/key-value.ts';
import {
  KeySpace,
  keysEnd,
  Prefix,
  persistentHead,
  queueIdOf,
  queueKey,
  queueRanges,
} from '../database/message-keys.ts';
import { decodeEach, keyAfter, lastKey, readAll } from '../database/read-all.ts';
import { acceptLoss } from '../loss/accept-loss.ts';
import { type LiveSums, liveBytesOf } from '../reclaim/dead-span.ts';
import { Reclaimer } from '../reclaim/reclaimer.ts';
import { PART_BYTES } from './body-parts.ts';
import { CleanStopWrite, type HandedOut, readCleanStop } from './clean-stop.ts';
import { LevelQueueLog } from './level-queue-log.ts';
import type { LogStore, Step } from './log-store.ts';
import type { MessageStore, MessageStoreEvents, QueueLog, QueueLogListener } from './message-store.ts';
import { QueueCensus } from './queue-census.ts';
import { type QueueState, readPage, readQueueState } from './queue-record.ts';
import { RecentBudget } from './recent-records.ts';
import { readReturns, StoredReturns } from './stored-returns.ts';
import { readSequences, type StoredSequences } from './stored-sequences.ts';
import { Sweeper, type SweepTask } from './sweeper.ts';
import { findUnknownQueues, gapsBetween } from './unknown-queues.ts';

type LaneSize = LiveSums & { readonly lane: number };

/** Offset of the lane in keys of persistent messages. */
const LANE_AT = 7;
const INFO_KEY = Buffer.from([Prefix.info, 1]);

export class LevelMessageStore implements MessageStore, LogStore, Flushable {
  readonly turnStage = TurnStage.stores;
  isDirty = false;
  readonly database: Database;
  readonly sweeper: Sweeper;
  readonly reclaimer: Reclaimer;
  readonly addresses = new AddressCache();
  readonly generation: number;
  unwrittenBytes = 0;
  readonly recent = new RecentBudget();
  private readonly turn: TurnQueue;
  private readonly events: MessageStoreEvents;
  /** State of each queue at the start, until the queue is opened. */
  private readonly states: Map<number, QueueState>;
  private sequences = new Map<number, StoredSequences>();
  /** The tables of all queues, from their first use. A queue keeps its table when its log becomes that of a replica. */
  private returns = new Map<number, StoredReturns>();
  private readonly incarnation: number;
  /** What the previous run recorded at its stop. */
  private readonly handedOut: HandedOut;
  private readonly logs = new Map<number, LevelQueueLog>();
  /** The chains of the queues whose log is that of a replica. */
  private readonly replicas = new Map<number, readonly LaneSize[]>();
  /** By queue id: the number of removed logs whose keys still exist, and the new logs that wait for their deletion. */
  private readonly leaving = new Map<number, { count: number; readonly waiting: CommitSource[] }>();
  pieces: KeyValueDatabase['pieces'] = undefined;
  private steps: Step[] = [];
  private hasFailed = false;
  private rangesInWork = 0;
  private onRangesEnded: (() => void) | null = null;

  private constructor(
    database: Database,
    reclaimer: Reclaimer,
    turn: TurnQueue,
    events: MessageStoreEvents,
    generation: number,
    states: Map<number, QueueState>,
    incarnation: number,
    handedOut: HandedOut,
  ) {
    this.database = database;
    this.turn = turn;
    this.events = events;
    this.generation = generation;
    this.states = states;
    this.incarnation = incarnation;
    this.handedOut = handedOut;
    this.reclaimer = reclaimer;
    this.sweeper = new Sweeper(database, (error) => this.fault(0, error));
  }

  /**
   * Opens the store.
   * @param incarnation number of this start, one higher than that of the previous one. With 0, the record of the last
   *   normal stop is ignored.
   * @throws DamageError that names the damage
   */
  static async open(
    kv: KeyValueDatabase,
    turn: TurnQueue,
    events: MessageStoreEvents,
    space: SpaceWatch,
    options: DatabaseOptions,
    incarnation = 0,
  ): Promise<LevelMessageStore> {
    const database = await Database.open(kv, turn, events, space, options);
    const info = await readAll(kv, INFO_KEY, keysEnd(INFO_KEY));
    const before = info.length === 0 ? 0 : await readGeneration(kv, info[0]!, options);
    const states = options.acceptDamage ? await acceptLoss(kv, options) : await readStates(kv);
    if (!options.acceptDamage) await requireCounters(kv, states);
    const census = new QueueCensus(states.keys());
    census.require(database.counted, options);
    database.census = census;
    const handedOut = await readCleanStop(kv, incarnation, options);
    const sequences = await readSequences(kv, options);
    const returns = await readReturns(kv, options);
    const reclaimer = new Reclaimer(database, space, options.writeBufferBytes, kv.sharedSpace ?? null);
    for (const [queueId, state] of states) addConsumed(reclaimer, queueId, state);
    // The previous run may have ended between the deletion of a queue and the compaction that frees its space.
    const queueIds = [...states.keys()].sort((a, b) => a - b);
    for (const prefix of [Prefix.records, Prefix.parts]) await reclaimer.addUnowned([...gapsBetween(prefix, queueIds)]);
    const store = new LevelMessageStore(database, reclaimer, turn, events, before + 1, states, incarnation, handedOut);
    database.markDirty(new GenerationWrite(before + 1));
    store.pieces = kv.pieces;
    store.sequences = sequences.byQueue;
    store.returns = returns.byQueue;
    for (const key of [...sequences.damagedKeys, ...returns.damagedKeys]) store.sweepAway([[key, keyAfter(key)]], 0);
    store.clearTransient(before + 1);
    store.clearUnfinished(await readAll(kv, Buffer.from([Prefix.unfinished]), Buffer.from([Prefix.unfinished + 1])));
    return store;
  }

  private clearTransient(generation: number): void {
    const ranges = [Prefix.transientRecords, Prefix.transientParts].map((prefix) => {
      const until = Buffer.alloc(5);
      until[0] = prefix;
      until.writeUInt32BE(generation, 1);
      return [Buffer.from([prefix]), until] as const;
    });
    this.sweepAway(ranges, Infinity);
  }

  /** Deletes the parts of large messages that the previous run did not complete. They were never confirmed. */
  private clearUnfinished(marks: readonly KeyValue[]): void {
    for (const { key } of marks) {
      const lane = key[LANE_AT]!;
      const position = key.readUIntBE(LANE_AT + 1, 6);
      const parts = KeySpace.persistent(Prefix.parts, queueIdOf(key), lane);
      this.sweepAway([[parts.partKey(position, 0), parts.partKey(position + 1, 0)]], Infinity);
      this.sweepAway([[key, keyAfter(key)]], 0);
    }
  }

  /** Deletes the keys in these ranges, then frees their disk space. */
  private sweepAway(
    ranges: readonly (readonly [Buffer, Buffer])[],
    bytes: number,
    done = (): void => {},
    order: Pick<SweepTask, 'isOrdered'> = {},
  ): void {
    this.sweeper.add({
      ranges,
      ...order,
      onLast: () => {
        done();
        for (const [from, until] of ranges) if (hasContent(from)) this.reclaimer.addRun(from, until, bytes);
      },
    });
  }

  open(queueId: number, epoch: number, listener: QueueLogListener): QueueLog {
    invariant(!this.logs.has(queueId), 'a queue is opened once');
    const state = this.states.get(queueId) ?? null;
    this.states.delete(queueId);
    const handedOut = this.handedOut.get(queueId) ?? null;
    const log = new LevelQueueLog(
      this,
      queueId,
      epoch,
      listener,
      state,
      handedOut,
      this.sequences.get(queueId) ?? null,
    );
    this.sequences.delete(queueId);
    this.handedOut.delete(queueId);
    this.logs.set(queueId, log);
    return log;
  }

  /** Returns the state that the start found for a queue that was not opened yet, or null. */
  stateOf(queueId: number): QueueState | null {
    return this.states.get(queueId) ?? null;
  }

  findReturns(queueId: number): StoredReturns | null {
    return this.returns.get(queueId) ?? null;
  }

  returnsOf(queueId: number): StoredReturns {
    const returns = this.findReturns(queueId) ?? new StoredReturns(queueId);
    this.returns.set(queueId, returns);
    return returns;
  }

  /** Ends the log of a queue. After `done`, `stateOf` returns the state on disk, as after a start. */
  endLog(queueId: number, done: () => void): void {
    const log = this.logs.get(queueId);
    if (log === undefined) {
      this.defer({ step: done });
      return;
    }
    log.end(() => {
      this.logs.delete(queueId);
      this.sweepAway(log.pagedRanges, Infinity);
      const head = queueKey(queueId);
      readStates(this.database, head, persistentHead(Prefix.settled, queueId)).then(
        (states) => {
          for (const state of states.values()) this.states.set(queueId, state);
          done();
        },
        (error: unknown) => this.fault(queueId, error),
      );
    });
  }

  /** Registers that the queue's log is opened as a replica. The caller has taken over its state from `stateOf`. */
  openReplica(queueId: number, chains: readonly LaneSize[]): void {
    invariant(!this.logs.has(queueId) && !this.replicas.has(queueId), 'a queue has one log');
    this.states.delete(queueId);
    this.handedOut.delete(queueId);
    this.sequences.delete(queueId);
    this.replicas.set(queueId, chains);
  }

  bytesOf(queueId: number): number {
    const log = this.logs.get(queueId);
    // The size of a message includes its parts.
    const chains = log?.chains ?? this.replicas.get(queueId)?.filter(({ lane }) => lane !== PART_LANE) ?? [];
    return chains.reduce((sum, chain) => sum + liveBytesOf(chain), log?.appendBytes ?? 0);
  }

  bytesOfCopies(bodyBytes: number, count: number): number {
    if (count === 0 || this.pieces?.isEnabled !== true || !hasParts(bodyBytes)) return count * bodyBytes;
    const lastBytes = bodyBytes % PART_BYTES;
    return bodyBytes + (count - 1) * (lastBytes < VALUE_BYTES_MIN ? lastBytes : 0);
  }

  hurry(): void {
    this.database.hurry();
  }

  defer(step: Step): void {
    this.steps.push(step);
    this.turn.markDirty(this);
  }

  flush(): void {
    const steps = this.steps;
    this.steps = [];
    for (const step of steps) step.step();
  }

  rangeStarts(): void {
    this.rangesInWork++;
  }

  rangeEnds(): void {
    this.rangesInWork--;
    if (this.rangesInWork === 0) this.onRangesEnded?.();
  }

  forgetLog(queueId: number): void {
    this.logs.delete(queueId);
    this.replicas.delete(queueId);
    this.leaves(queueId);
  }

  private leaves(queueId: number): void {
    this.returns.delete(queueId);
    const leaving = this.leaving.get(queueId);
    if (leaving === undefined) this.leaving.set(queueId, { count: 1, waiting: [] });
    else leaving.count++;
  }

  private hasLeft(queueId: number): void {
    const leaving = this.leaving.get(queueId);
    if (leaving === undefined || --leaving.count > 0) return;
    this.leaving.delete(queueId);
    for (const source of leaving.waiting) this.database.markDirty(source);
  }

  isLeaving(queueId: number, source: CommitSource): boolean {
    const leaving = this.leaving.size === 0 ? undefined : this.leaving.get(queueId);
    if (leaving !== undefined && !leaving.waiting.includes(source)) leaving.waiting.push(source);
    return leaving !== undefined;
  }

  removeQueue(queueId: number, isOnDisk: boolean, bytes: number): void {
    this.states.delete(queueId);
    this.handedOut.delete(queueId);
    this.sequences.delete(queueId);
    if (isOnDisk)
      this.sweepAway(queueRanges(queueId, this.generation), bytes, () => this.hasLeft(queueId), { isOrdered: true });
    else this.hasLeft(queueId);
  }

  private removeFound(queueId: number): void {
    this.leaves(queueId);
    this.removeQueue(queueId, true, Infinity);
  }

  /** Continues to delete removed replicas whose rows still exist after a crash. */
  resumeRemoval(queueIds: readonly number[]): void {
    for (const queueId of queueIds) this.removeFound(queueId);
  }

  removeUnknown(known: ReadonlySet<number>): void {
    for (const queueId of [...this.states.keys()]) if (!known.has(queueId)) this.removeFound(queueId);
    const removeUnused = (queueIds: Iterable<number>): void => {
      for (const queueId of queueIds) {
        if (!known.has(queueId) && !this.logs.has(queueId) && !this.replicas.has(queueId)) this.removeFound(queueId);
      }
    };
    removeUnused([...this.returns.keys()]); // a queue with only transient messages has no state
    findUnknownQueues(this.database, known).then(removeUnused, (error: unknown) => this.fault(0, error));
  }

  fault(queueId: number, error: unknown): void {
    invariant(error instanceof Error, 'what is thrown is an Error');
    if (this.hasFailed) return;
    this.hasFailed = true;
    const where = queueId === 0 ? 'message store' : `message store, queue ${queueId}`;
    const text = `${where}: ${error.message}`;
    this.events.onFatal(
      error instanceof DamageError ? new DamageError(text, { cause: error }) : new Error(text, { cause: error }),
    );
  }

  async close(): Promise<void> {
    this.sweeper.close();
    this.reclaimer.close();
    if (this.rangesInWork > 0) {
      await new Promise<void>((resolve) => {
        this.onRangesEnded = resolve;
      });
    }
    if (!this.hasFailed) this.writeCleanStop();
    await this.database.close();
  }

  /**
   * Writes the record of a normal stop. For queues that were not opened in this run, it copies the previous
   * values.
   */
  private writeCleanStop(): void {
    const handedOut: HandedOut = new Map(this.handedOut);
    for (const [queueId, log] of this.logs) {
      const lanes = log.handedOut();
      if (lanes.size > 0) handedOut.set(queueId, lanes);
    }
    this.database.markDirty(new CleanStopWrite(this.incarnation, handedOut));
  }
}

/**
 * Reports the keys below the head of each lane to the reclaimer. Earlier runs have deleted them, but they may
 * still use disk space.
 */
function addConsumed(reclaimer: Reclaimer, queueId: number, state: QueueState): void {
  for (const { lane, head } of state.lanes) {
    if (head === 0) continue;
    const records = KeySpace.persistent(Prefix.records, queueId, lane);
    const parts = KeySpace.persistent(Prefix.parts, queueId, lane);
    reclaimer.addRun(records.key(0), records.key(head - 1), Infinity);
    reclaimer.addRun(parts.partKey(0, 0), parts.partKey(head, 0), Infinity);
  }
}

const CONTENT: readonly number[] = [Prefix.records, Prefix.parts, Prefix.transientRecords, Prefix.transientParts];

/** Returns whether these keys contain messages. The values of other keys are too small to be worth reclaiming. */
function hasContent(from: Buffer): boolean {
  return CONTENT.includes(from[0]!);
}

async function readGeneration(kv: KeyValueDatabase, pair: KeyValue, policy: DamagePolicy): Promise<number> {
  if (isSealed(pair.key, pair.value)) return pair.value.readUInt32LE(VALUE_HEADER_BYTES);
  reportDamage(policy, 'message database: its generation record is damaged');
  let highest = 0;
  for (const prefix of [Prefix.transientRecords, Prefix.transientParts]) {
    const last = await lastKey(kv, Buffer.from([prefix]), Buffer.from([prefix + 1]));
    if (last !== null && last.length > 5) highest = Math.max(highest, last.readUInt32BE(1));
  }
  return highest;
}

/** Writes the number of this start with the first commit, before any transient message of this start. */
class GenerationWrite {
  isCommitDirty = false;
  private readonly generation: number;

  constructor(generation: number) {
    this.generation = generation;
  }

  writeInto(batch: WriteBatch): void {
    const value = Buffer.alloc(VALUE_HEADER_BYTES + 4);
    value[0] = VALUE_VERSION;
    value.writeUInt32LE(this.generation, VALUE_HEADER_BYTES);
    batch.put(INFO_KEY, value);
    batch.isSync = true;
  }

  onCommitted(): void {}
}

/** Reads the state of all queues, or of one. */
async function readStates(
  kv: Pick<KeyValueDatabase, 'read'>,
  queues: Buffer = Buffer.from([Prefix.queue]),
  settled: Buffer = Buffer.from([Prefix.settled]),
): Promise<Map<number, QueueState>> {
  const states = new Map<number, QueueState>();
  for (const pair of await readAll(kv, queues, keysEnd(queues))) {
    if (!isSealed(pair.key, pair.value) || !pair.key.equals(queueKey(queueIdOf(pair.key)))) {
      throw new DamageError(`message database: the counters of queue ${queueIdOf(pair.key)} are damaged`);
    }
    states.set(queueIdOf(pair.key), readQueueState(pair.value));
  }
  await decodeEach(await readAll(kv, settled, keysEnd(settled)), (pair) => {
    if (!isSealed(pair.key, pair.value)) {
      throw new DamageError(`message database: record ${pair.key.toString('hex')} of acknowledgements is damaged`);
    }
    const lane = states.get(queueIdOf(pair.key))?.lanes.find((state) => state.lane === pair.key[7]);
    if (lane?.settled.isPaged) readPage(pair.value, lane.settled, pair.key.readUIntBE(8, 6));
  });
  return states;
}

/**
 * Checks that every queue with messages has its own record. That record is written with the queue's first message and
 * deleted after its last one.
 */
async function requireCounters(kv: KeyValueDatabase, states: ReadonlyMap<number, QueueState>): Promise<void> {
  const uncounted = await findUnknownQueues(kv, new Set(states.keys()), [Prefix.records]);
  if (uncounted.size === 0) return;
  const named = [...uncounted].slice(0, 8).join(', ');
  const which = uncounted.size > 8 ? `${named} and ${uncounted.size - 8} more` : named;
  throw new DamageError(
    `message database: the counters of ${uncounted.size === 1 ? 'queue' : 'queues'} ${which} are missing`,
  );
}
