/**
 * Reads the default user and its password from the files that variables name, as Docker secrets provide them. A file
 * that can't be used must never result in a user with a well-known password.
 */
import { randomUUID } from 'node:crypto';
import { hasStoredName } from '../../base/node-name.ts';
import { ConfigError, type ResolvedConfig } from '../config.ts';
import { Secret } from '../secret.ts';
import { type Entry, type Environment, Layer, type Problem, type Source } from '../setting.ts';
import { readTextFile } from '../text-file.ts';

export const keyBySecretFileVariable = {
  RABBITMQ_DEFAULT_USER_FILE: 'default_user',
  RABBITMQ_DEFAULT_PASS_FILE: 'default_pass',
};

/**
 * Turns the problems of the default login into warnings if the node has users from its data or from definitions. If the
 * node creates the default user later, for example after a reset, that user gets the configured password or a random
 * one.
 *
 * @throws ConfigError if the node depends on that login
 */
export function tolerateLoginProblems(config: ResolvedConfig, problems: readonly Problem[]): ResolvedConfig {
  if (problems.length === 0) return config;
  const { values, isSet, warnings } = config;
  const hasData = !values.isEphemeral && hasStoredName(values.dataDir);
  const hasDefinitions = values.definitionsFile !== null || values.definitionsBackend === 'https';
  if (!hasData && !hasDefinitions) throw new ConfigError(problems);
  const hasPassword = isSet.has('defaultPass');
  const effect = hasPassword ? 'it has no effect' : 'a new default user gets a random password';
  return {
    ...config,
    values: hasPassword ? values : { ...values, defaultPass: new Secret(randomUUID()) },
    warnings: [...warnings, ...problems.map(({ origin, text }) => `${origin}: ${text}; ${effect}`)],
  };
}

export function readSecretFiles(environment: Environment): Source {
  const entries: Entry[] = [];
  const problems: Problem[] = [];
  const warnings: string[] = [];
  for (const [origin, key] of Object.entries(keyBySecretFileVariable)) {
    const path = environment[origin];
    if (!path) continue;
    const direct = origin.replace(/_FILE$/, '');
    if (environment[direct]) {
      warnings.push(`${origin} has no effect: ${direct} is set`);
      continue;
    }
    const content = readTextFile(path);
    if (content instanceof Error || content.trim() === '') {
      const fault = content instanceof Error ? `cannot be read (${content.message})` : 'is empty';
      problems.push({ origin, text: `${path} ${fault}, expected a file with the value of ${key}` });
    } else {
      entries.push({ key, text: content.replace(/\n+$/, ''), layer: Layer.environment, origin });
    }
  }
  return { entries, problems, warnings };
}
