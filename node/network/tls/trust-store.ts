/**
 * A directory of client certificates that are accepted without an authority (`trust_store.directory`).
 *
 * A certificate is identified by its SHA-256 fingerprint, because anyone can create a certificate with the same issuer
 * and serial number. The certificates are not authorities: their owners cannot sign other certificates.
 */

import type { Warnings } from '../../alarms/warnings.ts';
import { certificatesIn } from './tls-files.ts';
import { WatchedDirectory } from './watched-directory.ts';

const FILE_BYTES_MAX = 1024 * 1024;
const WARNING = 'tls-trust-store';

export class TrustStore {
  private readonly directory: WatchedDirectory<string>;
  private readonly warnings: Warnings;
  private fingerprints: ReadonlySet<string> = new Set();

  constructor(path: string, warnings: Warnings) {
    this.directory = new WatchedDirectory({
      path,
      fileBytesMax: FILE_BYTES_MAX,
      keepsOldItems: false,
      parse: (bytes, file) => certificatesIn(bytes, file).map(({ fingerprint256 }) => fingerprint256),
    });
    this.warnings = warnings;
  }

  has(fingerprint256: string): boolean {
    return this.fingerprints.has(fingerprint256);
  }

  /** Reads new and changed files. A file that can't be read is not trusted, and causes a warning. */
  async refresh(): Promise<void> {
    const fault = await this.directory.refresh();
    this.fingerprints = new Set(this.directory.items());
    if (fault === null) this.warnings.clear(WARNING);
    else this.warnings.raise(WARNING, `trust_store.directory: ${fault}`);
  }
}
