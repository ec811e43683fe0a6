/**
 * Reserves the last file descriptors of this process for files, nodes and
 * operators. Each connection and each open file needs a descriptor. At the limit
 * the system refuses both, so databases fail and memory cannot be measured.
 *
 *   0 [ files, links, clients ............ | nodes, operators | files ] total
 *                                       clients            links
 *
 * The system assigns the lowest free number. The number of a new socket therefore
 * shows how many descriptors are in use, without counting them.
 *
 * Source: Linux, proc(5), /proc/self/limits; open(2): "the lowest-numbered file descriptor not currently open".
 */
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';

/** The share of all descriptors that is reserved. */
const SPARE_SHARE = 1 / 16;
const SPARE_SHARE_MAX = 1 / 4;
/** Minimum number of reserved descriptors. LevelDB opens a few files at a time in each of four threads. */
const SPARE_MIN = 32;
const SPARE_MAX = 256;
/** A descriptor is a signed number of 32 bits. */
const DESCRIPTORS_MAX = 2 ** 31 - 1;

export interface DescriptorLimits {
  /** `ulimit -n`; Infinity where the system does not tell. */
  readonly total: number;
  /** Connections of clients must have descriptor numbers below this. */
  readonly clients: number;
  /** Connections of other nodes and of operators must have descriptor numbers below this. */
  readonly links: number;
}

export function descriptorLimits(total: number): DescriptorLimits {
  const spare = Math.floor(Math.min(SPARE_MAX, Math.max(SPARE_MIN, total * SPARE_SHARE), total * SPARE_SHARE_MAX));
  return { total, clients: total - spare, links: total - Math.floor(spare / 2) };
}

/**
 * Returns the limit on open files.
 * @param text the contents of /proc/self/limits. Node.js raises the soft limit to the hard limit at its start.
 */
export function parseDescriptorsMax(text: string): number {
  const [, limit] = /^Max open files\s+(\d+)/m.exec(text) ?? [];
  return Number(limit) > 0 ? Math.min(Number(limit), DESCRIPTORS_MAX) : Infinity;
}

let ofProcess: DescriptorLimits | null = null;

/** Returns the limits of this process. */
export function ownDescriptorLimits(): DescriptorLimits {
  ofProcess ??= descriptorLimits(parseDescriptorsMax(limitsText()));
  return ofProcess;
}

function limitsText(): string {
  try {
    return readFileSync('/proc/self/limits', 'latin1');
  } catch {
    return ''; // expected on systems other than Linux
  }
}

/** Returns the descriptor of a socket; -1 if it is unknown. */
export function descriptorOf(socket: Socket): number {
  // `_handle.fd` is missing from Node's types, but exists on every system except Windows.
  const { _handle: handle } = socket as Socket & { readonly _handle?: { readonly fd?: number } | null };
  return handle?.fd ?? -1;
}
