/** Decides which hosts and addresses the tasks of plugins may contact. It resolves no name and opens no connection. */
import { BlockList, isIP } from 'node:net';
import { type AllowedHost, parseHost, type Subnet } from '../config/hosts.ts';

/** Clouds serve the credentials of a machine at link-local addresses. An unspecified address reaches this machine. */
const FORBIDDEN: readonly Subnet[] = [
  { address: '169.254.0.0', prefixBits: 16 },
  { address: 'fe80::', prefixBits: 10 },
  { address: '64:ff9b::169.254.0.0', prefixBits: 112 }, // through NAT64
  { address: 'fd00:ec2::254', prefixBits: 128 }, // the metadata service of EC2
  { address: '0.0.0.0', prefixBits: 8 },
  { address: '::', prefixBits: 128 },
];

export class OutboundRules {
  private readonly allowed: readonly AllowedHost[];
  private readonly subnets: readonly Subnet[];

  constructor(allowed: readonly AllowedHost[]) {
    this.allowed = allowed;
    this.subnets = allowed.filter((entry) => typeof entry !== 'string');
  }

  /** Returns the refusal that is certain before the host is resolved, or null. */
  hostProblem(text: string, isFromClient: boolean): string | null {
    const host = typeof text === 'string' ? parseHost(text) : null;
    // The text is not repeated, because it may be a URL with a password.
    if (host === null)
      return `invalid host: expected a host name or an IP address${isFromClient ? ' in warren.outbound.allow' : ''}`;
    if (isIP(host) !== 0) return this.addressProblem(host, host, isFromClient);
    const hasNetwork = this.subnets.some(({ address, prefixBits }) => prefixBits < (isIP(address) === 4 ? 32 : 128));
    return !isFromClient || hasNetwork || this.allowed.includes(host) ? null : notAllowed(host);
  }

  /** Returns the refusal of one address of a host, or null. @param host a result of `parseHost` */
  addressProblem(host: string, address: string, isFromClient: boolean): string | null {
    if (isAmong(address, FORBIDDEN)) {
      return `host '${host}' has a link-local or unspecified address, which even warren.outbound.allow cannot allow`;
    }
    return !isFromClient || this.allowed.includes(host) || isAmong(address, this.subnets) ? null : notAllowed(host);
  }
}

/** Compares an address with addresses and subnets, in any notation: `::ffff:a00:1` is `10.0.0.1`. */
export function isAmong(address: string, others: readonly (string | Subnet)[]): boolean {
  const familyOf = (text: string) => (isIP(text) === 4 ? 'ipv4' : 'ipv6');
  const list = new BlockList();
  for (const other of others) {
    if (typeof other === 'string') list.addAddress(other, familyOf(other));
    else list.addSubnet(other.address, other.prefixBits, familyOf(other.address));
  }
  return list.check(address, familyOf(address));
}

function notAllowed(host: string): string {
  return `host '${host}' is not in warren.outbound.allow`;
}
