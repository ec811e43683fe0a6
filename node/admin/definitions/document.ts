/**
 * Parses the JSON of a definitions file in steps. It accepts comments and trailing commas.
 *
 * One call of JSON.parse for a large file would block the event loop and create all its objects at once. A scan
 * therefore cuts the lists of the root object into chunks of whole items, which are parsed one at a time. The rest of
 * the text is called the outline. In the outline, each list is replaced by a list that contains only its index:
 *
 *     {"vhost":"v","queues":[{...},{...},{...}]}   ->   {"vhost":"v","queues":[0]}  and  {...},{...}  and  {...}
 */
import { parseDefinitions } from '../../../proto/amqp091/definitions-json.ts';
import { TABLE_DEPTH_MAX } from '../../../proto/amqp091/field-table-codec.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import type { Steps } from '../../base/slices.ts';
import { Lines, type Mark } from './text-position.ts';

/**
 * Maximum nesting depth, needed because the code that reads values is recursive. The deepest table of an AMQP client
 * fits into the root, a list and an item.
 */
const NESTING_MAX = 3 + TABLE_DEPTH_MAX;
/** A chunk ends with the first item that reaches this size. Also the number of characters scanned in one step. */
const CHUNK_CHARS = 16 * 1024;
/** The maximum number of values in one chunk or in the outline. It limits the time and memory of one JSON.parse. */
export const VALUES_MAX = 200_000;

/**
 * Matches a string, which may contain `//`, or a comment. An unclosed string or comment extends to the end of the text.
 */
const STRING_OR_COMMENT = /"[^"\\]*(?:\\[\s\S][^"\\]*)*(?:"|\\?$)|\/\/[^\n]*|\/\*(?:[\s\S]*?\*\/|[\s\S]*)/g;
const STRING_OR_TRAILING_COMMA = /"[^"\\]*(?:\\[\s\S][^"\\]*)*(?:"|\\?$)|,(?=\s*[\]}])/g;

export type Json = { readonly [name: string]: unknown };

/** The text is not a definitions file. The message never quotes it, because it may contain passwords. */
export class UnreadableDocument extends Error {}

export interface DefinitionsDocument {
  /** The outline. Read the members that are lists with `items`. */
  readonly root: Json;
  /** Returns the items of a list in the root object; none if the member is not a list. */
  items(name: string): Iterable<unknown>;
  /** Returns the line and column of each of these items. */
  positions(name: string): Iterator<string, void>;
}

/** Positions of the opening bracket of a list, of the commas between its chunks, and of its closing bracket. */
type Cuts = number[];

/** @throws UnreadableDocument */
export function* parseDocument(source: string): Steps<DefinitionsDocument> {
  let scan = yield* scanned(source);
  if (scan.isExtended) {
    const withoutComments = yield* blanked(scan.text, STRING_OR_COMMENT);
    scan = yield* scanned(yield* blanked(withoutComments, STRING_OR_TRAILING_COMMA));
  }
  const { text, lists, listStarts } = scan;
  if (scan.isExtended) throw notJson(text, scan.position - 1, `unexpected ${text[scan.position - 1]}`);
  const unclosed = scan.openBrackets.at(-1);
  if (unclosed !== undefined) throw notJson(text, unclosed, `${text[unclosed]} is not closed`);
  const root = parseOutline(text, lists);
  if (!isObject(root)) throw new UnreadableDocument('expected a JSON object with users, vhosts, queues, ...');
  // Checks the syntax of all lists, so that `items` cannot fail.
  for (const cuts of lists) for (const _chunk of chunksOf(text, cuts)) yield;
  return {
    root,
    *items(name) {
      const member = root[name];
      if (Array.isArray(member)) for (const chunk of chunksOf(text, lists[member[0]] ?? [])) yield* chunk;
    },
    *positions(name) {
      const member = root[name];
      if (Array.isArray(member)) yield* itemPositions(text, listStarts[member[0]]!);
    },
  };
}

