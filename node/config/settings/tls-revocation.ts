/**
 * Reads the keys `crl_sources.*` of a listener's TLS settings. They say where revocation lists come from:
 *
 *   crl_sources.0 = dir     crl_sources.0.path = /etc/warren/crl
 *   crl_sources.1 = http    crl_sources.1.timeout = 5000
 *
 * Source: the schema of RabbitMQ 4.2.
 */
import { type Entry, type Problem, problemOf } from '../setting.ts';
import { filledText, integer } from '../values.ts';

export type CrlSource =
  { readonly type: 'dir'; readonly path: string } | { readonly type: 'http'; readonly timeoutMs: number };

export const CRL_SOURCE_KEY = /^crl_sources\.[^.]+(\.path|\.timeout)?$/;

const timeoutType = integer(1, 3_600_000);

/** @param entries those of `CRL_SOURCE_KEY`, lowest layer first */
export function crlSourcesOf(entries: readonly Entry[], problems: Problem[]): readonly CrlSource[] {
  const byKey = new Map(entries.map((entry) => [entry.key, entry]));
  const sources: CrlSource[] = [];
  for (const entry of byKey.values()) {
    const { key, text } = entry;
    const [, owner, option] = /^(.*\.crl_sources\.[^.]+)\.(path|timeout)$/.exec(key) ?? [];
    if (owner !== undefined) {
      const [type, valueType] = option === 'path' ? ['dir', filledText] : ['http', timeoutType];
      if (valueType.parse(text) === null) problems.push(problemOf(entry, valueType.expected));
      else if (byKey.get(owner)?.text !== type) problems.push(problemOf(entry, `${owner} = ${type} as well`));
      continue;
    }
    const path = byKey.get(`${key}.path`)?.text;
    if (text === 'http') sources.push({ type: 'http', timeoutMs: Number(byKey.get(`${key}.timeout`)?.text ?? 5000) });
    else if (text === 'dir' && path !== undefined) sources.push({ type: 'dir', path });
    else problems.push(problemOf(entry, `http, or dir together with ${key}.path`));
  }
  return sources;
}
