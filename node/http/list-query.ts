/**
 * Paging, filters, sorting and columns of lists: the parameters `page`, `page_size`, `name`, `use_regex`, `sort`,
 * `sort_reverse` and `columns`, with RabbitMQ's meaning, and Warren's `totals` and `sort_stable`.
 *
 * A list has cheap rows, and a function that makes objects from them. Complete objects are made only for the page. To
 * sort by or sum values that the rows lack, only those keys are read for all rows.
 */

import { compilePattern } from '../../proto/base/patterns/pattern.ts';
import { isObject, type JsonObject, type JsonValue } from '../../proto/base/text/json.ts';
import { compareTexts } from '../admin/objects/order.ts';
import { patternSlices, Slices } from '../base/slices.ts';
import { jsonPieces } from './json-output.ts';
import { type Answer, ApiError, badRequest, json, rows } from './route.ts';
import { sampleCountOf } from './statistics-json.ts';

const PAGE_SIZE_DEFAULT = 100;
const PAGE_SIZE_MAX = 500;
const COLUMNS_MAX = 100;
/** Maximum number of rows in one call of `complete`: for whole objects, for totals, and for a sort key. */
const OBJECTS_AT_ONCE = 50;
const TOTALS_AT_ONCE = 125;
const SORT_KEYS_AT_ONCE = 250;
/**
 * Limits for the number of rows multiplied by the samples per counter: in one call of `complete`, and in one response
 * (about 25 MB).
 */
const SAMPLES_AT_ONCE = 250;
const SAMPLES_MAX = 50_000;

/** The parts of an object that a request needs. A source may return more. */
export interface Wanted {
  /** Keys at the top level of the object; null for all. */
  readonly keys: ReadonlySet<string> | null;
  /** False while only the keys for sorting and totals are read. */
  readonly hasHistory: boolean;
}

export interface ListSource<T> {
  /** In the default order. */
  readonly rows: Iterable<T> | AsyncIterable<T>;
  /** Returns the members whose data is missing so far. */
  silentNodes?(): readonly string[];
  /** Returns the text to which the filter `name` applies. */
  nameOf(row: T): string;
  /** Returns a second name that the filter accepts. */
  aliasOf?(row: T): string | null;
  /** Returns the value of a column of the row; undefined if only the complete object has it. */
  valueOf(row: T, column: string): JsonValue | undefined;
  /** Makes one object for each row, in the same order. */
  complete(rows: readonly T[], wanted: Wanted): readonly JsonObject[] | Promise<readonly JsonObject[]>;
}

interface Page {
  readonly number: number;
  readonly size: number;
}

/** Answers a list whose rows are complete objects already. */
export function objectList(
  list: Iterable<JsonObject> | AsyncIterable<JsonObject>,
  query: URLSearchParams,
  silentNodes: readonly string[] = [],
): Promise<Answer> {
  return listAnswer(
    {
      rows: list,
      silentNodes: () => silentNodes,
      nameOf: (row) => String(row['name'] ?? ''),
      valueOf: (row, column) => valueAt(row, column) ?? null,
      complete: (found) => found,
    },
    query,
  );
}

/** @throws ApiError 400 for invalid parameters */
export async function listAnswer<T>(source: ListSource<T>, query: URLSearchParams): Promise<Answer> {
  const page = pageOf(query);
  const all = await collected(source.rows);
  const matching = page === null ? all : await filtered(source, all, query);
  const summed = page === null ? null : pathsOf(query, 'totals');
  const { sortKeys, totals } = await scanned(source, matching, query.get('sort') || null, summed ?? []);
  const found = await sorted(matching, sortKeys, query);
  if (page === null) {
    const objects = completed(source, found, query);
    // The first batch is made before the headers are sent, because it may fail, or find a member that does not answer.
    const first = await objects.next();
    return withSilentNodes(rows(joined(first.done ? [] : [first.value], objects)), source.silentNodes?.());
  }
  const pageCount = pageCountOf(page, found.length);
  const shown = found.slice((page.number - 1) * page.size, page.number * page.size);
  const items = await collected(jsonPieces(completed(source, shown, query)));
  const counts = JSON.stringify({
    filtered_count: found.length,
    item_count: shown.length,
    page: page.number,
    page_count: pageCount,
    page_size: page.size,
    total_count: all.length,
    ...(summed === null ? {} : { totals }),
    ...silentField(source.silentNodes?.()),
  });
  const pieces = joined([`${counts.slice(0, -1)},"items":`], items, ['}']);
  const answer: Answer = { status: 200, body: { type: 'text', contentType: 'application/json', pieces } };
  return withSilentNodes(answer, source.silentNodes?.());
}

/** Answers a single object, reduced to `columns`. */
export function objectAnswer(object: JsonObject, query: URLSearchParams, silentNodes: readonly string[] = []): Answer {
  return withSilentNodes(json({ ...projected(object, columnsOf(query)), ...silentField(silentNodes) }), silentNodes);
}

