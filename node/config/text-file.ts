/** Reads text files as editors and shells save them: UTF-8 or UTF-16 with a byte-order mark, and any line ending. */
import { readFileSync } from 'node:fs';

/** Returns the text with `\n` as its line ending, or the fault of the file system. */
export function readTextFile(path: string): string | Error {
  try {
    return decode(readFileSync(path))
      .replace(/^\uFEFF/, '')
      .replace(/\r\n?/g, '\n');
  } catch (error) {
    if (error instanceof Error) return error;
    throw error;
  }
}

function decode(bytes: Buffer): string {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return bytes.toString('utf16le');
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return bytes.swap16().toString('utf16le');
  return bytes.toString('utf8');
}
