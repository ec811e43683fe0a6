/**
 * Reads the certificate files of a kind of listener and turns them, with its settings, into Node's options for
 * a TLS server.
 *
 * Every mistake is found here, before a server uses the files: a key of another certificate, a wrong
 * passphrase, an unknown cipher. The error names the file and the reason.
 */

import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import {
  createSecureContext,
  DEFAULT_CIPHERS,
  type SecureContext,
  type SecureContextOptions,
  type SecureVersion,
} from 'node:tls';
import { errorText } from '../../proto/base/error-text.ts';
import type { Secret } from '../config/secret.ts';
import { TLS_VERSIONS, type TlsIdentity, type TlsSettings, type TlsVersion } from '../config/settings/tls.ts';
import { opensslCiphers } from './cipher-names.ts';

/** A certificate file, for warnings and reports. */
export interface CertificateFile {
  readonly file: string;
  /** The setting that names the file: `ssl_options.certfile`. */
  readonly key: string;
  readonly use: 'certfile' | 'cacertfile';
  /** The certificates in it. */
  readonly certificates: readonly X509Certificate[];
}

/** A certificate for clients that ask for one of its host names. */
export interface SniHost {
  readonly label: string;
  readonly certificate: X509Certificate;
  readonly context: SecureContext;
}

export interface LoadedTls {
  readonly options: SecureContextOptions;
  readonly sniHosts: readonly SniHost[];
  readonly files: readonly CertificateFile[];
  /** Settings without effect, for the log. */
  readonly notes: readonly string[];
}

/** A file or setting that can't be used. The text names it. */
export class TlsFault extends Error {
  constructor(text: string, cause: unknown = null) {
    super(text, { cause });
    this.name = 'TlsFault';
  }
}

const nodeVersions: Readonly<Record<TlsVersion, { readonly name: SecureVersion; readonly off: number }>> = {
  tlsv1: { name: 'TLSv1', off: constants.SSL_OP_NO_TLSv1 },
  'tlsv1.1': { name: 'TLSv1.1', off: constants.SSL_OP_NO_TLSv1_1 },
  'tlsv1.2': { name: 'TLSv1.2', off: constants.SSL_OP_NO_TLSv1_2 },
  'tlsv1.3': { name: 'TLSv1.3', off: constants.SSL_OP_NO_TLSv1_3 },
};

/**
 * @param prefix of the keys of these settings, for messages: `ssl_options`
 * @throws TlsFault
 */
export async function loadTls(settings: TlsSettings, prefix: string): Promise<LoadedTls> {
  const { caFile, dhFile } = settings;
  if (settings.isRevocationChecked) {
    throw new TlsFault(`${prefix}.crl_check: expected false, because revocation lists are not supported`);
  }
  const { names, unknown } = opensslCiphers(settings.ciphers);
  if (names.length === 0 && unknown.length > 0) {
    throw new TlsFault(`${prefix}.ciphers: none of the ciphers is known; warrenctl cipher_suites lists the valid ones`);
  }
  const authorities = caFile === null ? [] : certificatesIn(await readPem(caFile), caFile);
  const common: SecureContextOptions = {
    ...protocolOptions(settings, names),
    ...(dhFile === null ? {} : { dhparam: await readPem(dhFile) }),
    // Set even if the list is empty: without this option, Node.js would accept certificates of all public authorities.
    ca: authorities.map(String),
  };
  const main = await loadIdentity(settings, prefix, common);
  const files = [main.file];
  if (caFile !== null) {
    files.push({ file: caFile, key: `${prefix}.cacertfile`, use: 'cacertfile', certificates: authorities });
  }
  const sniHosts: SniHost[] = [];
  for (const [label, identity] of settings.sniHosts) {
    const { file, context } = await loadIdentity(identity, `${prefix}.sni_hosts.${label}`, common);
    checkSameKeyType(file, main.file);
    files.push(file);
    sniHosts.push({ label, context, certificate: file.certificates[0]! });
  }
  const notes = unknown.map((name) => `${prefix}.ciphers: ${name} is not known to this OpenSSL and has no effect`);
  return { options: main.options, sniHosts, files, notes };
}

