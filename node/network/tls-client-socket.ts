/** One client's byte stream inside TLS. Protocols use it like any other `ClientSocket`. */
import type { TLSSocket } from 'node:tls';
import { type CertificateNames, certificateNames } from '../../proto/x509/certificate-names.ts';
import { MalformedDer } from '../../proto/x509/der.ts';
import type { TlsStatus } from '../broker/front-end.ts';
import { type ConnectionEnds, TcpClientSocket } from './client-socket.ts';

interface PeerCertificate {
  readonly names: CertificateNames;
  readonly validity: string;
}

export class TlsClientSocket extends TcpClientSocket {
  override readonly isTls = true;
  private readonly session: TlsSession;

  /** @param secured after the handshake. Other parameters: see `TcpClientSocket` */
  constructor(secured: TLSSocket, ends: ConnectionEnds, onGone: () => void) {
    super(secured, ends, onGone);
    this.session = new TlsSession(secured);
  }

  override peerNames(): CertificateNames | null {
    return this.session.peerNames();
  }

  override tlsStatus(): TlsStatus | null {
    return this.session.status();
  }
}

/** The results of a TLS handshake. */
export class TlsSession {
  private readonly tlsSocket: TLSSocket;
  /** The certificate of the first handshake. A certificate that is sent in a renegotiation has not been verified. */
  private readonly peer: PeerCertificate | null;

  constructor(secured: TLSSocket) {
    this.tlsSocket = secured;
    this.peer = peerCertificateOf(secured);
  }

  peerNames(): CertificateNames | null {
    return this.peer?.names ?? null;
  }

  status(): TlsStatus | null {
    const { tlsSocket, peer } = this;
    const protocol = tlsSocket.getProtocol();
    if (tlsSocket.destroyed || protocol === null) return null;
    return {
      protocol: protocol.toLowerCase(),
      ...cipherParts(tlsSocket.getCipher().standardName),
      peerCertificate:
        peer === null ? null : { subject: peer.names.subject, issuer: peer.names.issuer, validity: peer.validity },
    };
  }
}

function peerCertificateOf(socket: TLSSocket): PeerCertificate | null {
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return null;
  try {
    const validity = `${timeText(certificate.validFrom)} - ${timeText(certificate.validTo)}`;
    return { names: certificateNames(certificate.raw), validity };
  } catch (error) {
    // OpenSSL accepts encodings that our parser refuses; such a certificate names no user
    if (error instanceof MalformedDer) return null;
    throw error;
  }
}

/** Splits a name such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, or TLS_AES_256_GCM_SHA384 of TLS 1.3. */
export function cipherParts(standardName: string): Pick<TlsStatus, 'keyExchange' | 'cipher' | 'hash'> {
  const name = standardName.toLowerCase().replace(/^tls_/, '');
  const [exchange, rest] = name.includes('_with_') ? name.split('_with_') : ['any', name];
  const [, cipher, hash] = /^(.*?)(?:_(sha\d*|md5))?$/.exec(rest!)!;
  const isAuthenticating = /gcm|ccm|poly1305/.test(cipher!);
  return { keyExchange: exchange!, cipher: cipher!, hash: isAuthenticating ? 'aead' : (hash ?? 'null') };
}

function timeText(time: string): string {
  return new Date(time).toISOString().replace('.000Z', 'Z');
}
