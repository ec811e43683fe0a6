/**
 * All certificates of a node. Listeners for clients load theirs with `open`; the gRPC services register theirs with
 * `watch`. The files are checked for changes and for their expiry while the node runs.
 *
 * Loads the code for TLS when the first listener needs it.
 */
import type { Warnings } from '../../alarms/warnings.ts';
import { StartError } from '../../base/start-error.ts';
import type { TimerHandle, Timers } from '../../base/timers.ts';
import type { TlsSettings } from '../../config/settings/tls.ts';
import type { Log } from '../../plugin-api/log.ts';
import type { CertificateStatus, ServerTls } from './server-tls.ts';
import type { TrustStore } from './trust-store.ts';

/** Time between two checks of the files. */
export const CHECK_MS = 5000;
/** A warning is raised this long before a certificate expires. */
export const EXPIRY_WARNING_MS = 14 * 24 * 3600 * 1000;

/** The certificates of one kind of listener. */
export interface WatchedTls {
  status(): readonly CertificateStatus[];
  /** Reads changed files. */
  check(warnings: Warnings): Promise<void>;
}

export interface NodeTlsOptions {
  readonly warnings: Warnings;
  readonly log: Log;
  readonly timers: Timers;
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
}

export class NodeTls {
  /** Null until a listener needs it. */
  trustStore: TrustStore | null = null;
  private readonly options: NodeTlsOptions;
  private readonly opened = new Set<WatchedTls>();
  private timer: TimerHandle | null = null;
  private trustStoreTimer: TimerHandle | null = null;
  private isStopped = false;

  constructor(options: NodeTlsOptions) {
    this.options = options;
  }

  /**
   * Reads the files of a kind of listener, and watches them from now on.
   * @param prefix of its settings, for messages: `ssl_options`, `management.ssl`
   * @throws StartError if they can't be used
   */
  async open(prefix: string, settings: TlsSettings, trustStore: TrustStore | null = null): Promise<ServerTls> {
    const { wallMs } = this.options;
    const [{ ServerTls }, { TlsFault }] = await Promise.all([import('./server-tls.ts'), import('./tls-files.ts')]);
    try {
      const tls = await ServerTls.load({ prefix, settings, trustStore, wallMs });
      for (const note of tls.notes) this.options.log.warn(note);
      this.watch(tls);
      return tls;
    } catch (error) {
      if (error instanceof TlsFault) throw new StartError(error.message, error);
      throw error;
    }
  }

  /** Checks the files for changes and for their expiry from now on. */
  watch(tls: WatchedTls): void {
    this.opened.add(tls);
    this.warnOfExpiry();
    this.plan();
  }

  /** Stops watching the files of a closed listener, and clears its warnings. */
  close(tls: ServerTls): void {
    this.opened.delete(tls);
    for (const name of tls.warningNames) this.options.warnings.clear(name);
    for (const { key } of tls.status()) this.options.warnings.clear(expiryWarningName(key));
  }

  /** Reads the directory, and again every `refreshMs` unless that is 0. */
  async openTrustStore(directory: string, refreshMs: number): Promise<TrustStore> {
    const { TrustStore } = await import('./trust-store.ts');
    const store = new TrustStore(directory, this.options.warnings);
    const refresh = async (): Promise<void> => {
      await store.refresh();
      if (refreshMs === 0 || this.isStopped) return;
      this.trustStoreTimer = this.options.timers.after(refreshMs, () => void refresh());
    };
    await refresh();
    this.trustStore = store;
    return store;
  }

  /** Reads changed files. Called regularly. */
  async check(): Promise<void> {
    for (const tls of this.opened) await tls.check(this.options.warnings);
    this.warnOfExpiry();
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
    this.trustStoreTimer?.cancel();
  }

  private plan(): void {
    this.timer?.cancel();
    if (this.isStopped) return;
    this.timer = this.options.timers.after(CHECK_MS, () => void this.check().then(() => this.plan()));
  }

  private warnOfExpiry(): void {
    const nowMs = this.options.wallMs();
    for (const { key, file, expiresAtMs: endMs } of [...this.opened].flatMap((tls) => tls.status())) {
      const name = expiryWarningName(key);
      if (endMs - nowMs > EXPIRY_WARNING_MS) {
        this.options.warnings.clear(name);
        continue;
      }
      const day = new Date(endMs).toISOString().slice(0, 10);
      const what = `the certificate in ${file} (${key}) ${endMs > nowMs ? 'expires' : 'expired'} on ${day}`;
      this.options.warnings.raise(name, `${what}; replace the file: the node reads it without a restart`);
    }
  }
}

function expiryWarningName(key: string): string {
  return `tls-expiry ${key}`;
}
