/**
 * TLS between nodes. All nodes use one certificate authority. Each node has one certificate and key, for both
 * directions. Both ends must present a certificate. They also prove that they know the cookie.
 *
 * The certificate of a node must contain the host name that other nodes use. A renewed certificate applies to new
 * connections only.
 */
import { isIP } from 'node:net';
import { type ConnectionOptions, checkServerIdentity } from 'node:tls';
import { ChannelCredentials, ServerCredentials } from '@grpc/grpc-js';
import { readPem } from './pem.ts';

/** PEM files. */
export interface PeerTlsFiles {
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
}

/** PEM texts of a gRPC listener. */
export interface ListenerTls {
  /** If present, clients need a certificate of one of these authorities. */
  readonly ca?: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** PEM texts of a node, for both directions. */
export interface PeerTls extends ListenerTls {
  readonly ca: Buffer;
}

/**
 * Reads the three PEM files.
 * @throws Error with one line that names the file
 */
export async function readPeerTls(files: PeerTlsFiles): Promise<PeerTls> {
  const [ca, cert, key] = await Promise.all([files.caFile, files.certFile, files.keyFile].map(readPem));
  return { ca: ca!, cert: cert!, key: key! };
}

/** Credentials of a gRPC listener whose certificate can be replaced while it listens. */
export class ListenerCredentials extends ServerCredentials {
  /** @param tls null for a listener without TLS */
  constructor(tls: ListenerTls | null) {
    super(tls === null ? null : { requestCert: tls.ca !== undefined, rejectUnauthorized: true });
    if (tls !== null) this.renew(tls);
  }

  renew(tls: ListenerTls): void {
    this.updateSecureContextOptions(withCiphers(tls));
  }

  override _equals(other: ServerCredentials): boolean {
    return other === this;
  }
}

export function dialerCredentials(tls: PeerTls | null): ChannelCredentials {
  if (tls === null) return ChannelCredentials.createInsecure();
  return ChannelCredentials.createSsl(tls.ca, tls.key, tls.cert);
}

/** Returns the options for a socket to the node `host`. They have no ALPN, which distinguishes it from gRPC. */
export function socketOptions(tls: PeerTls, host: string): ConnectionOptions {
  return {
    ...withCiphers(tls),
    ...(isIP(host) === 0 ? { servername: host } : {}),
    rejectUnauthorized: true,
    checkServerIdentity: (_address, certificate) => checkServerIdentity(host, certificate),
  };
}

/** grpc-js reads the same variable for `dialerCredentials`. */
function withCiphers(tls: ListenerTls) {
  return { ...tls, ciphers: process.env['GRPC_SSL_CIPHER_SUITES'] };
}
