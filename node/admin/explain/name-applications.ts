/**
 * Adds the names of applications to the connections that findings mention. The leader of a queue, which writes the
 * findings, knows only the address of a connection on another node.
 */
import type { Finding } from './finding-types.ts';

const CONNECTION = /(?<=[Cc]onnection )\S+:\d+ -> \S+:\d+/g;
/** Clients choose the names, so they can have any length. */
const NAME_LENGTH_MAX = 100;

/** @param nameOf returns the name that a client has given to its connection, or '' */
export async function nameApplications(
  findings: readonly Finding[],
  nameOf: (connection: string) => Promise<string>,
): Promise<readonly Finding[]> {
  const texts = findings.flatMap(({ sentence, evidence, fixes }) => [
    sentence,
    ...evidence,
    ...fixes.flatMap((fix) => fix.consequences),
  ]);
  const connections = new Set(texts.flatMap((text) => text.match(CONNECTION) ?? []));
  if (connections.size === 0) return findings;
  const names = new Map(await Promise.all(Array.from(connections, async (one) => [one, await nameOf(one)] as const)));
  const named = (text: string): string =>
    text.replace(CONNECTION, (address) => {
      const name = names.get(address);
      return name ? `'${name.slice(0, NAME_LENGTH_MAX)}' (${address})` : address;
    });
  return findings.map((finding) => ({
    ...finding,
    sentence: named(finding.sentence),
    evidence: finding.evidence.map(named),
    fixes: finding.fixes.map((fix) => ({ ...fix, consequences: fix.consequences.map(named) })),
  }));
}
