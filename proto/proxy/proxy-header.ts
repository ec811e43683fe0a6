/**
 * Parses the header that a proxy sends at the start of a connection to transmit the address of its client.
 *
 *   version 1   "PROXY TCP4 192.0.2.1 192.0.2.2 50000 5672\r\n"
 *   version 2   signature (12) | version, command (1) | family, transport (1) | length (2) | addresses | extensions
 *
 * Extensions are skipped. Source: HAProxy, "The PROXY protocol, versions 1 & 2", sections 2.1 and 2.2.
 */
import { ipAddressText, parseIpv4, parseIpv6 } from './ip-address.ts';

export interface ProxiedAddresses {
  readonly peerHost: string;
  readonly peerPort: number;
  /** The address to which the client connected. */
  readonly host: string;
  readonly port: number;
}

export interface ProxyHeader {
  readonly headerBytes: number;
  /** `proxy`: the proxy's own connection, such as a health check. `unknown`: the client has no TCP address. */
  readonly client: ProxiedAddresses | 'proxy' | 'unknown';
}

export class MalformedProxyHeader extends Error {
  constructor(text: string) {
    super(text);
    this.name = 'MalformedProxyHeader';
  }
}

/** Largest header of version 2. The format allows 64 KiB, but proxies send a few hundred bytes. */
export const PROXY_HEADER_BYTES_MAX = 4096;

const V1_SIGNATURE = Buffer.from('PROXY ');
const V1_BYTES_MAX = 107;
const V2_SIGNATURE = Buffer.from('\r\n\r\n\0\r\nQUIT\n');
const V2_FIXED_BYTES = 16;
const V2_LOCAL = 0x20;
const V2_PROXY = 0x21;
const V2_TCP4 = 0x11;
const V2_TCP6 = 0x21;
/** Unspecified, UDP and Unix sockets. */
const V2_OTHER_FAMILIES = [0x00, 0x12, 0x22, 0x31, 0x32];

/**
 * @param bytes everything that was received so far
 * @returns null if more bytes are needed
 * @throws MalformedProxyHeader
 */
export function parseProxyHeader(bytes: Buffer): ProxyHeader | null {
  if (mayStartWith(bytes, V1_SIGNATURE)) return parseVersion1(bytes);
  if (mayStartWith(bytes, V2_SIGNATURE)) return parseVersion2(bytes);
  throw new MalformedProxyHeader('expected a header of the PROXY protocol, version 1 or 2');
}

function mayStartWith(bytes: Buffer, signature: Buffer): boolean {
  const length = Math.min(bytes.length, signature.length);
  return signature.compare(bytes, 0, length, 0, length) === 0;
}

function parseVersion1(bytes: Buffer): ProxyHeader | null {
  const end = bytes.subarray(0, V1_BYTES_MAX).indexOf('\r\n');
  if (end === -1) {
    if (bytes.length < V1_BYTES_MAX) return null;
    throw new MalformedProxyHeader(`expected the end of the PROXY line within ${V1_BYTES_MAX} bytes`);
  }
  const headerBytes = end + 2;
  const [family, ...fields] = bytes.toString('latin1', V1_SIGNATURE.length, end).split(' ');
  if (family === 'UNKNOWN') return { headerBytes, client: 'unknown' };
  if ((family !== 'TCP4' && family !== 'TCP6') || fields.length !== 4) {
    throw new MalformedProxyHeader('expected TCP4 or TCP6, two addresses and two ports in the PROXY line');
  }
  const [peerHost, host] = [hostOf(fields[0]!, family), hostOf(fields[1]!, family)];
  return { headerBytes, client: { peerHost, peerPort: portOf(fields[2]!), host, port: portOf(fields[3]!) } };
}

function hostOf(text: string, family: 'TCP4' | 'TCP6'): string {
  const address = family === 'TCP4' ? parseIpv4(text) : parseIpv6(text);
  if (address === null) throw new MalformedProxyHeader(`expected addresses of ${family} in the PROXY line`);
  return ipAddressText(address);
}

function portOf(text: string): number {
  if (/^(0|[1-9]\d{0,4})$/.test(text) && Number(text) <= 65535) return Number(text);
  throw new MalformedProxyHeader('expected ports from 0 to 65535 in the PROXY line');
}

function parseVersion2(bytes: Buffer): ProxyHeader | null {
  if (bytes.length < V2_FIXED_BYTES) return null;
  const command = bytes.readUInt8(12);
  const family = bytes.readUInt8(13);
  const headerBytes = V2_FIXED_BYTES + bytes.readUInt16BE(14);
  if (command !== V2_LOCAL && command !== V2_PROXY) {
    throw new MalformedProxyHeader(`PROXY header with command 0x${command.toString(16)}, expected 0x20 or 0x21`);
  }
  if (headerBytes > PROXY_HEADER_BYTES_MAX) {
    throw new MalformedProxyHeader(`PROXY header of ${headerBytes} bytes, expected at most ${PROXY_HEADER_BYTES_MAX}`);
  }
  if (bytes.length < headerBytes) return null;
  if (command === V2_LOCAL) return { headerBytes, client: 'proxy' };
  if (V2_OTHER_FAMILIES.includes(family)) return { headerBytes, client: 'unknown' };
  if (family !== V2_TCP4 && family !== V2_TCP6) {
    throw new MalformedProxyHeader(`PROXY header with family 0x${family.toString(16)}, expected 0x11 or 0x21`);
  }
  return { headerBytes, client: addressesOf(bytes.subarray(V2_FIXED_BYTES, headerBytes), family === V2_TCP4 ? 4 : 16) };
}

function addressesOf(block: Buffer, addressBytes: number): ProxiedAddresses {
  const portsAt = 2 * addressBytes;
  if (block.length < portsAt + 4) {
    throw new MalformedProxyHeader(`PROXY header with ${block.length} bytes of addresses, expected ${portsAt + 4}`);
  }
  return {
    peerHost: ipAddressText(block.subarray(0, addressBytes)),
    peerPort: block.readUInt16BE(portsAt),
    host: ipAddressText(block.subarray(addressBytes, portsAt)),
    port: block.readUInt16BE(portsAt + 2),
  };
}
