/**
 * The TLS files of one kind of listener, and what was last loaded from them.
 *
 * The owner calls `reload` every few seconds. If a file has changed, all of them are read again. If the new files
 * can't be used, the old content stays, and a warning says why.
 */
import type { Warnings } from '../../alarms/warnings.ts';
import { stampOfFile, TlsFault } from './tls-files.ts';

export class WatchedFiles<Content> {
  /** Name of the warning about files that can't be used. */
  readonly warningName: string;
  private readonly paths: readonly string[];
  private loaded: Content;
  /** The stamp of the files in use: a text that changes when one of them changes. */
  private stamp: string;
  /**
   * The stamp of unusable files. Only the second failure with the same stamp is reported, because the first may occur
   * while the files are being replaced.
   */
  private failedStamp = '';

  private constructor(prefix: string, paths: readonly string[], loaded: Content, stamp: string) {
    this.warningName = `tls-files ${prefix}`;
    this.paths = paths;
    this.loaded = loaded;
    this.stamp = stamp;
  }

  /**
   * @param prefix of the settings: `ssl_options`
   * @param files null for each file that is not configured
   */
  static async load<Content>(
    prefix: string,
    files: readonly (string | null)[],
    read: () => Promise<Content>,
  ): Promise<WatchedFiles<Content>> {
    const paths = files.filter((file) => file !== null);
    const stamp = await stampOf(paths); // before reading, so that a change in between is noticed
    return new WatchedFiles(prefix, paths, await read(), stamp);
  }

  get content(): Content {
    return this.loaded;
  }

  /** Returns whether the content was replaced. @param read throws TlsFault if the files can't be used */
  async reload(read: () => Promise<Content>, warnings: Warnings): Promise<boolean> {
    const stamp = await stampOf(this.paths);
    if (stamp === this.stamp && this.failedStamp === '') return false;
    try {
      this.loaded = await read();
    } catch (error) {
      if (!(error instanceof TlsFault)) throw error; // expected: the files are wrong, or are being replaced
      if (stamp === this.failedStamp) warnings.raise(this.warningName, `${error.message}; the old one is used`);
      this.failedStamp = stamp;
      return false;
    }
    this.stamp = stamp;
    this.failedStamp = '';
    warnings.clear(this.warningName);
    return true;
  }
}

/** Returns a text that changes when one of the files is replaced. */
async function stampOf(paths: readonly string[]): Promise<string> {
  return (await Promise.all(paths.map(stampOfFile))).join(' ');
}
