/**
 * Applies committed entries in order, tells the listeners, and passes the changed rows to the store.
 *
 * An entry that takes long (a batch of many commands, a removal of many rows) is processed in slices, one per turn, and
 * later entries wait. A long list of entries is also split over several turns. Listeners are notified only after the
 * whole entry has been applied. They get its changes in slices, as several calls with the same index. Readers see each
 * slice as soon as the listeners get it. Then the entry is answered, and its rows are saved under its index. A restart
 * finds either all of these rows or none. Until the rows are saved, the log must keep the entry.
 */

import { asError } from '../../proto/base/error-text.ts';
import { type Flushable, type TurnQueue, TurnStage } from '../../proto/base/turn-queue.ts';
import { begin, isStepped, type SteppedApplication } from '../metadata/apply.ts';
import { decodeProposal, isVoid, type Proposal } from '../metadata/command-codec.ts';
import type { CommandReply } from '../metadata/commands.ts';
import type { Change } from '../metadata/definitions.ts';
import { installRows, type MetadataRow, rowsToSave } from '../metadata/snapshot.ts';
import { stagedMark, stagedMarkGone, stagedSlice, stagedSliceGone } from '../metadata/staged-rows.ts';
import type { MetadataState } from '../metadata/state.ts';
import type { MetadataListener } from '../metadata-client.ts';
import type { CommittedEntry } from '../raft/raft-group-api.ts';
import type { Membership } from '../raft/raft-log.ts';
import { NotifiedView } from './notified-view.ts';

/** Limits of one slice, each about 2 ms of work. A turn processes one slice. */
const COMMANDS_PER_TURN = 100;
const CHANGES_PER_TURN = 200;
/** The listeners open a log for each new queue, which is much more work than another change. */
const NEW_QUEUES_PER_TURN = 25;
/**
 * Maximum number of entries in one turn. It is low because each entry is also answered, and its client may send the
 * next declaration immediately.
 */
const ENTRIES_PER_TURN = 32;
/** Rows of up to this many changes are saved in one commit. More rows are staged first (see `staged-rows`). */
const ROWS_AT_ONCE_MAX = 1000;

export interface ApplierEvents {
  /**
   * Called when everything up to `index` was applied and the listeners were notified. `reply` is null if the entry had
   * no proposal, or if its proposal belongs to another term (`isVoid`).
   */
  onApplied(index: number, term: number, proposal: Proposal | null, reply: CommandReply | null): void;
  saveRows(rows: readonly MetadataRow[], index: number): void;
  saveMembership(membership: Membership, index: number): void;
  /** Called when an entry can't be decoded. The node must stop. */
  onFault(error: Error): void;
}

interface LongApplication {
  readonly index: number;
  readonly term: number;
  readonly proposal: Proposal;
  readonly application: SteppedApplication;
  /** Number of changes that the view hides. */
  hiddenCount: number;
  /** Null until the application is done. */
  changes: readonly Change[] | null;
  notifiedCount: number;
  /** All listeners know the changes, and the client has its answer. */
  isAnswered: boolean;
  /** The staged rows, by slice. */
  readonly slices: (readonly MetadataRow[])[];
  /** Number of changes whose rows are staged. */
  stagedCount: number;
  /** Number of staged slices whose rows were moved to their tables. */
  movedCount: number;
}

export class MetadataApplier implements Flushable {
  readonly turnStage = TurnStage.queues;
  readonly workText = 'a change of the metadata';
  isDirty = false;

  private readonly state: MetadataState;
  /** What readers see: the state without the changes that the listeners do not know yet. */
  readonly view: NotifiedView;
  private readonly turn: TurnQueue;
  private readonly events: ApplierEvents;
  private readonly listeners: MetadataListener[] = [];
  private waiting: CommittedEntry[] = [];
  private nextWaiting = 0;
  private long: LongApplication | null = null;
  private isStopped = false;

  constructor(state: MetadataState, turn: TurnQueue, events: ApplierEvents) {
    this.state = state;
    this.view = new NotifiedView(state);
    this.turn = turn;
    this.events = events;
  }

  subscribe(listener: MetadataListener): void {
    this.listeners.push(listener);
  }

  /** True while entries are waiting to be applied. */
  get isBusy(): boolean {
    return this.long !== null || this.nextWaiting < this.waiting.length;
  }

  push(entries: readonly CommittedEntry[]): void {
    for (const entry of entries) this.waiting.push(entry);
    if (!this.isDirty) this.flush();
  }

  /** Stops applying and saving. Entries that were not applied remain in the log. */
  stop(): void {
    this.isStopped = true;
  }

  /** Finishes the current batch immediately, because a snapshot for a peer must not contain half of it. */
  settle(): void {
    while (this.long !== null) this.advanceLong(this.long);
  }

  /** Replaces the state by a snapshot, which includes all waiting entries. */
  install(rows: ReadonlyMap<string, ReadonlyMap<string, string>>, index: number): void {
    this.waiting = [];
    this.nextWaiting = 0;
    if (this.long !== null) {
      const application = this.long.application;
      this.long = null;
      while (!application.step(COMMANDS_PER_TURN)) {
        // the batch must be complete before the state is replaced
      }
      this.view.showAll();
    }
    this.notify(installRows(this.state, rows), index);
  }

