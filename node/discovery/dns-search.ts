/**
 * Peer discovery by DNS: resolves one host name to addresses, and each address to the host of a node by a reverse
 * lookup. The search is repeated, because nodes appear in DNS as they start.
 *
 * Source: rabbit_peer_discovery_dns.
 */

import { lookup, reverse } from 'node:dns/promises';
import { type PeerAddress, parsePeerAddress } from '../../cluster/drivers/peer/address.ts';
import { errorText } from '../../proto/base/error-text.ts';

const EVERY_MS = 1000;

export interface Resolver {
  /** Returns the addresses of a host. */
  addressesOf(host: string): Promise<readonly string[]>;
  /** Returns the host names of an address (reverse lookup). */
  hostsAt(address: string): Promise<readonly string[]>;
}

export const systemResolver: Resolver = {
  addressesOf: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),
  hostsAt: (address) => reverse(address),
};

/**
 * Returns the nodes registered under `host`. Their names are modelled on `name`, the name of this node: they have the
 * same part before the `@`, and a short host name if this node has one.
 */
export async function findNodes(resolver: Resolver, host: string, name: string): Promise<readonly PeerAddress[]> {
  const [user, ownHost] = name.split('@') as [string, string];
  const hosts = new Set<string>();
  for (const address of await resolver.addressesOf(host)) {
    const names = await resolver.hostsAt(address).catch(() => []); // expected: no reverse record yet
    const found = names.find((other) => other !== host);
    if (found !== undefined) hosts.add(ownHost.includes('.') ? found : found.split('.')[0]!);
  }
  const addresses = [...hosts].map((found) => parsePeerAddress(`${user}@${found}`));
  return addresses.filter((address) => address !== null);
}

/** Calls `onFound` with the current nodes once per second, until `signal` is aborted. */
export async function searchNodes(
  host: string,
  name: string,
  signal: AbortSignal,
  onFound: (nodes: readonly PeerAddress[]) => void,
  onFault: (text: string) => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      const nodes = await findNodes(systemResolver, host, name);
      if (!signal.aborted) onFound(nodes);
    } catch (error) {
      // The resolver does not know the name, or does not answer.
      onFault(`no nodes under ${host} yet: ${errorText(error)}`);
    }
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
  }
}
