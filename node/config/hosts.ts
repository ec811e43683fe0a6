/** Parses host names, IP addresses and subnets. */
import { isIP } from 'node:net';
import type { ValueType } from './values.ts';

export interface Subnet {
  readonly address: string;
  readonly prefixBits: number;
}

/** Parses `10.0.0.7`, `10.0.0.0/24` or `fd00::/8`. */
export function parseSubnet(text: string): Subnet | null {
  const [, address = '', bits] = /^([0-9a-f.:]+)(?:\/(\d+))?$/i.exec(text) ?? [];
  const version = isIP(address);
  const bitsMax = version === 4 ? 32 : 128;
  const prefixBits = bits === undefined ? bitsMax : Number(bits);
  return version === 0 || prefixBits > bitsMax ? null : { address, prefixBits };
}

/** Returns a name in lower case, or an IP address without brackets. Returns null for other texts, such as paths. */
export function parseHost(text: string): string | null {
  const host = text.toLowerCase().replace(/^\[(.*)\]$/, '$1');
  if (isIP(host) !== 0) return host.includes('%') ? null : host;
  // Resolvers take `127.1`, `0177.0.0.1` and `0x7f000001` for addresses.
  const isName = host.length <= 254 && /^[\w-]+(\.[\w-]+)*\.?$/.test(host) && !/(^|\.)(\d+|0x[\da-f]*)\.?$/.test(host);
  return isName ? host : null;
}

export type AllowedHost = string | Subnet;

export const hostList: ValueType<readonly AllowedHost[]> = {
  expected: 'host names, IP addresses or networks (10.0.0.0/24), separated by commas',
  parse: (text) => {
    const words = text === 'none' ? [] : text.split(',').flatMap((word) => word.trim() || []);
    const hosts = words.flatMap((word) => parseSubnet(parseHost(word) ?? word) ?? parseHost(word) ?? []);
    return hosts.length === words.length ? hosts : null;
  },
};