  flush(): void {
    if (this.isStopped) return;
    try {
      this.work();
    } catch (error) {
      this.isStopped = true;
      this.events.onFault(asError(error));
    }
  }

  private work(): void {
    let budget = ENTRIES_PER_TURN;
    while (budget > 0 && this.isBusy) {
      if (this.long !== null) {
        this.advanceLong(this.long);
        break;
      }
      const entry = this.waiting[this.nextWaiting++]!;
      this.applyEntry(entry);
      budget--;
    }
    if (this.nextWaiting === this.waiting.length) {
      this.waiting = [];
      this.nextWaiting = 0;
    }
    if (this.isBusy) this.turn.markDirty(this);
  }

  private applyEntry(entry: CommittedEntry): void {
    switch (entry.type) {
      case 'empty':
        this.events.saveRows([], entry.index);
        this.events.onApplied(entry.index, entry.term, null, null);
        return;
      case 'membership':
        this.events.saveMembership(entry.membership, entry.index);
        this.events.onApplied(entry.index, entry.term, null, null);
        return;
      case 'command':
        this.applyCommand(entry);
    }
  }

  private applyCommand(entry: Extract<CommittedEntry, { type: 'command' }>): void {
    const { index, term } = entry;
    const proposal = decodeProposal(entry.data);
    if (isVoid(proposal, term)) {
      this.events.saveRows([], index);
      this.events.onApplied(index, term, proposal, null);
      return;
    }
    const begun = begin(this.state, proposal.command, index);
    if (isStepped(begun)) {
      this.long = {
        index,
        term,
        proposal,
        application: begun,
        hiddenCount: 0,
        changes: null,
        notifiedCount: 0,
        isAnswered: false,
        slices: [],
        stagedCount: 0,
        movedCount: 0,
      };
      this.hideNew(this.long);
      return;
    }
    this.events.saveRows(rowsToSave(this.state, begun.changes), index);
    this.notify(begun.changes, index);
    this.events.onApplied(index, term, proposal, begun.reply);
  }

  /** Index up to which all rows have been passed to the store. Null if that is true for all applied entries. */
  get savedIndex(): number | null {
    return this.long === null ? null : this.long.index - 1;
  }

  /**
   * Does one slice of work: first the commands, then the notification of listeners, then saving. With many rows, the
   * entry is answered before they are saved, so that a failover of thousands of queues is not delayed. This is safe
   * because the entry stays in the log.
   */
  private advanceLong(long: LongApplication): void {
    if (long.changes === null) {
      const isDone = long.application.step(COMMANDS_PER_TURN);
      this.hideNew(long);
      if (isDone) long.changes = long.application.applied.changes;
      return;
    }
    if (long.notifiedCount < long.changes.length || long.notifiedCount === 0) this.notifySome(long, long.changes);
    if (long.notifiedCount < long.changes.length) return;
    if (long.changes.length <= ROWS_AT_ONCE_MAX) {
      this.events.saveRows(rowsToSave(this.state, long.changes), long.index);
      this.long = null;
      this.answer(long);
    } else if (long.isAnswered) this.saveSome(long, long.changes);
    else this.answer(long);
  }

  private answer(long: LongApplication): void {
    long.isAnswered = true;
    this.events.onApplied(long.index, long.term, long.proposal, long.application.applied.reply);
  }

  /** Hides changes from readers until the listeners know them. */
  private hideNew(long: LongApplication): void {
    const { changesSoFar } = long.application;
    for (; long.hiddenCount < changesSoFar.length; long.hiddenCount++) this.view.hide(changesSoFar[long.hiddenCount]!);
  }

  private notifySome(long: LongApplication, changes: readonly Change[]): void {
    const slice = changes.slice(long.notifiedCount, long.notifiedCount + CHANGES_PER_TURN);
    const excess = slice.filter(({ table, before }) => table === 'queues' && before === null)[NEW_QUEUES_PER_TURN];
    if (excess !== undefined) slice.length = slice.indexOf(excess);
    long.notifiedCount += slice.length;
    for (const change of slice) this.view.show(change);
    if (long.notifiedCount === changes.length) this.view.showAll();
    this.notify(slice, long.index);
  }

  /** Saves one slice, as described in `staged-rows`: stages all rows, then sets the index, then moves the rows. */
  private saveSome(long: LongApplication, changes: readonly Change[]): void {
    const { slices, index } = long;
    if (long.stagedCount < changes.length) {
      const rows = rowsToSave(this.state, changes.slice(long.stagedCount, long.stagedCount + CHANGES_PER_TURN));
      long.stagedCount += CHANGES_PER_TURN;
      this.events.saveRows([stagedSlice(slices.length, rows)], index - 1);
      slices.push(rows);
      if (long.stagedCount >= changes.length) this.events.saveRows([stagedMark(index)], index);
      return;
    }
    const slice = long.movedCount++;
    this.events.saveRows([...slices[slice]!, stagedSliceGone(slice)], index);
    if (long.movedCount < slices.length) return;
    this.events.saveRows([stagedMarkGone()], index);
    this.long = null;
  }

  private notify(changes: readonly Change[], index: number): void {
    if (changes.length === 0) return;
    for (const listener of this.listeners) listener.onChanges(changes, index);
  }
}
