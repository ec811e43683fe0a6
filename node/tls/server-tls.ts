/**
 * TLS of one kind of listener while the node runs: the options for its servers, and the renewal of its
 * certificates.
 *
 * The owner calls `check` every few seconds. If a file has changed, all of them are read again and given to the
 * servers: new connections use the new certificate, existing ones continue. If the new files can't be used, the
 * old certificate stays, and a warning says why.
 */
import type { DetailedPeerCertificate, SecureContext, Server, TLSSocket, TlsOptions } from 'node:tls';
import type { Warnings } from '../alarms/warnings.ts';
import type { TlsSettings } from '../config/settings-tls.ts';
import { type CertificateFile, type LoadedTls, loadTls, stampOfFile, TlsFault } from './tls-files.ts';
import type { TrustStore } from './trust-store.ts';

/** A certificate file that a listener uses, for reports. */
export interface CertificateStatus {
  /** The setting that names the file: `ssl_options.certfile`. */
  readonly key: string;
  readonly file: string;
  /** Of the certificate that decides when the file expires. */
  readonly subject: string;
  readonly issuer: string;
  /** Milliseconds since 1970. */
  readonly expiresAtMs: number;
}

export interface ServerTlsOptions {
  /** Prefix of the settings: `ssl_options`. */
  readonly prefix: string;
  readonly settings: TlsSettings;
  /** Client certificates that are accepted in addition to those signed by `cacertfile`. */
  readonly trustStore: TrustStore | null;
  readonly warnings: Warnings;
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
}

export class ServerTls {
  private readonly options: ServerTlsOptions;
  private readonly servers = new Set<Server>();
  private loaded: LoadedTls;
  /** Of the files in use. */
  private stamp: string;
  /** Of files that could not be used. Only a second failure is reported: the first may occur during a replacement. */
  private failedStamp = '';

  private constructor(options: ServerTlsOptions, loaded: LoadedTls, stamp: string) {
    this.options = options;
    this.loaded = loaded;
    this.stamp = stamp;
  }

  /** @throws TlsFault if the files can't be used */
  static async load(options: ServerTlsOptions): Promise<ServerTls> {
    const stamp = await stampOf(options.settings);
    return new ServerTls(options, await loadTls(options.settings, options.prefix), stamp);
  }

  /** Name of the warning about files that can't be used. */
  get warningName(): string {
    return `tls-files ${this.options.prefix}`;
  }

  status(): readonly CertificateStatus[] {
    return this.loaded.files.map(statusOf);
  }

  /** For the log: settings without effect. */
  get notes(): readonly string[] {
    return this.loaded.notes;
  }

  /** Returns the options for `tls.createServer`. The server must check each client with `refusalOf`. */
  serverOptions(): TlsOptions {
    const { isPeerVerified, sniHosts } = this.options.settings;
    const options = { ...this.loaded.options, requestCert: isPeerVerified, rejectUnauthorized: false };
    if (sniHosts.size === 0) return options;
    return { ...options, SNICallback: (name, done) => done(null, this.contextOf(name)) };
  }

  /** Gives renewed certificates to the server. */
  keepCurrent(server: Server): void {
    this.servers.add(server);
  }

  /** Returns why the client is refused after its handshake, or null if it is accepted. */
  refusalOf(socket: TLSSocket): string | null {
    const { settings, prefix, trustStore, wallMs } = this.options;
    if (!settings.isPeerVerified) return null;
    // Must precede getPeerX509Certificate: after that call, Node.js 20 returns no chain.
    const certificate = socket.getPeerCertificate(true);
    if (certificate?.raw === undefined) return settings.isPeerCertRequired ? 'the client sent no certificate' : null;
    if (trustStore?.has(certificate.fingerprint256) === true) {
      const { valid_from: from, valid_to: to } = certificate;
      const isValid = Date.parse(from) <= wallMs() && wallMs() <= Date.parse(to);
      return isValid ? null : `the client's certificate is valid only from ${from} to ${to}`;
    }
    if (!socket.authorized) return `the client's certificate is invalid: ${socket.authorizationError}`;
    const count = intermediateCount(certificate);
    if (count <= settings.depth) return null;
    return `the client's certificate has ${count} intermediate certificates, ${prefix}.depth is ${settings.depth}`;
  }

  /** Reads changed files. */
  async check(): Promise<void> {
    const { settings, prefix, warnings } = this.options;
    const stamp = await stampOf(settings);
    if (stamp === this.stamp && this.failedStamp === '') return;
    try {
      this.loaded = await loadTls(settings, prefix);
    } catch (error) {
      if (!(error instanceof TlsFault)) throw error; // expected: the files are wrong, or are being replaced
      if (stamp === this.failedStamp) warnings.raise(this.warningName, `${error.message}; the old one is used`);
      this.failedStamp = stamp;
      return;
    }
    this.stamp = stamp;
    this.failedStamp = '';
    warnings.clear(this.warningName);
    for (const server of this.servers) server.setSecureContext(this.loaded.options);
  }

  /** Returns the context for the host name that a client asks for; undefined selects the default certificate. */
  private contextOf(hostName: string): SecureContext | undefined {
    if (!/^[\w-][\w.-]*$/.test(hostName)) return undefined; // checkHost throws for some invalid names
    const { sniHosts } = this.loaded;
    const labelled = sniHosts.find(({ label }) => label.toLowerCase() === hostName.toLowerCase());
    return (labelled ?? sniHosts.find(({ certificate }) => certificate.checkHost(hostName) !== undefined))?.context;
  }
}

/** Returns a text that changes when one of the files is replaced. */
async function stampOf(settings: TlsSettings): Promise<string> {
  const identities = [settings, ...settings.sniHosts.values()].flatMap(({ certFile, keyFile }) => [certFile, keyFile]);
  const files = [...identities, settings.caFile, settings.dhFile].filter((file) => file !== null);
  return (await Promise.all(files.map(stampOfFile))).join(' ');
}

/** Counts the certificates between the client's and its root, which has issued itself. */
function intermediateCount(ofClient: DetailedPeerCertificate): number {
  let count = -1;
  let certificate: DetailedPeerCertificate | undefined = ofClient;
  while (certificate?.issuerCertificate !== undefined && certificate.issuerCertificate !== certificate) {
    certificate = certificate.issuerCertificate;
    count++;
  }
  return Math.max(0, count);
}

/** A chain expires with its earliest certificate. Authorities expire with the latest: it may be the successor. */
function statusOf({ key, file, use, certificates }: CertificateFile): CertificateStatus {
  const byExpiry = [...certificates].sort((a, b) => Date.parse(a.validTo) - Date.parse(b.validTo));
  const { subject, issuer, validTo } = byExpiry.at(use === 'certfile' ? 0 : -1)!;
  return { key, file, subject: oneLine(subject), issuer: oneLine(issuer), expiresAtMs: Date.parse(validTo) };
}

/** Node.js writes one attribute per line, and returns undefined for an empty name. */
function oneLine(name = ''): string {
  return name.split('\n').reverse().join(',');
}