/** Removes `page` from a query. RabbitMQ ignores it for some lists, so their clients expect an array. */
export function withoutPaging(query: URLSearchParams): URLSearchParams {
  return new URLSearchParams([...query].filter(([name]) => name !== 'page'));
}

export function wantedOf(query: URLSearchParams): Wanted {
  const columns = columnsOf(query);
  return { keys: columns === null ? null : new Set(columns.keys()), hasHistory: true };
}

export function isWanted({ keys }: Wanted, key: string): boolean {
  return keys === null || keys.has(key);
}

/** Returns a boolean parameter, false by default. @throws ApiError 400 */
export function flagOf(query: URLSearchParams, name: string): boolean {
  const text = query.get(name)?.toLowerCase() || 'false';
  if (text !== 'true' && text !== 'false') throw badRequest(`${name}: expected true or false`);
  return text === 'true';
}

/** Returns the value at a path such as `message_stats.publish_details.rate`. */
export function valueAt(row: JsonObject, path: string): JsonValue | undefined {
  return valueBelow(row, path.split('.'));
}

function valueBelow(row: JsonObject, path: readonly string[]): JsonValue | undefined {
  let value: JsonValue | undefined = row;
  for (const name of path) {
    if (!isObject(value) || !Object.hasOwn(value, name)) return undefined;
    value = value[name];
  }
  return value;
}

function silentField(names: readonly string[] = []): JsonObject {
  return names.length === 0 ? {} : { silent_nodes: [...names].sort() };
}

/** Adds the header that names the members whose data is missing. */
export function withSilentNodes(answer: Answer, names: readonly string[] = []): Answer {
  if (names.length === 0) return answer;
  return { ...answer, headers: { 'x-silent-nodes': [...names].sort().map(encodeURI).join(', ') } };
}

async function collected<T>(list: Iterable<T> | AsyncIterable<T>): Promise<readonly T[]> {
  if (Array.isArray(list)) return list;
  const slices = new Slices();
  const all: T[] = [];
  for await (const item of list) {
    all.push(item);
    await slices.pause();
  }
  return all;
}

async function* joined<T>(...lists: readonly (Iterable<T> | AsyncIterable<T>)[]): AsyncGenerator<T> {
  for (const list of lists) yield* list;
}

async function* completed<T>(
  source: ListSource<T>,
  list: readonly T[],
  query: URLSearchParams,
): AsyncGenerator<JsonObject> {
  const samples = sampleCountOf(query);
  if (samples * list.length > SAMPLES_MAX) {
    const reason = `${list.length} objects with ${samples} samples each: expected at most ${SAMPLES_MAX} samples`;
    throw new ApiError(400, 'invalid_range_parameters', `${reason}; use smaller pages or a larger increment`);
  }
  const columns = columnsOf(query);
  const wanted = wantedOf(query);
  for await (const batch of new Slices().batches(
    list,
    Math.min(OBJECTS_AT_ONCE, Math.ceil(SAMPLES_AT_ONCE / samples)),
  )) {
    for (const object of await source.complete(batch, wanted)) yield projected(object, columns);
  }
}

/** @throws ApiError 400 if a list with this many rows lacks the page */
export function pageCountOf(page: Page, rowCount: number): number {
  const pageCount = Math.ceil(rowCount / page.size);
  if (page.number <= Math.max(1, pageCount)) return pageCount;
  const reason = `Page out of range, page: ${page.number} page size: ${page.size}, len: ${rowCount}`;
  throw new ApiError(400, 'page_out_of_range', reason);
}

/** Returns null without the parameter `page`. @throws ApiError 400 */
export function pageOf(query: URLSearchParams): Page | null {
  const number = query.get('page');
  if (number === null) return null;
  const size = query.get('page_size');
  const isNumber = (text: string): boolean => /^-?\d{1,9}$/.test(text);
  if (!isNumber(number) || (size !== null && !isNumber(size))) throw badRequest('Pagination parameters are invalid');
  const page = { number: Number(number), size: size === null ? PAGE_SIZE_DEFAULT : Number(size) };
  if (page.number < 1 || page.size < 1 || page.size > PAGE_SIZE_MAX) {
    const reason = `Invalid pagination parameters: page number ${number}, page size ${size ?? 'undefined'}`;
    throw new ApiError(400, 'invalid_pagination_parameters', reason);
  }
  return page;
}

async function filtered<T>(source: ListSource<T>, all: readonly T[], query: URLSearchParams): Promise<readonly T[]> {
  const text = query.get('name') ?? '';
  if (text === '') return all;
  const lowerCase = text.toLowerCase();
  const isPattern = query.get('use_regex') === 'true';
  const matches = isPattern ? patternFilter(text) : (name: string) => name.toLowerCase().includes(lowerCase);
  const slices = isPattern ? await patternSlices() : new Slices();
  const found: T[] = [];
  for (const row of all) {
    const alias = source.aliasOf?.(row) ?? null;
    if (matches(source.nameOf(row)) || (alias !== null && matches(alias))) found.push(row);
    await slices.pause();
  }
  return found;
}

