/** Lists the value of every setting for operators, without passwords, keys, or the credentials and queries of URLs. */
import type { ResolvedConfig } from './config.ts';
import { HIDDEN, hideUrlSecrets, isSecretName } from './secret.ts';

export type EffectiveSetting = readonly [key: string, value: string, source: 'configured' | 'default'];

/** Sorted by key. A value that is made from several keys is written as JSON. */
export function effectiveSettings({ all }: ResolvedConfig): readonly EffectiveSetting[] {
  const rows = [...all].map(([{ key, defaultText, isSecret }, { value, isSet }]): EffectiveSetting => {
    const source = isSet ? 'configured' : 'default';
    if (isSecret && value !== null) return [key, HIDDEN, source];
    return [key, isSet ? shownValue(value) : defaultText, source];
  });
  return rows.sort(([a], [b]) => (a < b ? -1 : 1));
}

function shownValue(value: unknown): string {
  return typeof value === 'object' ? JSON.stringify(value, shown) : String(shown('', value));
}

function shown(name: string, value: unknown): unknown {
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  if (typeof value !== 'string') return value;
  return isSecretName(name) ? HIDDEN : hideUrlSecrets(value);
}
