/**
 * Adds the names of applications to the connections that an explanation mentions. The leader of a queue, which writes
 * the findings, knows only the address of a connection on another node.
 */
import type { ObjectOperations } from '../objects/object-operations.ts';
import { providedNames } from '../objects/provided-names.ts';
import type { Explanation } from './finding.ts';

/** A subject has the address in quotes, a finding has not. */
const CONNECTION = /(?<=[Cc]onnection )('?)(\S+:\d+ -> \S+:\d+)\1/g;
/** Clients choose the names, so they can have any length. */
const NAME_LENGTH_MAX = 100;

export async function nameApplications<T extends Explanation>(
  explanation: T,
  objects: Pick<ObjectOperations, 'survey'>,
): Promise<T> {
  const connections = new Set<string>();
  withTexts(explanation, (text) => {
    for (const [, , address] of text.matchAll(CONNECTION)) connections.add(address!);
    return text;
  });
  if (connections.size === 0) return explanation;
  const names = await providedNames(objects.survey(), [...connections]);
  return withTexts(explanation, (text) =>
    text.replace(CONNECTION, (mention, _quote, address: string) => {
      const name = names.get(address);
      return name ? `'${name.slice(0, NAME_LENGTH_MAX)}' (${address})` : mention;
    }),
  );
}

/** Returns a copy in which `change` has replaced every text that can mention a connection. */
function withTexts<T extends Explanation>(explanation: T, change: (text: string) => string): T {
  const findings = explanation.findings.map((finding) => ({
    ...finding,
    sentence: change(finding.sentence),
    evidence: finding.evidence.map(change),
    fixes: finding.fixes.map((fix) => ({ ...fix, consequences: fix.consequences.map(change) })),
  }));
  return { ...explanation, subject: change(explanation.subject), findings };
}