function patternFilter(text: string): (name: string) => boolean {
  const invalid = (problem: string): ApiError => badRequest(`Pagination parameters are invalid: name: ${problem}`);
  const pattern = compilePattern(`(?i)${text}`);
  if (pattern.type === 'error') throw invalid(pattern.message);
  return (name) => {
    const outcome = pattern.test(name);
    if (outcome === 'too-complex') throw invalid('the pattern is too complex');
    return outcome === 'match';
  };
}

/** The selected members of an object; null selects the whole value. */
type Columns = Map<string, Columns> | null;

function pathsOf(query: URLSearchParams, name: string): readonly string[] | null {
  const paths = query.get(name)?.split(',') ?? null;
  if (paths !== null && paths.length > COLUMNS_MAX) throw badRequest(`${name}: expected at most ${COLUMNS_MAX} names`);
  return paths;
}

function columnsOf(query: URLSearchParams): Columns {
  const paths = pathsOf(query, 'columns');
  if (paths === null) return null;
  const root: Columns = new Map();
  for (const path of paths) {
    const names = path.split('.');
    const last = names.pop() ?? '';
    let parent: Columns = root;
    for (const name of names) {
      if (parent?.has(name) === false) parent.set(name, new Map());
      parent = parent?.get(name) ?? null;
    }
    parent?.set(last, null);
  }
  return root;
}

function projected(object: JsonObject, columns: Columns): JsonObject {
  if (columns === null) return object;
  const members: [string, JsonValue][] = [];
  for (const [name, inner] of columns) {
    if (!Object.hasOwn(object, name)) continue;
    const value = object[name] ?? null;
    const reduced = (item: JsonValue): JsonValue => (isObject(item) ? projected(item, inner) : item);
    members.push([name, Array.isArray(value) ? value.map(reduced) : reduced(value)]);
  }
  return Object.fromEntries(members);
}

/** Reads the sort key of each row and sums the `summed` columns, in one pass. */
async function scanned<T>(
  source: ListSource<T>,
  list: readonly T[],
  sortColumn: string | null,
  summed: readonly string[],
): Promise<{ readonly sortKeys: readonly JsonValue[]; readonly totals: JsonObject }> {
  const totals = new Map(summed.map((column) => [column, 0]));
  const columns = [...new Set(sortColumn === null ? summed : [sortColumn, ...summed])];
  const wanted = { keys: new Set(columns.flatMap((column) => column.split('.', 1))), hasHistory: false };
  const sortKeys: JsonValue[] = [];
  const batchSize = summed.length === 0 ? SORT_KEYS_AT_ONCE : TOTALS_AT_ONCE;
  for await (const batch of new Slices().batches(columns.length === 0 ? [] : list, batchSize)) {
    let objects: readonly JsonObject[] | null = null;
    for (const column of columns) {
      let values = batch.map((row) => source.valueOf(row, column));
      if (values.includes(undefined)) {
        const path = column.split('.');
        objects ??= await source.complete(batch, wanted);
        values = objects.map((object) => valueBelow(object, path));
      }
      if (column === sortColumn) sortKeys.push(...values.map((value) => value ?? null));
      const total = totals.get(column);
      if (total !== undefined) totals.set(column, values.reduce(addNumber, total));
    }
  }
  return { sortKeys, totals: Object.fromEntries(totals) };
}

function addNumber(sum: number, value: JsonValue | undefined): number {
  return typeof value === 'number' ? sum + value : sum;
}

/** @param keys one for each row; empty for the default order */
async function sorted<T>(
  list: readonly T[],
  keys: readonly JsonValue[],
  query: URLSearchParams,
): Promise<readonly T[]> {
  const isReverse = flagOf(query, 'sort_reverse');
  const isStable = flagOf(query, 'sort_stable');
  if (keys.length === 0) return isReverse ? [...list].reverse() : list;
  // For a stable descending order, reverse before and after sorting. Equal rows then keep their order.
  const unsorted = isReverse && isStable ? [...keys.keys()].reverse() : [...keys.keys()];
  const indexes = await new Slices().sorted(unsorted, (a, b) => compareValues(keys[a]!, keys[b]!));
  const ordered = indexes.map((index) => list[index]!);
  return isReverse ? ordered.reverse() : ordered;
}

/** Missing values, lists and objects come first, and have no order among themselves. */
const TYPE_ORDER = ['object', 'boolean', 'number', 'string'];

function compareValues(a: JsonValue, b: JsonValue): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b;
  if (typeof a === 'string' && typeof b === 'string') return compareTexts(a, b);
  if (typeof a === 'boolean' && typeof b === 'boolean') return Number(a) - Number(b);
  return a === b ? 0 : TYPE_ORDER.indexOf(typeof a) - TYPE_ORDER.indexOf(typeof b);
}
