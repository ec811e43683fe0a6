/**
 * Decodes the command and the headers of a frame. The versions differ in how they write headers:
 *
 *   1.0    no escapes; spaces after the colon are ignored
 *   1.1    \n, \c and \\ stand for line feed, colon and backslash
 *   1.2    also \r
 *
 * The specification has no escapes in CONNECT, but RabbitMQ decodes them. Before the version is known, defined escapes
 * are therefore decoded, and other backslashes are kept.
 *
 * Source: STOMP 1.2, "Value Encoding" and "Repeated Header Entries".
 */
import { isUtf8 } from 'node:buffer';
import { malformed, quoted } from './errors.ts';

export const STOMP_VERSIONS = ['1.0', '1.1', '1.2'] as const;
export type StompVersion = (typeof STOMP_VERSIONS)[number];

export const HEADER_COUNT_MAX = 1000;
/** The headers of a head above this length are copied, because a slice of a string keeps the whole string in memory. */
const SLICED_LENGTH_MAX = 1024;

/**
 * The command and headers of a frame. It is immutable. Consecutive frames with the same head share one object, so users
 * can cache by identity.
 */
export interface FrameHead {
  readonly command: string;
  /** In the order of the frame. If a name is repeated, the first value counts. */
  readonly headers: ReadonlyMap<string, string>;
  /** -1 if the body ends at the first NUL. */
  readonly contentLength: number;
}

const ESCAPED: Readonly<Record<string, string>> = { n: '\n', r: '\r', c: ':', '\\': '\\' };

/**
 * Decodes `bytes[start, end)`: the command and the header lines, each with its line end. Text that is not UTF-8 is read
 * as Latin-1.
 * @param version null before the login
 * @throws StompError
 */
export function decodeHead(bytes: Buffer, start: number, end: number, version: StompVersion | null): FrameHead {
  let text = bytes.toString('utf8', start, end);
  if (text.includes('\ufffd') && !isUtf8(bytes.subarray(start, end))) text = bytes.toString('latin1', start, end);
  const isTrimmed = version === '1.0' || (version === null && !text.includes('\naccept-version:'));
  const hasEscapes = version !== '1.0' && text.includes('\\');
  const headers = new Map<string, string>();
  let lineEnd = text.indexOf('\n');
  const command = withoutReturn(text, 0, lineEnd);
  for (let count = 1; lineEnd + 1 < text.length; count++) {
    if (count > HEADER_COUNT_MAX) throw malformed(`too many headers, expected at most ${HEADER_COUNT_MAX}`);
    const lineStart = lineEnd + 1;
    lineEnd = text.indexOf('\n', lineStart);
    const colon = text.indexOf(':', lineStart);
    if (colon <= lineStart || colon > lineEnd) {
      throw malformed(`header line ${quoted(text.slice(lineStart, lineEnd))}, expected name:value`);
    }
    let name = text.slice(lineStart, colon);
    let value = withoutReturn(text, colon + 1, lineEnd);
    if (hasEscapes) {
      name = unescaped(name, version);
      value = unescaped(value, version);
    }
    if (text.length > SLICED_LENGTH_MAX) {
      name = Buffer.from(name).toString();
      value = Buffer.from(value).toString();
    }
    if (!headers.has(name)) headers.set(name, isTrimmed ? value.trimStart() : value);
  }
  return { command, headers, contentLength: contentLengthOf(headers.get('content-length')) };
}

function withoutReturn(text: string, start: number, end: number): string {
  return text.slice(start, end > start && text[end - 1] === '\r' ? end - 1 : end);
}

function unescaped(text: string, version: StompVersion | null): string {
  return text.replace(/\\(.?)/gs, (sequence, letter: string) => {
    const character = ESCAPED[letter];
    if (character !== undefined || version === null) return character ?? sequence;
    throw malformed(`undefined escape ${sequence} in ${quoted(text)}, expected \\n, \\r, \\c or \\\\`);
  });
}

function contentLengthOf(value: string | undefined): number {
  if (value === undefined) return -1;
  if (/^ *\d{1,15} *$/.test(value)) return Number(value);
  throw malformed(`content-length is ${quoted(value)}, expected a number of bytes`);
}
