/** Turns the body of a message into text for people: indented JSON, hex dumps and unpacked gzip. Pure. */
import type { Message } from './pages/messages/types.ts';

/** Deeper levels are not indented further, so that the output stays proportional to the input. */
const INDENTS_MAX = 20;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;
const HEX_LINE_BYTES = 16;
const GZIP_PIECE_BYTES = 1024;

/**
 * Returns null unless the text is a JSON object or array. Only white space is changed: writing the parsed value
 * would round large numbers, reorder numeric keys and hide duplicate keys.
 */
export function indentedJson(text: string): string | null {
  if (!/^\s*[{[]/.test(text) || !isJson(text)) return null;
  let depth = 0;
  const newLine = (change: number): string => `\n${'  '.repeat(Math.min((depth += change), INDENTS_MAX))}`;
  const pieces = Array.from(text.matchAll(JSON_TOKEN), ([token]) => {
    if (token === '{' || token === '[') return token + newLine(1);
    if (token === '}' || token === ']') return newLine(-1) + token;
    if (token === ',') return token + newLine(0);
    return token === ':' ? ': ' : token;
  });
  return pieces.join('');
}

export function bytesOf({ payload, payload_encoding }: Message): Uint8Array<ArrayBuffer> {
  if (payload_encoding === 'string') return new TextEncoder().encode(payload);
  return Uint8Array.from(atob(payload), (character) => character.charCodeAt(0));
}

export interface Unpacked {
  readonly bytes: Uint8Array;
  /** False if the limit was reached, or the input is cut off or damaged. */
  readonly isComplete: boolean;
}

export function isGzip(bytes: Uint8Array): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b;
}

/** Unpacks gzip until it has `bytesMax` bytes. The input is passed in small pieces, because each can grow 1,000-fold. */
export async function gunzip(packed: Uint8Array<ArrayBuffer>, bytesMax: number): Promise<Unpacked> {
  let at = 0;
  const source = new ReadableStream<BufferSource>({
    pull: (stream) =>
      at < packed.length ? stream.enqueue(packed.subarray(at, (at += GZIP_PIECE_BYTES))) : stream.close(),
  });
  const reader = source.pipeThrough(new DecompressionStream('gzip')).getReader();
  const bytes = new Uint8Array(bytesMax);
  let length = 0;
  try {
    while (length <= bytesMax) {
      const { done, value } = await reader.read();
      if (done) return { bytes: bytes.subarray(0, length), isComplete: true };
      bytes.set(value.subarray(0, bytesMax - length), length);
      length += value.length;
    }
    await reader.cancel();
  } catch {
    // expected: the input is cut off or damaged
  }
  return { bytes: bytes.subarray(0, length), isComplete: false };
}

/** Returns null unless the bytes are UTF-8. The last character may be incomplete. */
export function decodeUtf8(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true });
  } catch {
    return null;
  }
}

export function base64Of(bytes: Iterable<number>): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}

/** Returns lines of offset, bytes and ASCII characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let offset = 0; offset < bytes.length; offset += HEX_LINE_BYTES) {
    const line = [...bytes.subarray(offset, offset + HEX_LINE_BYTES)];
    const digits = line.map((byte) => hex(byte, 2)).join(' ');
    const ascii = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${hex(offset, 4)}  ${digits.padEnd(3 * HEX_LINE_BYTES)} ${ascii}`);
  }
  return lines.join('\n');
}

function hex(value: number, width: number): string {
  return value.toString(16).padStart(width, '0');
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
