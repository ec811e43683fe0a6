/**
 * Converts the whole metadata to rows of text and back. The store keeps these rows, and a node that is far
 * behind receives all of them.
 *
 * In addition to the tables, there are rows for the state machine itself: the format version, the highest
 * queue id, and unfinished batches. The value of a row is JSON. Reading checks the version and the key of
 * each row. The result is equal to the original except for the order of rows, which has no meaning.
 */
import type { BatchParts } from './batch-parts.ts';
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

const MACHINE_TABLE = 'machine';
const PARTS_TABLE = 'batchParts';
const VERSION_KEY = 'version';
const LAST_QUEUE_ID_KEY = 'lastQueueId';

/** Iterates over all rows. */
export function* rowsOf(state: MetadataState): IterableIterator<MetadataRow> {
  yield* machineRows(state);
  for (const { batchId, part, text } of state.batchParts.all()) {
    yield { table: PARTS_TABLE, key: rowKey(batchId, String(part)), value: text };
  }
  for (const table of TABLE_NAMES) yield* tableRows(state, table);
}

function* tableRows<T extends TableName>(state: MetadataState, table: T): IterableIterator<MetadataRow> {
  for (const row of state.rows(table)) yield { table, key: keyOfRow(table, row), value: toJson(row) };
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
  for (const { batchId, part, text } of state.batchParts.takeChanged()) {
    rows.push({ table: PARTS_TABLE, key: rowKey(batchId, String(part)), value: text });
  }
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
 * Creates the state from the rows of the store (table -> key -> value).
 * @throws Error for rows of a later version, and for damaged ones
 */
export function stateFromRows(rows: ReadonlyMap<string, ReadonlyMap<string, string>>): MetadataState {
  const state = new MetadataState();
  const machine = rows.get(MACHINE_TABLE);
  const version = machine?.get(VERSION_KEY) ?? String(ROWS_VERSION);
  if (version !== String(ROWS_VERSION)) {
    throw new Error(`metadata rows have version ${version}, this release reads version ${ROWS_VERSION}`);
  }
  const lastQueueId = machine?.get(LAST_QUEUE_ID_KEY) ?? '0';
  if (!/^\d{1,15}$/.test(lastQueueId)) {
    throw new Error(`the highest queue id in the metadata is '${lastQueueId.slice(0, 20)}', expected a whole number`);
  }
  state.lastQueueId = Number(lastQueueId);
  for (const [key, text] of rows.get(PARTS_TABLE) ?? []) restorePart(state.batchParts, key, text);
  for (const table of TABLE_NAMES) {
    for (const [key, text] of rows.get(table) ?? []) restoreRow(state, table, key, text);
  }
  return state;
}

function restorePart(parts: BatchParts, key: string, text: string): void {
  const words: unknown = JSON.parse(key);
  if (!Array.isArray(words) || typeof words[0] !== 'string') throw new Error(`row ${key} is not a part of a batch`);
  parts.restore(words[0], Number(words[1]), text);
}

function restoreRow<T extends TableName>(state: MetadataState, table: T, key: string, text: string): void {
  try {
    // Safe: this program wrote the text, and the store has verified its checksum. The key is checked below.
    const row = completed(table, fromJson(text)) as MetadataTables[T];
    const ownKey = keyOfRow(table, row);
    if (ownKey !== key) throw new Error(`row ${key} of table ${table} holds the row ${ownKey}`);
    state.restore(table, key, row);
  } catch (error) {
    // The row is damaged: it is valid JSON, but lacks a field that its key or an index needs.
    if (error instanceof TypeError) throw new Error(`row ${key} of table ${table} is malformed`, { cause: error });
    throw error;
  }
}

/** Adds the field `replication`, which rows of earlier releases lack. */
function completed(table: TableName, row: unknown): unknown {
  // The field is added at the end, because rows are compared by their text, which depends on the order of
  // fields.
  const isOld = table === 'queues' && typeof row === 'object' && row !== null && !('replication' in row);
  return isOld ? { ...row, replication: null } : row;
}

/** Changes `state` to match the rows of a snapshot, and returns the changes. Equal rows stay as they are. */
export function installRows(state: MetadataState, rows: ReadonlyMap<string, ReadonlyMap<string, string>>): Change[] {
  const target = stateFromRows(rows);
  for (const table of TABLE_NAMES) installTable(state, target, table);
  for (const batchId of new Set([...state.batchParts.all()].map((row) => row.batchId))) state.batchParts.drop(batchId);
  for (const { batchId, part, text } of target.batchParts.all()) {
    if (text !== null) state.batchParts.restore(batchId, part, text);
  }
  state.batchParts.takeChanged();
  state.lastQueueId = target.lastQueueId;
  return state.takeChanges();
}

function installTable<T extends TableName>(state: MetadataState, target: MetadataState, table: T): void {
  for (const row of [...state.rows(table)]) {
    if (target.get(table, keyOfRow(table, row)) === null) state.remove(table, row);
  }
  for (const row of target.rows(table)) {
    const before = state.get(table, keyOfRow(table, row));
    if (before === null || toJson(before) !== toJson(row)) state.put(table, row);
  }
}

/** Encodes all rows as one text for another node: the version, then one line of JSON per row. */
export function encodeSnapshot(state: MetadataState): string {
  const lines = [String(ROWS_VERSION)];
  for (const row of rowsOf(state)) lines.push(JSON.stringify([row.table, row.key, row.value]));
  return lines.join('\n');
}

/** Decodes the text of `encodeSnapshot`. @throws Error for a later version or an invalid text */
export function decodeSnapshot(text: string): Map<string, Map<string, string>> {
  const lines = text.split('\n');
  if (lines[0] !== String(ROWS_VERSION)) {
    throw new Error(`metadata snapshot has version ${lines[0]?.slice(0, 20)}, this release reads ${ROWS_VERSION}`);
  }
  const tables = new Map<string, Map<string, string>>();
  for (let i = 1; i < lines.length; i++) {
    const row: unknown = JSON.parse(lines[i]!);
    if (!isRow(row)) throw new Error(`line ${i + 1} of a metadata snapshot is not a row`);
    let rows = tables.get(row[0]);
    if (rows === undefined) tables.set(row[0], (rows = new Map()));
    rows.set(row[1], row[2]);
  }
  return tables;
}

function isRow(value: unknown): value is [string, string, string] {
  return Array.isArray(value) && value.length === 3 && value.every((word) => typeof word === 'string');
}
