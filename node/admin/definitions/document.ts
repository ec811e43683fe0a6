/**
 * Parses the JSON of a definitions file in steps. Like RabbitMQ, it accepts a byte order mark and comments.
 *
 * One call of JSON.parse for a large file would block the event loop and create all its objects at once. A scan
 * therefore cuts the lists of the root object into chunks of whole items, which are parsed one at a time. The rest of
 * the text is the outline, in which each list contains only its number:
 *
 *     {"vhost":"v","queues":[{...},{...},{...}]}   ->   {"vhost":"v","queues":[0]}  and  {...},{...}  and  {...}
 */
import type { Steps } from './steps.ts';

/** The code that reads values is recursive. This is also the limit for the tables of AMQP clients. */
const NESTING_MAX = 64;
/** A chunk ends with the first item that reaches this size. Also the number of characters scanned in one step. */
const CHUNK_CHARS = 16 * 1024;
/** Most values in one chunk or in the outline. Limits the time and memory of one JSON.parse. */
export const VALUES_MAX = 200_000;

/** Matches a string, which may contain `//`, or a comment. One that is not closed reaches to the end of the text. */
const STRING_OR_COMMENT = /"[^"\\]*(?:\\[\s\S][^"\\]*)*(?:"|\\?$)|\/\/[^\n]*|\/\*(?:[\s\S]*?\*\/|[\s\S]*)/g;

export type Json = { readonly [name: string]: unknown };

/** The text is not a definitions file. The message never quotes it, because it may contain passwords. */
export class UnreadableDocument extends Error {}

export interface DefinitionsDocument {
  /** The outline. Read the members that are lists with `items`. */
  readonly root: Json;
  /** Returns the items of a list in the root object; none if the member is not a list. */
  items(name: string): Iterable<unknown>;
}

/** Positions of the opening bracket of a list, of the commas between its chunks, and of its closing bracket. */
type Cuts = number[];

/** @throws UnreadableDocument */
export function* parseDocument(source: string): Steps<DefinitionsDocument> {
  let scan = yield* scanned(source.startsWith('\uFEFF') ? source.slice(1) : source);
  if (scan.hasSlash) {
    scan = yield* scanned(
      scan.text.replace(STRING_OR_COMMENT, (found) => (found.startsWith('"') ? found : ' '.repeat(found.length))),
    );
  }
  if (scan.hasSlash) throw new UnreadableDocument(`not JSON: unexpected / at position ${scan.position}`);
  if (scan.depth !== 0) throw new UnreadableDocument('not JSON: a bracket or quotation mark is missing');
  const { text, lists } = scan;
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
  };
}

export function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Stops early at a slash outside a string, which may begin a comment. */
function* scanned(text: string): Steps<Scan> {
  const scan = new Scan(text);
  while (scan.position < text.length && !scan.hasSlash) {
    scan.step();
    yield;
  }
  return scan;
}

/** Finds the cuts and checks the limits. JSON.parse checks the syntax. */
class Scan {
  readonly text: string;
  readonly lists: Cuts[] = [];
  position = 0;
  depth = 0;
  hasSlash = false;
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
    for (; this.position < end && !this.hasSlash; this.position++) {
      const char = this.text[this.position];
      if (char === '"') this.isInString = !this.isInString;
      else if (this.isInString) this.position += char === '\\' ? 1 : 0;
      else if (char === '[' || char === '{') this.open(char);
      else if (char === ']' || char === '}') this.close();
      else if (char === ',') this.separate();
      else if (char === '/') this.hasSlash = true;
    }
  }

  private open(bracket: string): void {
    this.countValue();
    if (++this.depth > NESTING_MAX) {
      throw new UnreadableDocument(`expected at most ${NESTING_MAX} lists and objects within each other`);
    }
    if (this.depth !== 2 || bracket !== '[') return;
    this.cuts = [];
    this.lists.push(this.cuts);
    this.cut();
  }

  private close(): void {
    if (--this.depth !== 1) return;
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
  /** From position `at` of the outline on, the position in the text is higher by `shift`. */
  const shifts: { at: number; shift: number }[] = [];
  for (const [index, cuts] of lists.entries()) {
    outline += text.slice(from, cuts[0]! + 1) + index;
    from = cuts.at(-1)!;
    shifts.push({ at: outline.length, shift: from - outline.length });
  }
  return parse(
    outline + text.slice(from),
    (position) => position + (shifts.findLast(({ at }) => at <= position)?.shift ?? 0),
  );
}

function* chunksOf(text: string, cuts: Cuts): Generator<readonly unknown[]> {
  for (let i = 1; i < cuts.length; i++) {
    const from = cuts[i - 1]!;
    // Safe: JSON that begins with a bracket is a list.
    const items = parse(`[${text.slice(from + 1, cuts[i])}]`, (position) => from + position) as readonly unknown[];
    if (items.length === 0 && cuts.length > 2)
      throw new UnreadableDocument(`not JSON: expected an item after position ${from}`);
    yield items;
  }
}

function parse(json: string, positionInText: (position: number) => number): unknown {
  try {
    return JSON.parse(json);
  } catch (error) {
    // A refusal. The message of V8 ends with a position or with a quotation from the text.
    const message = error instanceof Error ? error.message : '';
    const [, problem, position] = /^([^"]*) at position (\d+)/.exec(message) ?? [];
    if (problem !== undefined)
      throw new UnreadableDocument(`not JSON: ${problem} at position ${positionInText(Number(position))}`);
    const token = /^Unexpected (token '.'|end)/.exec(message)?.[0] ?? 'Unexpected value';
    throw new UnreadableDocument(`not JSON: ${token} after position ${positionInText(0)}`);
  }
}
