/**
 * Reads a certificate or key of the operator. An error names the file.
 */

import { readFile } from 'node:fs/promises';
import { errorText } from '../../../proto/base/error-text.ts';

/**
 * Returns the contents of a PEM file.
 * @throws Error with one line that names the file
 */
export async function readPem(file: string): Promise<Buffer> {
  try {
    const bytes = await readFile(file);
    if (!bytes.includes('-----BEGIN ')) throw new Error('there is nothing in PEM format in it');
    return bytes;
  } catch (error) {
    const reason = errorText(error);
    throw new Error(`TLS file ${file} can't be used: ${reason}`, { cause: error });
  }
}
