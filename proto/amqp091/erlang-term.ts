/**
 * Formats bytes as Erlang prints them, because RabbitMQ's error texts contain them and clients' tests compare
 * these texts.
 *
 * There are two notations: `~w` always lists the numbers, `~p` shows a printable binary as a string. Unlike
 * Erlang, it never breaks long terms into lines.
 *
 * Source: io_lib of Erlang/OTP 25, compared value by value; behaviours 31 to 44.
 */

/** Escapes of Erlang's strings, by byte. */
const escapes: ReadonlyMap<number, string> = new Map([
  [8, '\\b'],
  [9, '\\t'],
  [10, '\\n'],
  [11, '\\v'],
  [12, '\\f'],
  [13, '\\r'],
  [27, '\\e'],
  [34, '\\"'],
  [92, '\\\\'],
]);

/** A reply text has at most 255 bytes, so bytes beyond this are not rendered. */
const RENDERED_BYTES_MAX = 256;

/** Formats bytes in the notation of `~w`: `<<1,2,3>>`. */
export function formatBytes(bytes: Buffer, start: number, end: number): string {
  const last = Math.min(end, start + RENDERED_BYTES_MAX);
  return `<<${bytes.subarray(start, last).join(',')}>>`;
}

/** Formats bytes in the notation of `~p`: `<<"abc">>` if all bytes are printable Latin-1, else `<<1,2,3>>`. */
export function formatBytesPretty(bytes: Buffer, start: number, end: number): string {
  if (start === end) return '<<>>';
  const text = printable(bytes, start, end);
  return text === null ? formatBytes(bytes, start, end) : `<<"${text}">>`;
}

/**
 * Formats a string (in Erlang a list of characters) in the notation of `~p`: `"abc"`, or `[1,2]` if it is not
 * printable.
 */
export function formatString(bytes: Buffer, start: number, end: number): string {
  const text = printable(bytes, start, end);
  if (text !== null) return `"${text}"`;
  return `[${bytes.subarray(start, Math.min(end, start + RENDERED_BYTES_MAX)).join(',')}]`;
}

/** Returns the escaped text without quotes, or null if a byte is not printable Latin-1. */
function printable(bytes: Buffer, start: number, end: number): string | null {
  const last = Math.min(end, start + RENDERED_BYTES_MAX);
  let text = '';
  for (let at = start; at < last; at++) {
    const byte = bytes[at]!;
    const escaped = escapes.get(byte);
    if (escaped !== undefined) text += escaped;
    else if ((byte >= 32 && byte <= 126) || byte >= 160) text += String.fromCharCode(byte);
    else return null;
  }
  return text;
}

/** Returns `text`, truncated at a character boundary so that it has at most `bytesMax` bytes of UTF-8. */
export function truncateUtf8(text: string, bytesMax: number): string {
  if (text.length * 3 <= bytesMax) return text;
  const bytes = Buffer.from(text, 'utf8');
  if (bytes.length <= bytesMax) return text;
  let end = bytesMax;
  // 10xxxxxx continues a character, so drop its beginning too.
  while (end > 0 && (bytes[end]! & 0xc0) === 0x80) end--;
  return bytes.toString('utf8', 0, end);
}
