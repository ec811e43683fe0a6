/** Valid headers of the PROXY protocol, with their meaning. */
import type { ProxyHeader } from '../../proto/proxy/proxy-header.ts';

/** @param hex the bytes after the signature */
export function version2(hex: string): Buffer {
  return Buffer.from(`0d0a0d0a000d0a515549540a${hex.replaceAll(' ', '')}`, 'hex');
}

export function version1(fields: string): Buffer {
  return Buffer.from(`PROXY ${fields}\r\n`);
}

const ipv4 = { peerHost: '192.0.2.1', peerPort: 50_000, host: '192.0.2.2', port: 5672 };
const ipv6 = { ...ipv4, peerHost: '2001:db8::1', host: '::2' };

export const validHeaders: readonly (readonly [Buffer, ProxyHeader['client']])[] = [
  [version1('TCP4 192.0.2.1 192.0.2.2 50000 5672'), ipv4],
  [version1('TCP6 2001:0DB8:0:0:0:0:0:1 ::2 50000 5672'), ipv6],
  [version1('TCP6 ::ffff:192.0.2.1 ::ffff:c000:202 50000 5672'), ipv4],
  [
    version1('TCP6 1:0:0:2:0:0:0:0 1:0:1:1:1:1:1:1 50000 5672'),
    { ...ipv4, peerHost: '1:0:0:2::', host: '1:0:1:1:1:1:1:1' },
  ],
  [version1('UNKNOWN'), 'unknown'],
  [version1('UNKNOWN'.padEnd(99)), 'unknown'], // the longest line
  [version2('21 11 000c c0000201 c0000202 c350 1628'), ipv4],
  [version2('21 11 0011 c0000201 c0000202 c350 1628 01 0002 6832'), ipv4], // with an extension
  [version2(`21 21 0024 20010db8${'00'.repeat(11)}01 ${'00'.repeat(15)}02 c350 1628`), ipv6],
  [version2('20 00 0000'), 'proxy'],
  [version2('21 00 0000'), 'unknown'],
];
