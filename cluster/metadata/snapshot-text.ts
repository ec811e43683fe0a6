/**
 * The text of a snapshot, as it is sent to another node: the version of the rows, then one line of JSON for each row.
 *
 *     1
 *     ["vhosts","/","{\"name\":\"/\"}"]
 *
 * The text is a list of pieces of UTF-8, because it is too large for one step. A piece may end anywhere, also inside a
 * character.
 */
import { type MetadataRow, ROWS_VERSION, type StoredRows } from './snapshot.ts';

/** The length after which the encoder ends a piece. It takes about 2 ms to fill one. */
const PIECE_CHARS = 128 * 1024;

/** Encodes `rows`, one piece for each call of `next`. */
export function* encodeSnapshot(rows: Iterable<MetadataRow>): Generator<Buffer, void, undefined> {
  let piece = String(ROWS_VERSION);
  for (const { table, key, value } of rows) {
    if (piece.length >= PIECE_CHARS) {
      yield Buffer.from(piece);
      piece = '';
    }
    piece += `\n${JSON.stringify([table, key, value])}`;
  }
  yield Buffer.from(piece);
}

/**
 * Decodes a text, and yields after each piece.
 * @throws Error for a later version or an invalid text
 */
export function* decodeSnapshot(pieces: readonly Uint8Array[]): Generator<undefined, StoredRows, undefined> {
  const tables = new Map<string, Map<string, string>>();
  let lineCount = 0;
  for (const lines of linesOf(pieces)) {
    for (const line of lines) {
      if (++lineCount === 1) {
        checkVersion(line);
        continue;
      }
      const row: unknown = JSON.parse(line);
      if (!isRow(row)) throw new Error(`line ${lineCount} of a metadata snapshot is not a row`);
      let rows = tables.get(row[0]);
      if (rows === undefined) tables.set(row[0], (rows = new Map()));
      rows.set(row[1], row[2]);
    }
    yield;
  }
  return tables;
}

/** Yields the lines that end in each piece, and then the last line. */
function* linesOf(pieces: readonly Uint8Array[]): Generator<readonly string[], void, undefined> {
  const decoder = new TextDecoder();
  let begun = '';
  for (const piece of pieces) {
    const lines = decoder.decode(piece, { stream: true }).split('\n');
    lines[0] = begun + lines[0];
    begun = lines.pop()!;
    yield lines;
  }
  yield [begun + decoder.decode()];
}

function checkVersion(line: string): void {
  if (line === String(ROWS_VERSION)) return;
  throw new Error(`metadata snapshot has version ${line.slice(0, 20)}, this release reads ${ROWS_VERSION}`);
}

function isRow(value: unknown): value is [string, string, string] {
  return Array.isArray(value) && value.length === 3 && value.every((word) => typeof word === 'string');
}
