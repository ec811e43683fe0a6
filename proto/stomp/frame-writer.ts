/** Encodes the frames that a server sends. frame-head.ts describes how the versions write headers. */
import type { StompVersion } from './frame-head.ts';

export type Header = readonly [name: string, value: string];

const ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', ':': '\\c', '\\': '\\\\', '\0': ' ' };
/** Version 1.0 has no escapes, but a line feed or NUL would end the header. No version can carry NUL. */
const SPECIAL: Readonly<Record<StompVersion, RegExp>> = {
  '1.0': /[\n\0]/g,
  '1.1': /[\n\0:\\]/g,
  '1.2': /[\n\0:\\\r]/g,
};

/** Returns one header with its line end. */
export function headerLine(name: string, value: string, version: StompVersion): string {
  return `${escaped(name, SPECIAL[version === '1.0' ? '1.1' : version])}:${escaped(value, SPECIAL[version])}\n`;
}

/** Returns a frame with a text as its body, up to the NUL that ends it. */
export function frameText(command: string, headers: readonly Header[], body: string, version: StompVersion): string {
  let text = `${command}\n`;
  for (const [name, value] of headers) text += headerLine(name, value, version);
  if (body !== '') text += `content-length:${Buffer.byteLength(body)}\n`;
  return `${text}\n${body}\0`;
}

/** The number of digits of the largest safe integer. */
export const DECIMAL_BYTES_MAX = 16;

/** Writes a whole number that is not negative, and returns the offset after it. Hot path. */
export function writeDecimal(into: Buffer, at: number, value: number): number {
  let end = at + 1;
  for (let limit = 10; limit <= value; limit *= 10) end++;
  for (let i = end - 1, rest = value; i >= at; i--, rest = Math.floor(rest / 10)) into[i] = 0x30 + (rest % 10);
  return end;
}

function escaped(text: string, special: RegExp): string {
  return text.search(special) < 0 ? text : text.replace(special, (character) => ESCAPES[character]!);
}
