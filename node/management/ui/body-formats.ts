/** Turns the body of a message into text for people: indented JSON and hex dumps. Pure. */
import type { Message } from './pages/messages/types.ts';

/** Deeper levels are not indented further, so that the output stays proportional to the input. */
const INDENTS_MAX = 20;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;
const HEX_LINE_BYTES = 16;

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
