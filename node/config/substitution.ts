/**
 * Replaces `$(name)` in the values of rabbitmq.conf with the value of that key or, if no such key is set, of that
 * environment variable. Source: cuttlefish's conf format.
 */
import { hideUrlSecrets, isSecretName } from './secret.ts';
import type { Entry, Environment, Problem, Setting } from './setting.ts';

const REFERENCE = /\$\(\s*([A-Za-z_][\w.-]*)\s*\)/g;
/** Maximum number of references in one value, including indirect ones. The limit also stops cycles. */
const REFERENCES_MAX = 100;

/**
 * Returns the entries with their final values. An entry whose references can't be replaced becomes a problem. In a
 * secret, an unknown name stays with a warning, because a generated password may contain `$(`.
 * @param entries lowest layer first
 */
export function substitute(
  entries: readonly Entry[],
  environment: Environment,
  settings: readonly Setting<unknown>[],
  { problems, warnings }: { readonly problems: Problem[]; readonly warnings: string[] },
): Entry[] {
  const entryByKey = new Map(entries.map((entry) => [entry.key, entry]));
  return entries.flatMap((entry) => {
    const missing: string[] = [];
    let isKept = false;
    let count = 0;
    const expand = (current: Entry): string => {
      if (current.hasReferences !== true) return current.text;
      return current.text.replace(REFERENCE, (reference, name: string) => {
        if (++count > REFERENCES_MAX) return '';
        const other = entryByKey.get(name);
        const value = other === undefined ? environment[name] : expand(other);
        if (typeof value === 'string') return value;
        if (isInSecret(reference, current, settings)) isKept = true;
        else missing.push(reference);
        return reference;
      });
    };
    const text = expand(entry);
    if (isKept) {
      const reason = 'the name in $(...) is neither a key nor an environment variable';
      warnings.push(`${entry.origin}: ${entry.key}: ${reason}, so it is used as it is written`);
    }
    if (missing.length === 0 && count <= REFERENCES_MAX) return [{ ...entry, text }];
    const reason =
      missing.length > 0
        ? `${missing[0]} is not set, expected another key or an environment variable`
        : `expected at most ${REFERENCES_MAX} uses of $(...), and no key that refers to itself`;
    problems.push({ origin: entry.origin, text: `${entry.key}: ${reason}` });
    return [];
  });
}

function isInSecret(reference: string, { key, text }: Entry, settings: readonly Setting<unknown>[]): boolean {
  if (isSecretName(key) || !hideUrlSecrets(text).includes(reference)) return true;
  return settings.some((setting) => setting.isSecret && setting.matches(key));
}
