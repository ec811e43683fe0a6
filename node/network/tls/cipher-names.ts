/**
 * Names of TLS cipher suites. OpenSSL and IANA write them differently; a configuration may use both:
 * `ECDHE-RSA-AES256-GCM-SHA384` is `TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384`.
 */
import { createSecureContext, getCiphers, type SecureContextOptions } from 'node:tls';

/** Returns the suites that a server with a certificate can use, with the names of OpenSSL. */
export function cipherNames(): readonly string[] {
  return getCiphers()
    .filter((name) => !/psk|srp/.test(name))
    .map((name) => name.toUpperCase());
}

/** Returns OpenSSL's names for the given suites, and a list of the suites that OpenSSL does not know. */
export function opensslCiphers(given: readonly string[]): {
  readonly names: readonly string[];
  readonly unknown: readonly string[];
} {
  const names: string[] = [];
  const unknown: string[] = [];
  for (const name of given) {
    // Suites of TLS 1.3 have one name, without WITH.
    const translated = /_WITH_/i.test(name) ? opensslName(name) : name;
    if (isAccepted({ ciphers: translated })) names.push(translated);
    else unknown.push(name);
  }
  return { names, unknown };
}

/** Returns whether OpenSSL knows the names in these options. */
export function isAccepted(options: SecureContextOptions): boolean {
  try {
    createSecureContext(options);
    return true;
  } catch {
    return false; // expected: an unknown name
  }
}

/**
 * Converts an IANA name to OpenSSL's. OpenSSL omits the key exchange RSA and CBC: TLS_RSA_WITH_AES_128_CBC_SHA becomes
 * AES128-SHA.
 */
function opensslName(iana: string): string {
  return iana
    .toUpperCase()
    .replace(/^TLS_/, '')
    .replace(/^RSA_WITH_/, '')
    .replace('_WITH_', '_')
    .replace(/(AES|CAMELLIA|ARIA)_(128|256)/, '$1$2')
    .replace('_CBC', '')
    .replace('CHACHA20_POLY1305_SHA256', 'CHACHA20_POLY1305')
    .replaceAll('_', '-');
}