async function loadIdentity(
  { certFile, keyFile, password }: TlsIdentity,
  prefix: string,
  common: SecureContextOptions,
): Promise<{ options: SecureContextOptions; context: SecureContext; file: CertificateFile }> {
  if (certFile === null) throw new TlsFault(`TLS needs ${prefix}.certfile and ${prefix}.keyfile`);
  const cert = await readPem(certFile);
  const certificates = certificatesIn(cert, certFile);
  if (keyFile === null && !cert.includes('PRIVATE KEY')) throw new TlsFault(`TLS needs ${prefix}.keyfile`);
  const key = keyFile === null ? cert : await readPem(keyFile);
  checkKey(certificates[0]!, certFile, key, keyFile ?? certFile, password, prefix);
  const options = { ...common, cert, key, ...(password === null ? {} : { passphrase: password.expose() }) };
  const file: CertificateFile = { file: certFile, key: `${prefix}.certfile`, use: 'certfile', certificates };
  try {
    return { options, context: createSecureContext(options), file };
  } catch (error) {
    throw new TlsFault(`the settings ${prefix}.* can't be used: ${errorText(error)}`, error); // OpenSSL refuses them
  }
}

/**
 * Checks that both certificates have the same key type. OpenSSL keeps one certificate per type, so with two types it
 * could send the default certificate despite SNI.
 */
function checkSameKeyType(ofHost: CertificateFile, main: CertificateFile): void {
  const [found, expected] = [ofHost, main].map(({ certificates }) => certificates[0]!.publicKey.asymmetricKeyType);
  if (found !== expected) {
    throw new TlsFault(`${ofHost.key} has a key of type ${found}, expected ${expected} as in ${main.key}`);
  }
}

/** Returns the options that do not come from files. */
function protocolOptions(settings: TlsSettings, cipherNames: readonly string[]): SecureContextOptions {
  const { versions } = settings;
  const oldest = versions[0]!;
  let secureOptions = 0;
  for (const version of TLS_VERSIONS) if (!versions.includes(version)) secureOptions |= nodeVersions[version].off;
  // A resumed session has no certificate chain, so its depth and expiry could not be checked.
  if (!settings.isSessionReused || settings.isPeerVerified) secureOptions |= constants.SSL_OP_NO_TICKET;
  if (!settings.isRenegotiationAllowed) secureOptions |= constants.SSL_OP_NO_RENEGOTIATION;
  const ciphers = cipherNames.length === 0 ? DEFAULT_CIPHERS : cipherNames.join(':');
  const isOld = oldest === 'tlsv1' || oldest === 'tlsv1.1';
  return {
    minVersion: nodeVersions[oldest].name,
    maxVersion: nodeVersions[versions.at(-1)!].name,
    secureOptions,
    honorCipherOrder: settings.isServerOrder,
    // OpenSSL 3 allows the signatures of the old TLS versions only at its lowest security level.
    ciphers: isOld ? `${ciphers}:@SECLEVEL=0` : ciphers,
    ...(cipherNames.some((name) => name.startsWith('DHE-')) ? { dhparam: 'auto' } : {}),
  };
}

async function readPem(file: string): Promise<Buffer> {
  try {
    const bytes = await readFile(file);
    if (!bytes.includes('-----BEGIN ')) throw new Error('it contains nothing in PEM format');
    return bytes;
  } catch (error) {
    throw new TlsFault(`TLS file ${file} can't be used: ${errorText(error)}`, error);
  }
}

/** Returns the certificates of a PEM file, at least one. @throws TlsFault */
export function certificatesIn(pem: Buffer, file: string): readonly X509Certificate[] {
  const texts = pem
    .toString('latin1')
    .match(/-----BEGIN (TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END [A-Z0-9 ]+-----/g);
  if (texts === null) throw new TlsFault(`TLS file ${file} can't be used: it contains no certificate`);
  try {
    return texts.map((text) => new X509Certificate(text));
  } catch (error) {
    throw new TlsFault(`TLS file ${file} can't be used: a certificate in it is damaged`, error);
  }
}

function checkKey(
  certificate: X509Certificate,
  certFile: string,
  key: Buffer,
  keyFile: string,
  password: Secret | null,
  prefix: string,
): void {
  let isOfCertificate: boolean;
  try {
    const privateKey = createPrivateKey(password === null ? key : { key, passphrase: password.expose() });
    isOfCertificate = certificate.checkPrivateKey(privateKey);
  } catch (error) {
    const isEncrypted = key.includes('ENCRYPTED');
    const hint = isEncrypted ? `it is encrypted, and ${prefix}.password is missing or wrong` : errorText(error);
    throw new TlsFault(`TLS file ${keyFile} can't be used: ${hint}`, error);
  }
  if (!isOfCertificate) throw new TlsFault(`the key in ${keyFile} does not belong to the certificate in ${certFile}`);
}

/** Returns a text that changes when the file is changed or replaced. */
export async function stampOfFile(file: string): Promise<string> {
  try {
    const { dev, ino, size, ctimeMs } = await stat(file);
    return `${dev}:${ino}:${size}:${ctimeMs}`;
  } catch {
    return 'none'; // the attempt to read the file reports the reason
  }
}
