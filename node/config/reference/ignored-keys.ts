/** Lists the keys of RabbitMQ that no setting declares, by the reason for ignoring them. For the documentation. */

import { settingsOf } from '../config.ts';
import { knownKeysOf, reasonForIgnoring } from '../known-keys.ts';
import type { PluginSettings } from '../plugin-settings.ts';
import { rabbitmqKeys } from './rabbitmq-keys.ts';

/** Returns whether a setting reads a key of `rabbitmqKeys`. */
export function isDeclared(plugins: readonly PluginSettings[], pattern: string): boolean {
  const key = pattern.replaceAll('*', '1');
  return settingsOf(plugins).some((setting) => setting.matches(key));
}

/**
 * Returns the ignored keys by reason. Several keys are listed as `prefix.**` if all keys with that prefix have the same
 * reason.
 */
export function ignoredKeysByReason(plugins: readonly PluginSettings[]): ReadonlyMap<string, ReadonlySet<string>> {
  const knownKeys = knownKeysOf(plugins);
  const decisions = [
    ...rabbitmqKeys(plugins).map((key) => ({
      key,
      reason: isDeclared(plugins, key) ? null : reasonForIgnoring(knownKeys, key),
    })),
    ...settingsOf(plugins).map(({ key }) => ({ key, reason: null })),
  ];
  const keysByReason = new Map<string, Set<string>>();
  for (const { key, reason } of decisions) {
    if (reason === null) continue;
    const prefix = prefixesOf(key).find((start) => {
      const family = decisions.filter((other) => `${other.key}.`.startsWith(start));
      return family.length > 2 && family.every((other) => other.reason === reason);
    });
    keysByReason.set(
      reason,
      (keysByReason.get(reason) ?? new Set<string>()).add(prefix === undefined ? key : `${prefix}**`),
    );
  }
  return keysByReason;
}

/** Returns the prefixes of a key: `a.` and `a.b.` for `a.b`. */
function prefixesOf(key: string): readonly string[] {
  return key.split('.').map((_, index, words) => `${words.slice(0, index + 1).join('.')}.`);
}
