/**
 * Lets grpc-js connect to the first of several IP addresses that answers, without a lookup of its own. Its own targets
 * for addresses can't mix IPv4 and IPv6, and would not check the certificate against the host name.
 */
import { type ChannelOptions, experimental } from '@grpc/grpc-js';
import { addressText, type PeerAddress } from './address.ts';

const SCHEME = 'warren';
const OPTION = 'warren.endpoints';

class GivenAddresses implements experimental.Resolver {
  private tell: (() => void) | null;

  constructor(_target: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    this.tell = () => listener(experimental.statusOrFromValue(JSON.parse(options[OPTION])), {}, null, '');
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    if (this.tell !== null) process.nextTick(this.tell);
    this.tell = null;
  }

  destroy(): void {}
}

experimental.registerResolver(SCHEME, GivenAddresses);

/** Returns the target and the options of a client that reaches `address` at one of `ips`. */
export function grpcTarget(address: PeerAddress, ips: readonly string[]): { uri: string; options: ChannelOptions } {
  const endpoints = ips.map((host) => ({ addresses: [{ host, port: address.port }] }));
  return { uri: `${SCHEME}:${addressText(address)}`, options: { [OPTION]: JSON.stringify(endpoints) } };
}
