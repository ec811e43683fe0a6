/** Fuzzes the header of the PROXY protocol, which is read before any login. */
import assert from 'node:assert/strict';
import { isIP } from 'node:net';
import { MalformedProxyHeader, parseProxyHeader } from '../../../proto/proxy/proxy-header.ts';
import { validHeaders } from '../../support/proxy-headers.ts';
import { REFUSED, refusedOr, type Target, words } from '../core/target.ts';

export const proxyHeaders: Target = {
  name: 'proxy-headers',
  claim: 'an accepted header has valid addresses and does not depend on the bytes after it',
  casesInTests: 10_000,
  corpus: validHeaders.map(([header]) => header),
  dictionary: words('\r\n', '::', ':0', '.', ' ', 'TCP6', 'ffff', '255'),
  bytesMax: 200,
  generate: null,
  growth: { factor: 1, constant: 0 },
  check: (input) => {
    const header = refusedOr(
      () => parseProxyHeader(input),
      (error) => error instanceof MalformedProxyHeader,
    );
    if (header === null) return REFUSED;
    const { client, headerBytes } = header;
    assert.deepEqual(parseProxyHeader(input.subarray(0, headerBytes)), header);
    assert.equal(parseProxyHeader(input.subarray(0, headerBytes - 1)), null);
    if (typeof client === 'object') assert.ok(isIP(client.peerHost) !== 0 && isIP(client.host) !== 0);
    return headerBytes;
  },
};
