/**
 * Converts the whole metadata to rows of text and back. The store keeps these rows, and a node that is far
 * behind receives all of them.
 *
 * In addition to the tables, there are rows for the state machine itself: the format version, the highest
 * queue id, and unfinished batches. The value of a row is JSON. Reading checks the version and the key of
 * each row. The result is equal to the original except for the order of rows, which has no meaning.
 */
import type { PartRow, StoredPart } from './batch-parts.ts';
import { type Change, type MetadataTables, rowKey, type TableName } from './definitions.ts';
import { fromJson, toJson } from './json-text.ts';
import { keyOfRow, TABLE_NAMES } from './keys.ts';
import { MetadataState } from './state.ts';

/** Version of the rows. A node refuses rows of a later version. */
export const ROWS_VERSION = 1;

/** `value` is null if the row was deleted. */
export interface MetadataRow {
  readonly table: string;
  readonly key: string;
  readonly value: string | null;
}

/** Table -> key -> value. */
export type StoredRows = ReadonlyMap<string, ReadonlyMap<string, string>>;

const MACHINE_TABLE = 'machine';
const PARTS_TABLE = 'batchParts';
const VERSION_KEY = 'version';
const LAST_QUEUE_ID_KEY = 'lastQueueId';

/**
 * Returns all rows as they are now. Rows are immutable, so this only copies references. Each row is converted to text
 * during the iteration, and the state may change meanwhile.
 */
export function rowsOf(state: MetadataState): Iterable<MetadataRow> {
  const own = [...machineRows(state), ...[...state.batchParts.all()].map(rowOfPart)];
  const tables = TABLE_NAMES.map((table) => ({ table, rows: [...state.rows(table)] }));
  return (function* () {
    yield* own;
    for (const { table, rows } of tables) {
      for (const row of rows) yield { table, key: keyOfRow(table, row), value: toJson(row) };
    }
  })();
}

function rowOfPart({ batchId, part, text }: PartRow): MetadataRow {
  return { table: PARTS_TABLE, key: rowKey(batchId, String(part)), value: text };
}

/**
 * Returns the rows for everything that is not in a table. There are few, and they are written with every
 * command that changes one of them.
 */
export function machineRows(state: MetadataState): MetadataRow[] {
  return [
    { table: MACHINE_TABLE, key: VERSION_KEY, value: String(ROWS_VERSION) },
    { table: MACHINE_TABLE, key: LAST_QUEUE_ID_KEY, value: String(state.lastQueueId) },
  ];
}

/** Returns the rows to write after a command: the latest value of each changed row. */
export function rowsToSave(state: MetadataState, changes: readonly Change[]): MetadataRow[] {
  const rows = changes.map(rowOfChange);
  for (const part of state.batchParts.takeChanged()) rows.push(rowOfPart(part));
  if (changes.some(mayChangeMachine)) rows.push(...machineRows(state));
  return rows;
}

function mayChangeMachine(change: Change): boolean {
  if (change.table === 'bindings') return change.after?.order !== undefined;
  return change.table === 'queues' || change.table === 'cluster';
}

function rowOfChange(change: Change): MetadataRow {
  return { table: change.table, key: change.key, value: change.after === null ? null : toJson(change.after) };
}

/**
 * Creates the state from the rows of the store.
 * @throws Error for rows of a later version, and for damaged ones
 */
export function stateFromRows(rows: StoredRows): MetadataState {
  const state = new MetadataState();
  state.lastQueueId = lastQueueIdIn(rows);
  for (const { batchId, part, text } of partsIn(rows)) state.batchParts.restore(batchId, part, text);
  for (const table of TABLE_NAMES) {
    for (const [key, text] of rows.get(table) ?? []) {
      try {
        state.restore(table, key, parseRow(table, key, text));
      } catch (error) {
        // The row is damaged: it is valid JSON, but lacks a field that its key or an index needs.
        if (error instanceof TypeError) throw new Error(`row ${key} of table ${table} is malformed`, { cause: error });
        throw error;
      }
    }
  }
  return state;
}

/** @throws Error for rows of a later version */
export function lastQueueIdIn(rows: StoredRows): number {
  const machine = rows.get(MACHINE_TABLE);
  const version = machine?.get(VERSION_KEY) ?? String(ROWS_VERSION);
  if (version !== String(ROWS_VERSION)) {
    throw new Error(`metadata rows have version ${version}, this release reads version ${ROWS_VERSION}`);
  }
  const lastQueueId = machine?.get(LAST_QUEUE_ID_KEY) ?? '0';
  if (!/^\d{1,15}$/.test(lastQueueId)) {
    throw new Error(`the highest queue id in the metadata is '${lastQueueId.slice(0, 20)}', expected a whole number`);
  }
  return Number(lastQueueId);
}

export function partsIn(rows: StoredRows): StoredPart[] {
  return [...(rows.get(PARTS_TABLE) ?? [])].map(([key, text]) => {
    const words: unknown = JSON.parse(key);
    if (!Array.isArray(words) || typeof words[0] !== 'string') throw new Error(`row ${key} is not a part of a batch`);
    return { batchId: words[0], part: Number(words[1]), text };
  });
}

/** @throws Error if the text is not the row with that key */
export function parseRow<T extends TableName>(table: T, key: string, text: string): MetadataTables[T] {
  // Safe: this program wrote the text, and the store or the link has verified it. The key is checked below.
  const row = completed(table, fromJson(text)) as MetadataTables[T];
  const ownKey = keyOfRow(table, row);
  if (ownKey !== key) throw new Error(`row ${key} of table ${table} holds the row ${ownKey}`);
  return row;
}

/** Adds the field `replication`, which rows of earlier releases lack. */
function completed(table: TableName, row: unknown): unknown {
  // The field is added at the end, because rows are compared by their text, which depends on the order of
  // fields.
  const isOld = table === 'queues' && typeof row === 'object' && row !== null && !('replication' in row);
  return isOld ? { ...row, replication: null } : row;
}
