/**
 * The address at which another node listens for nodes: host, port, and the node name if the configuration has
 * it.
 *
 * Accepted texts: `rabbit@web2`, `rabbit@web2:25673`, `web2:25673`, `10.0.0.2`, `[fd00::2]:25672`.
 */
import { isIP, isIPv6 } from 'node:net';

/** RabbitMQ's default port for nodes: the AMQP port + 20000. */
export const USUAL_PEER_PORT = 25672;

export interface PeerAddress {
  /** name@host, or null if only the host is known. */
  readonly name: string | null;
  readonly host: string;
  readonly port: number;
}

/** Returns null if `text` is not an address. */
export function parsePeerAddress(text: string, usualPort = USUAL_PEER_PORT): PeerAddress | null {
  const match = /^(?:([A-Za-z0-9._-]{1,127})@)?(?:\[([0-9A-Fa-f:.%]+)\]|([A-Za-z0-9._-]{1,253}))(?::(\d{1,5}))?$/.exec(
    text,
  );
  if (match === null) return null;
  const host = match[2] ?? match[3]!;
  if (match[2] !== undefined && isIP(host.replace(/%.*/, '')) !== 6) return null;
  const port = match[4] === undefined ? usualPort : Number(match[4]);
  if (port < 1 || port > 65_535) return null;
  return { name: match[1] === undefined ? null : `${match[1]}@${host}`, host, port };
}

/** Returns the same text for equal addresses. */
export function addressText(address: PeerAddress): string {
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}

/** Returns the host of HOST:PORT. */
export function hostOf(address: string): string {
  const host = address.slice(0, Math.max(0, address.lastIndexOf(':'))).replace(/^\[(.*)\]$/, '$1');
  return host.startsWith('::ffff:') && !isIPv6(host.slice(7)) ? host.slice(7) : host;
}