/** Returns a document for lists that are already parsed. Its items have no positions. */
export function documentOfLists(lists: Readonly<Record<string, readonly Json[]>>): DefinitionsDocument {
  return {
    root: lists,
    items: (name) => lists[name] ?? [],
    positions: () => ({ next: () => ({ value: '' }) }),
  };
}

/** Replaces the matches that are not strings with spaces, so that all lines and columns stay the same. */
function* blanked(text: string, pattern: RegExp): Steps<string> {
  const chunks: string[] = [];
  let pieces: string[] = [];
  let copied = 0;
  let pauseAt = CHUNK_CHARS;
  for (const { 0: found, index } of text.matchAll(pattern)) {
    for (let at = index, end = index + found.length; at < end; at += CHUNK_CHARS) {
      if (!found.startsWith('"')) {
        const blanks = text.slice(at, Math.min(at + CHUNK_CHARS, end)).replace(/[^\n]/g, ' ');
        pieces.push(text.slice(copied, at), blanks);
        copied = at + blanks.length;
      }
      if (at < pauseAt) continue;
      chunks.push(pieces.join(''));
      pieces = [];
      pauseAt = at + CHUNK_CHARS;
      yield;
    }
  }
  return [...chunks, ...pieces, text.slice(copied)].join('');
}

/** @param list the opening bracket of a list whose syntax is valid */
function* itemPositions(text: string, list: Mark): Generator<string, void> {
  const lines = new Lines(text, list);
  let isBeforeItem = true;
  for (let at = list.offset + 1, depth = 1; depth > 0; at++) {
    const char = text[at]!;
    if (char <= ' ') continue;
    if (isBeforeItem && char !== ']') yield lines.positionOf(at);
    isBeforeItem = char === ',' && depth === 1;
    if (char === '[' || char === '{') depth++;
    else if (char === ']' || char === '}') depth--;
    else if (char === '"') for (at++; text[at] !== '"';) at += text[at] === '\\' ? 2 : 1;
  }
}

/** Scans the text in steps. Stops early at a comment or a trailing comma. */
function* scanned(text: string): Steps<Scan> {
  const scan = new Scan(text);
  while (scan.position < text.length && !scan.isExtended) {
    scan.step();
    yield;
  }
  return scan;
}

/** Finds the boundaries of the chunks and checks the limits. JSON.parse checks the syntax. */
class Scan {
  readonly text: string;
  readonly lists: Cuts[] = [];
  readonly listStarts: Mark[] = [];
  /** Positions of the brackets that are not closed yet. */
  readonly openBrackets: number[] = [];
  position = 0;
  /** True if the scan has found a trailing comma, or a slash that may begin a comment. */
  isExtended = false;
  private isAfterComma = false;
  private line = 1;
  private lineStart = 0;
  private isInString = false;
  /** The list that is being scanned. Null in the outline. */
  private cuts: Cuts | null = null;
  private outlineValues = 0;
  private chunkValues = 0;

  constructor(text: string) {
    this.text = text;
  }

  step(): void {
    const end = Math.min(this.position + CHUNK_CHARS, this.text.length);
    for (; this.position < end && !this.isExtended; this.position++) {
      const char = this.text[this.position]!;
      if (char === '"') this.isInString = !this.isInString;
      else if (char === '\n') this.endLine();
      else if (this.isInString) this.position += char === '\\' ? 1 : 0;
      else if (char === '[' || char === '{') this.open(char);
      else if (char === ']' || char === '}') this.close(char);
      else if (char === ',') this.separate();
      else if (char === '/') this.isExtended = true;
      if (char > ' ') this.isAfterComma = char === ',';
    }
  }

  private get depth(): number {
    return this.openBrackets.length;
  }

  private endLine(): void {
    if (this.isInString) throw notJson(this.text, this.position, 'a quotation mark is missing in this line');
    this.line++;
    this.lineStart = this.position + 1;
  }

