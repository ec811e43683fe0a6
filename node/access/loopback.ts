/** Recognises loopback addresses, from which users such as guest may log in. */
import { BlockList, isIPv4, isIPv6 } from 'node:net';

const loopback = new BlockList();
loopback.addAddress('::1', 'ipv6');
loopback.addSubnet('::ffff:127.0.0.0', 104, 'ipv6');

/** Returns false for invalid addresses, and for addresses with a zone (`%eth0`). */
export function isLoopbackAddress(address: string): boolean {
  if (isIPv4(address)) return address.startsWith('127.');
  return isIPv6(address) && !address.includes('%') && loopback.check(address, 'ipv6');
}
