/**
 * A directory of client certificates that are accepted without an authority (`trust_store.directory`).
 *
 * A certificate is identified by its SHA-256 fingerprint, because anyone can create a certificate with the same issuer
 * and serial number. The certificates are not authorities: their owners cannot sign other certificates.
 */

import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { errorText } from '../../proto/base/error-text.ts';
import type { Warnings } from '../alarms/warnings.ts';
import { certificatesIn, stampOfFile, TlsFault } from './tls-files.ts';

const FILE_BYTES_MAX = 1024 * 1024;
const WARNING = 'tls-trust-store';

interface TrustedFile {
  readonly stamp: string;
  readonly fingerprints: readonly string[];
}

export class TrustStore {
  private readonly directory: string;
  private readonly warnings: Warnings;
  private files: ReadonlyMap<string, TrustedFile> = new Map();
  private fingerprints: ReadonlySet<string> = new Set();

  constructor(directory: string, warnings: Warnings) {
    this.directory = directory;
    this.warnings = warnings;
  }

  has(fingerprint256: string): boolean {
    return this.fingerprints.has(fingerprint256);
  }

  /** Reads new and changed files. A file that can't be read is not trusted, and causes a warning. */
  async refresh(): Promise<void> {
    const files = new Map<string, TrustedFile>();
    const faults: string[] = [];
    const noteFault = (error: unknown): null => {
      faults.push(errorText(error));
      return null;
    };
    for (const name of (await readdir(this.directory).catch(noteFault)) ?? []) {
      if (name.startsWith('.')) continue;
      const file = await this.read(name).catch(noteFault);
      if (file !== null) files.set(name, file);
    }
    this.files = files;
    this.fingerprints = new Set([...files.values()].flatMap(({ fingerprints }) => fingerprints));
    const others = faults.length > 1 ? ` (and ${faults.length - 1} more)` : '';
    if (faults.length === 0) this.warnings.clear(WARNING);
    else this.warnings.raise(WARNING, `trust_store.directory: ${faults[0]}${others}`);
  }

  /** Reads one file. Returns null for a subdirectory. */
  private async read(name: string): Promise<TrustedFile | null> {
    const path = join(this.directory, name);
    const stamp = await stampOfFile(path);
    const known = this.files.get(name);
    if (known?.stamp === stamp) return known;
    const status = await stat(path);
    if (!status.isFile()) return null;
    if (status.size > FILE_BYTES_MAX) {
      throw new TlsFault(`${path} has ${status.size} bytes, expected at most ${FILE_BYTES_MAX}`);
    }
    const certificates = certificatesIn(await readFile(path), path);
    return { stamp, fingerprints: certificates.map(({ fingerprint256 }) => fingerprint256) };
  }
}