  private open(bracket: string): void {
    this.countValue();
    this.openBrackets.push(this.position);
    if (this.depth > NESTING_MAX) {
      throw new UnreadableDocument(`expected at most ${NESTING_MAX} lists and objects within each other`);
    }
    if (this.depth !== 2 || bracket !== '[') return;
    this.cuts = [];
    this.lists.push(this.cuts);
    this.listStarts.push({ offset: this.position, line: this.line, lineStart: this.lineStart });
    this.cut();
  }

  private close(bracket: string): void {
    const opening = this.text[this.openBrackets.pop() ?? -1];
    if (opening !== (bracket === ']' ? '[' : '{')) throw notJson(this.text, this.position, `unexpected ${bracket}`);
    if (this.isAfterComma) this.isExtended = true;
    if (this.depth !== 1) return;
    this.cut();
    this.cuts = null;
  }

  private separate(): void {
    this.countValue();
    if (this.depth === 2 && this.cuts !== null && this.position - this.cuts.at(-1)! > CHUNK_CHARS) this.cut();
  }

  private cut(): void {
    this.cuts?.push(this.position);
    this.chunkValues = 0;
  }

  private countValue(): void {
    const count = this.cuts === null ? ++this.outlineValues : ++this.chunkValues;
    if (count > VALUES_MAX) throw new UnreadableDocument(`expected at most ${VALUES_MAX} values in one item`);
  }
}

function parseOutline(text: string, lists: readonly Cuts[]): unknown {
  let outline = '';
  let from = 0;
  /** Maps positions in the outline to the text: from position `at` on, add `shift`. */
  const shifts: { at: number; shift: number }[] = [];
  for (const [index, cuts] of lists.entries()) {
    outline += text.slice(from, cuts[0]! + 1) + index;
    from = cuts.at(-1)!;
    shifts.push({ at: outline.length, shift: from - outline.length });
  }
  return parse(
    text,
    outline + text.slice(from),
    (position) => position + (shifts.findLast(({ at }) => at <= position)?.shift ?? 0),
  );
}

function* chunksOf(text: string, cuts: Cuts): Generator<readonly unknown[]> {
  for (let i = 1; i < cuts.length; i++) {
    const from = cuts[i - 1]!;
    // Safe: JSON that begins with a bracket is a list.
    const items = parse(
      text,
      `[${text.slice(from + 1, cuts[i])}]`,
      (position) => from + position,
    ) as readonly unknown[];
    if (items.length === 0 && cuts.length > 2) throw notJson(text, from + 1, 'expected an item');
    yield items;
  }
}

/** @param json the outline or a chunk of `text` */
function parse(text: string, json: string, positionInText: (position: number) => number): unknown {
  try {
    return parseDefinitions(json);
  } catch (error) {
    // A refusal. The message of V8 ends with a position or with a quotation from the text.
    const message = error instanceof Error ? error.message : '';
    const [, problem, position] = /^([^"]*?)(?: in JSON)? at position (\d+)/.exec(message) ?? [];
    if (problem !== undefined) throw notJson(text, positionInText(Number(position)), problem);
    const token = /^Unexpected (token '.'|end)/.exec(message)?.[0] ?? 'Unexpected value';
    throw notJson(text, positionInText(unexpectedTokenAt(json)), token);
  }
}

/**
 * Returns the position of an unexpected token, which V8 does not report. A binary search finds the longest prefix
 * without that error.
 */
function unexpectedTokenAt(json: string): number {
  let [good, bad] = [0, json.length + 1];
  while (bad - good > 1) {
    const middle = (good + bad) >>> 1;
    if (hasUnexpectedToken(json.slice(0, middle))) bad = middle;
    else good = middle;
  }
  return good;
}

function hasUnexpectedToken(json: string): boolean {
  try {
    JSON.parse(json);
    return false;
  } catch (error) {
    return error instanceof SyntaxError && error.message.startsWith('Unexpected token');
  }
}

function notJson(text: string, position: number, problem: string): UnreadableDocument {
  return new UnreadableDocument(`${new Lines(text).positionOf(position)}: not JSON: ${problem}`);
}
