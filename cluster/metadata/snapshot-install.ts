/**
 * Changes the state to match the rows of a snapshot, in steps of limited size. Equal rows stay as they are.
 *
 * Listeners get the changes in slices, while the node serves clients. So the order matters:
 *
 * - Rights and policies change before the objects to which they apply.
 * - A row is added after the rows to which it refers.
 * - New bindings are added before old ones are removed, so that a changed route is never missing.
 * - A queue or exchange that was deleted and declared again loses its bindings, as it does in the log. The bindings of
 *   its successor are then added, also if they equal the old ones.
 */
import type { BindingDefinition, TableName } from './definitions.ts';
import { toJson } from './json-text.ts';
import { keyOfRow, TABLE_NAMES } from './keys.ts';
import { lastQueueIdIn, parseRow, partsIn, type StoredRows } from './snapshot.ts';
import type { MetadataState } from './state.ts';

/** Changes the state, and yields after each row that it has looked at. */
type Steps = Generator<undefined, void, undefined>;

const PLACES: readonly TableName[] = ['cluster', 'vhosts', 'nodes'];
const RULES: readonly TableName[] = ['topicPermissions', 'policies', 'operatorPolicies', 'parameters'];
const GRANTS: readonly TableName[] = ['users', 'permissions', 'sessions'];
const OBJECTS = TABLE_NAMES.filter((table) => ![...PLACES, ...RULES, ...GRANTS].includes(table));
/** As in the log, an exchange is removed before its bindings, and a queue after them. */
const OBJECTS_REMOVED = [...new Set<TableName>(['exchanges', 'bindings', ...OBJECTS])];

/** The rows that are compared in one slice, which takes about 2 ms. */
const ROWS_PER_SLICE = 400;

/**
 * Yields after each slice. The caller takes the changes from the state. Until the end, nothing else may change the state.
 * @throws Error for rows of a later version, and for damaged ones
 */
export function* installRows(state: MetadataState, rows: StoredRows): Generator<undefined, void, undefined> {
  state.lastQueueId = lastQueueIdIn(rows);
  state.batchParts.replaceAll(partsIn(rows));
  let count = 0;
  for (const _row of installTables(state, rows)) if (++count % ROWS_PER_SLICE === 0) yield;
}

function* installTables(state: MetadataState, rows: StoredRows): Steps {
  yield* putRows(state, rows, PLACES);
  yield* removeRows(state, rows, GRANTS);
  yield* putRows(state, rows, [...RULES, ...GRANTS]);
  yield* removeRows(state, rows, RULES);
  yield* removeReplaced(state, rows);
  yield* putRows(state, rows, OBJECTS);
  yield* removeRows(state, rows, [...OBJECTS_REMOVED, ...PLACES]);
}

function* putRows(state: MetadataState, rows: StoredRows, tables: readonly TableName[]): Steps {
  for (const table of tables) {
    for (const [key, text] of rows.get(table) ?? []) {
      const before = state.get(table, key);
      const textBefore = before === null ? null : toJson(before);
      if (text !== textBefore) {
        const row = parseRow(table, key, text);
        // Parsing completes the rows of earlier releases, so the row may be equal after all.
        if (before === null || toJson(row) !== textBefore) state.put(table, row);
      }
      yield;
    }
  }
}

function* removeRows(state: MetadataState, rows: StoredRows, tables: readonly TableName[]): Steps {
  for (const table of tables) {
    for (const row of state.rows(table)) {
      if (rows.get(table)?.has(keyOfRow(table, row)) !== true) state.remove(table, row);
      yield;
    }
  }
}

/** Removes the exchanges and queues whose names belong to other objects in the snapshot, with their bindings. */
function* removeReplaced(state: MetadataState, rows: StoredRows): Steps {
  for (const [key, text] of rows.get('exchanges') ?? []) {
    const exchange = state.get('exchanges', key);
    // No command changes an exchange.
    if (exchange !== null && toJson(exchange) !== toJson(parseRow('exchanges', key, text))) {
      state.remove('exchanges', exchange);
      yield* removeBindings(state, state.bindingsFrom(exchange.vhost, exchange.name));
      yield* removeBindings(state, state.bindingsTo(exchange.vhost, 'exchange', exchange.name));
    }
    yield;
  }
  for (const [key, text] of rows.get('queues') ?? []) {
    const queue = state.get('queues', key);
    if (queue !== null && queue.id !== parseRow('queues', key, text).id) {
      yield* removeBindings(state, state.bindingsTo(queue.vhost, 'queue', queue.name));
      state.remove('queues', queue);
    }
    yield;
  }
}

function* removeBindings(state: MetadataState, bindings: Iterable<BindingDefinition>): Steps {
  for (const binding of bindings) {
    state.remove('bindings', binding);
    yield;
  }
}
