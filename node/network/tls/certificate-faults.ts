/** Explains why OpenSSL refuses a certificate, and what the operator can do about it. */
import type { X509Certificate } from 'node:crypto';

/** Encoded object identifiers of weak signature algorithms. */
const weakSignatures: readonly (readonly [hash: string, hex: string])[] = [
  ['MD5', '06092a864886f70d010104'],
  ['SHA-1', '06092a864886f70d010105'],
  ['SHA-1', '06072a8648ce3d0401'],
];

/**
 * Returns the rest of a sentence about the certificate of a client.
 * @param code OpenSSL's name of the error
 * @param chain the client's certificate, followed by its issuers
 */
export function clientFault(code: string, chain: readonly X509Certificate[], prefix: string): string {
  return `is invalid: ${code}: ${explanationOf(code, chain, prefix)}`;
}

function explanationOf(code: string, chain: readonly X509Certificate[], prefix: string): string {
  const { issuer, validFrom, validTo } = chain[0]!;
  if (code === 'INVALID_PURPOSE') {
    const remedy = 'issue one with the extended key usage clientAuth and the key usage digitalSignature';
    return `it or its authority is not meant for clients, for example only for serverAuth; ${remedy}`;
  }
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
    const period = `it is valid from ${validFrom} to ${validTo}`;
    return `${period}, and its authorities must be valid too; check the clock, or renew the certificate`;
  }
  const weakness = weaknessOf(chain);
  if (!/ISSUER|SELF_SIGNED|LEAF_SIGNATURE/.test(code))
    return weakness ?? '`openssl verify -purpose sslclient` says why';
  const remedy = `add the root authority to ${prefix}.cacertfile, and let the client send its intermediate certificates`;
  return `its issuer ${oneLine(issuer)} is not trusted; ${remedy}${weakness === null ? '' : `; also, ${weakness}`}`;
}

/** Returns a sentence about the first weak signature or key in the chain, or null. */
export function weaknessOf(chain: readonly X509Certificate[]): string | null {
  for (const { subject, issuer, raw } of chain) {
    const [hash] = weakSignatures.find(([, hex]) => raw.includes(hex, 0, 'hex')) ?? [];
    if (hash !== undefined && subject !== issuer) {
      return `${oneLine(subject)} is signed with ${hash}, which is too weak; issue it again with SHA-256`;
    }
  }
  for (const certificate of chain) {
    const bits = keyBitsOf(certificate);
    if (bits < 2048) {
      const remedy = 'issue it again with an RSA key of at least 2048 bits, or an EC key';
      return `${oneLine(certificate.subject)} has a key of ${bits} bits, which is too weak; ${remedy}`;
    }
  }
  return null;
}

function keyBitsOf(certificate: X509Certificate): number {
  try {
    return certificate.publicKey.asymmetricKeyDetails?.modulusLength ?? Infinity;
  } catch {
    return Infinity; // expected: a client may send a key of an unknown type
  }
}

/** Joins a name into one line. Node.js writes one attribute per line, and returns undefined for an empty name. */
export function oneLine(name = ''): string {
  return name.split('\n').reverse().join(',');
}
