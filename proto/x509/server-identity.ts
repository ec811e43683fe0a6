/**
 * Checks that a certificate names the server that a TLS client has dialled. Several releases of Node.js 26 match
 * no IPv6 address (nodejs/node#64144), so OpenSSL compares those.
 */
import { X509Certificate } from 'node:crypto';

type Check<Certificate> = (host: string, certificate: Certificate) => Error | undefined;

/** Returns a value for the TLS option `checkServerIdentity`. @param check the function of that name in `node:tls` */
export function withIpv6<Certificate extends { readonly raw: Buffer }>(check: Check<Certificate>): Check<Certificate> {
  return (host, certificate) => {
    const address = host.replace(/%.*/, '');
    const isIpv6 = /^[\da-f:.]+$/i.test(address) && URL.canParse(`http://[${address}]`);
    const isNamed = isIpv6 && new X509Certificate(certificate.raw).checkIP(address) !== undefined;
    return isNamed ? undefined : check(host, certificate);
  };
}
