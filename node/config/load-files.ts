/**
 * Finds and reads the configuration files: the one of `--config` or RABBITMQ_CONFIG_FILE, RABBITMQ_CONFIG_FILES, and
 * RABBITMQ_ADVANCED_CONFIG_FILE. The content determines the format: new style (`key = value`) or classic
 * (Erlang terms). A file that was named but does not exist is a mistake.
 */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, delimiter, dirname, join, resolve } from 'node:path';
import { parseClassicConfig } from './classic/classic-config.ts';
import type { PluginSettings } from './plugin-settings.ts';
import { parseRabbitmqConf } from './rabbitmq-conf.ts';
import type { Entry, Environment, Problem, Source } from './setting.ts';
import { readTextFile } from './text-file.ts';

export interface LoadedFiles extends Source {
  /** The files that were read, for `status`. */
  readonly files: readonly string[];
}

/** @param configFile the file of `--config`; null uses the environment variable. */
export function loadConfigFiles(
  plugins: readonly PluginSettings[],
  configFile: string | null,
  environment: Environment,
): LoadedFiles {
  const problems: Problem[] = [];
  const warnings: string[] = [];
  const files: string[] = [];
  const read = ({ path, origin }: NamedFile, parents: readonly string[]): readonly Entry[] => {
    const content = parents.includes(resolve(path)) ? new Error('it includes itself') : readTextFile(path);
    if (content instanceof Error) {
      problems.push({ origin, text: `${path} cannot be read (${content.message}), expected a configuration file` });
      return [];
    }
    files.push(path);
    const include = (place: string, line: string): readonly Entry[] =>
      includedFiles(resolve(dirname(path), place)).flatMap((file) =>
        read({ path: file, origin: line }, [...parents, resolve(path)]),
      );
    const source: Source = isClassic(content)
      ? parseClassicConfig(plugins, content, basename(path))
      : { ...parseRabbitmqConf(content, basename(path), include), warnings: [] };
    append(problems, source.problems);
    append(warnings, source.warnings);
    return source.entries;
  };
  const entries = namedFiles(configFile, environment).flatMap((file) => read(file, []));
  return { entries, problems, warnings, files };
}

/** Adds items one by one, because a file may have more lines than a call can have arguments. */
function append<T>(list: T[], items: readonly T[]): void {
  for (const item of items) list.push(item);
}

interface NamedFile {
  readonly path: string;
  readonly origin: string;
}

function namedFiles(configFile: string | null, environment: Environment): readonly NamedFile[] {
  const named: NamedFile[] = [];
  const fromEnvironment = environment['RABBITMQ_CONFIG_FILE'];
  if (configFile !== null) {
    named.push({ path: configFile, origin: '--config' });
  } else if (fromEnvironment !== undefined && fromEnvironment !== '') {
    named.push({ path: withEnding(fromEnvironment), origin: 'RABBITMQ_CONFIG_FILE' });
  }
  for (const place of environment['RABBITMQ_CONFIG_FILES']?.split(delimiter) ?? []) {
    if (place !== '') named.push(...filesAt(place).map((path) => ({ path, origin: 'RABBITMQ_CONFIG_FILES' })));
  }
  const advanced = environment['RABBITMQ_ADVANCED_CONFIG_FILE'];
  if (advanced !== undefined && advanced !== '') {
    named.push({ path: withEnding(advanced), origin: 'RABBITMQ_ADVANCED_CONFIG_FILE' });
  }
  return named;
}

/** Adds the file extension, which RabbitMQ's variable may omit. */
function withEnding(path: string): string {
  if (existsSync(path) && statSync(path).isFile()) return path;
  return [`${path}.conf`, `${path}.config`].find((candidate) => existsSync(candidate)) ?? path;
}

/** Returns the `.conf` files of a folder such as `conf.d`, or the files of a pattern with `*`, sorted by name. */
function filesAt(place: string): readonly string[] {
  const pattern = isFolder(place) ? join(place, '*.conf') : place;
  const folder = dirname(pattern);
  if (!basename(pattern).includes('*') || !isFolder(folder)) return [place];
  const names = new RegExp(`^${basename(pattern).split('*').map(RegExp.escape).join('.*')}$`);
  return readdirSync(folder)
    .filter((name) => names.test(name) && !/^\.[_#]/.test(name)) // skips macOS attribute files and Emacs locks
    .sort()
    .map((name) => join(folder, name));
}

/** Returns the files of an `include` line. If it is a pattern, its folder does not have to exist. */
function includedFiles(place: string): readonly string[] {
  return filesAt(place).filter((path) => !basename(path).includes('*') || dirname(path).includes('*'));
}

function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

/** Returns whether the file has the classic format, which begins with `[` after any `%` comments. */
function isClassic(content: string): boolean {
  for (const raw of content.split('\n')) {
    const line = raw.trim();
    if (line === '' || line.startsWith('%')) continue;
    return line.startsWith('[');
  }
  return false;
}
