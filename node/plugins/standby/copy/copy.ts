/**
 * The copy that a standby has of the first site. It always includes the last complete round, and may have later messages.
 *
 * A complete round is stored in this order: its messages, its definitions, its removals, its time. So a crash leaves a
 * copy that keeps the promises of the time that it has.
 */
import type {
  MetadataTables,
  ParameterDefinition,
  PolicyDefinition,
  QueueDefinition,
  TableName,
} from '../../../../cluster/metadata/definitions.ts';
import { VISITS_KEY, visitsIn } from '../../../../cluster/metadata/site.ts';
import { MetadataState } from '../../../../cluster/metadata/state.ts';
import { type Cursor, LAST_PLACE, type RoundEnd } from '../../../../proto/standby/blocks.ts';
import type { KeyValueDatabase } from '../../../../storage/database/key-value.ts';
import { CopyStore } from '../../../../storage/standby/copy-store.ts';

export interface CopyState {
  /** The id and the generation of the cluster that is copied. */
  readonly origin: string;
  readonly generation: number;
  /** Null until a round is complete. */
  readonly round: Pick<RoundEnd, 'timeMs' | 'standbyTimeMs' | 'skipped' | 'bytes'> | null;
}

export class Copy {
  readonly store: CopyStore;
  /** Null until the first site has answered. */
  state: CopyState | null = null;
  /** The rows of the metadata, by `rowName`. */
  readonly rows = new Map<string, object>();
  /** They may be ahead of the stored ones, which only causes messages to be sent again. */
  readonly cursors = new Map<number, Cursor>();
  readonly changedCursors = new Set<number>();
  private readerCount = 0;
  private change: Promise<unknown> = Promise.resolve();

  private constructor(database: KeyValueDatabase) {
    this.store = new CopyStore(database);
  }

  /** @throws DamageError, or an error of the database */
  static async open(database: KeyValueDatabase): Promise<Copy> {
    const copy = new Copy(database);
    const { store } = copy;
    for await (const [, state] of store.entries<CopyState>('state')) copy.state = state;
    for await (const [name, row] of store.entries<object>('rows')) copy.rows.set(name, row);
    for await (const [id, cursor] of store.entries<Cursor>('cursors')) copy.cursors.set(Number(id), cursor);
    return copy;
  }

  async setState(state: CopyState): Promise<void> {
    this.store.put('state', '', state);
    await this.store.flush();
    this.state = state;
  }

  /** A queue's first cursor is stored with its first messages, and later ones by `saveCursors`. */
  setCursor(queue: number, cursor: Cursor): void {
    if (this.cursors.has(queue)) this.changedCursors.add(queue);
    else this.store.put('cursors', queue, cursor);
    this.cursors.set(queue, cursor);
  }

  saveCursors(): void {
    for (const queue of this.changedCursors) this.store.put('cursors', queue, this.cursors.get(queue) ?? null);
    this.changedCursors.clear();
  }

  /** Deletes the messages of a queue. A stream keeps those from `offset` on. */
  async deleteMessages(queue: number, offset: number | null): Promise<void> {
    const { store } = this;
    const end = offset === null ? LAST_PLACE : ([0, offset + 1] as const);
    for await (const ids of store.ids(queue, [0, 0], end)) {
      for (const { lane, position, epoch } of ids) store.deleteMessage(queue, lane, position, epoch);
      await store.flushIfFull();
    }
  }

  async deleteQueue(queue: number): Promise<void> {
    await this.deleteMessages(queue, null);
    this.store.put('tracking', queue, null);
    this.store.put('cursors', queue, null);
    this.cursors.delete(queue);
  }

  /** Runs a change of definitions and removals. Resolves with false instead while the copy is being read. */
  async unlessRead(change: () => Promise<void>): Promise<boolean> {
    if (this.readerCount > 0) return false;
    const changing = change();
    this.change = changing.catch(() => {}); // the caller gets the error
    await changing;
    return true;
  }

  /** Keeps definitions and removals from being applied until the result is disposed of. */
  async hold(): Promise<Disposable> {
    this.readerCount++;
    await this.change;
    return { [Symbol.dispose]: () => void this.readerCount-- };
  }

  /** The count that the first site had in the last complete round. */
  get visits(): number {
    return visitsIn(this.rows.get(rowName('parameters', VISITS_KEY)) as ParameterDefinition | undefined); // see `rowName`
  }

  queues(): QueueDefinition[] {
    return [...this.rows].flatMap(([name, row]) => queueIn(name, row) ?? []);
  }

  /** Returns the names of the policies that place replicas on named nodes. */
  nodePolicies(): string[] {
    const policies = this.rows.keys().filter((name) => name.startsWith('policies '));
    const rows = [...policies.map((name) => this.rows.get(name) as PolicyDefinition)]; // see `rowName`
    return rows.filter(({ definition }) => definition['ha-mode'] === 'nodes').map(({ name }) => name);
  }

  definitions(): MetadataState {
    const state = new MetadataState();
    for (const [name, row] of this.rows) {
      const at = name.indexOf(' ');
      // The first site has sent the row for this table.
      state.restore(name.slice(0, at) as TableName, name.slice(at + 1), row as MetadataTables[TableName]);
    }
    return state;
  }
}

export function rowName(table: string, key: string): string {
  return `${table} ${key}`;
}

export function queueIn(name: string, row: object | null | undefined): QueueDefinition | null {
  return name.startsWith('queues ') ? ((row ?? null) as QueueDefinition | null) : null; // see `rowName`
}
