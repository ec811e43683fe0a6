/**
 * Chooses the name of a node: the configured name, else its previous name, else rabbit@ and the short host name. The
 * name is stored in the data directory, because it must stay the same when a container gets a new host name.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const fileName = 'node-name';

export interface NodeName {
  readonly name: string;
  /** A warning for the log if the node name or the host name has changed. */
  readonly warning: string | null;
}

/** Shortens `web1.example.com` to `web1`. Characters that are invalid in node names become `-`. */
export function shortHostName(hostName: string): string {
  const short = hostName.split('.')[0]!.replace(/[^A-Za-z0-9_-]/g, '-');
  return short === '' ? 'localhost' : short;
}

/**
 * Returns the name of the node, and stores it in the data directory.
 *
 * @param configured the configured name, with or without a host, or null
 * @param dataDir null for an ephemeral node
 * @param formerName the name before a reset, or null
 * @param isLong whether a new name gets the whole host name
 */
export function resolveNodeName(
  configured: string | null,
  dataDir: string | null,
  hostName: string,
  formerName: string | null = null,
  isLong = false,
): NodeName {
  const kept = dataDir === null ? null : readKept(join(dataDir, fileName));
  const short = shortHostName(hostName);
  const host = isLong && !kept?.endsWith(`@${short}`) ? hostName.split('.').map(shortHostName).join('.') : short;
  const wanted = configured === null ? null : configured.includes('@') ? configured : `${configured}@${host}`;
  const name = wanted ?? kept ?? formerName ?? `rabbit@${host}`;
  if (dataDir !== null && name !== kept) writeFileSync(join(dataDir, fileName), `${name}\n`);
  return { name, warning: warningOf(name, wanted, kept, host) };
}

/** Returns whether a node has been started with this data directory. */
export function hasStoredName(dataDir: string): boolean {
  return existsSync(join(dataDir, fileName));
}

function readKept(path: string): string | null {
  if (!existsSync(path)) return null;
  const name = readFileSync(path, 'utf8').trim();
  return name === '' || name.includes('\0') ? null : name;
}

function warningOf(name: string, wanted: string | null, kept: string | null, host: string): string | null {
  if (kept === null) return null;
  if (wanted !== null) {
    return wanted === kept ? null : `this node was called ${kept} and is now ${wanted}, as it was told`;
  }
  if (kept.slice(kept.indexOf('@') + 1) === host) return null;
  return `this node keeps its name ${name} although the host is now called ${host}; set RABBITMQ_NODENAME or --node-name to change it`;
}
