/**
 * Replaces `$(name)` in the values of rabbitmq.conf with the value of that key or, if no such key is set, of that
 * environment variable. Source: cuttlefish's conf format.
 */
import { isSecretName } from './secret.ts';
import type { Entry, Environment, Problem } from './setting.ts';

const REFERENCE = /\$\(\s*([A-Za-z_][\w.-]*)\s*\)/g;
/** Maximum number of references in one value, including indirect ones. The limit also stops cycles. */
const REFERENCES_MAX = 100;

/**
 * Returns the entries with their final values. An entry whose references can't be replaced becomes a problem.
 * @param entries lowest layer first
 */
export function substitute(entries: readonly Entry[], environment: Environment, problems: Problem[]): Entry[] {
  const entryByKey = new Map(entries.map((entry) => [entry.key, entry]));
  return entries.flatMap((entry) => {
    const missing: string[] = [];
    let count = 0;
    const expand = ({ key, text, hasReferences }: Entry): string => {
      if (hasReferences !== true) return text;
      return text.replace(REFERENCE, (reference, name: string) => {
        if (++count > REFERENCES_MAX) return '';
        const other = entryByKey.get(name);
        const value = other === undefined ? environment[name] : expand(other);
        if (typeof value === 'string') return value;
        missing.push(isSecretName(key) ? 'the name in $(...)' : reference);
        return '';
      });
    };
    const text = expand(entry);
    if (missing.length === 0 && count <= REFERENCES_MAX) return [{ ...entry, text }];
    const reason =
      missing.length > 0
        ? `${missing[0]} is not set, expected another key or an environment variable`
        : `expected at most ${REFERENCES_MAX} uses of $(...), and no key that refers to itself`;
    problems.push({ origin: entry.origin, text: `${entry.key}: ${reason}` });
    return [];
  });
}
