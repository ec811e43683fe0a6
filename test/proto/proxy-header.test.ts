/** The parser of the PROXY protocol. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseProxyHeader } from '../../proto/proxy/proxy-header.ts';
import { validHeaders, version1, version2 } from '../support/proxy-headers.ts';

test('a header is found as soon as it is complete, wherever the stream is cut', () => {
  const largest = [version2(`20 00 0ff0 ${'00'.repeat(4080)}`), 'proxy'] as const;
  for (const [header, client] of [...validHeaders, largest]) {
    const stream = Buffer.concat([Buffer.from('x'), header, Buffer.from('AMQP\r\n')]).subarray(1);
    for (let cut = 0; cut <= stream.length; cut++) {
      const expected = cut < header.length ? null : { headerBytes: header.length, client };
      assert.deepEqual(parseProxyHeader(stream.subarray(0, cut)), expected);
    }
  }
});

test('a malformed header is refused with the expected value', () => {
  for (const [header, message] of [
    [Buffer.from('A'), /expected a header/],
    [version1('UNKNOWN'.padEnd(100)), /within 107 bytes/],
    [version1('UDP4 192.0.2.1 192.0.2.2 1 2'), /TCP4 or TCP6/],
    [version1('TCP4 192.0.2.1 192.0.2.2 1'), /two ports/],
    [version1('TCP4 192.0.2.256 192.0.2.2 1 2'), /addresses of TCP4/],
    [version1('TCP4 0177.0.0.1 192.0.2.2 1 2'), /addresses of TCP4/],
    [version1('TCP6 192.0.2.1 ::1 1 2'), /addresses of TCP6/],
    [version1('TCP6 1::2::3 ::1 1 2'), /addresses of TCP6/],
    [version1('TCP4 192.0.2.1 192.0.2.2 1 65536'), /0 to 65535/],
    [version2('31 11 0000'), /command 0x31/],
    [version2('21 41 0000'), /family 0x41/],
    [version2('21 11 0004 c0000201'), /4 bytes of addresses, expected 12/],
    [version2('21 11 0ff1'), /4097 bytes, expected at most 4096/],
  ] as const) {
    assert.throws(() => parseProxyHeader(header), { name: 'MalformedProxyHeader', message });
  }
});
