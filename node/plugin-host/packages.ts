/**
 * Finds the plugins in a plugins directory. It reads only file names and `package.json`, and runs no code.
 *
 *   DIR/NAME.js                     a single file, also .mjs or .cjs
 *   DIR/FOLDER, DIR/@SCOPE/FOLDER   a package
 *   DIR/node_modules/NAME           a package that DIR/package.json lists, as after `npm install --prefix DIR`
 *
 * Everything else is ignored, because the directory may be that of RabbitMQ. A name is only ever compared with the
 * names that were found, so it cannot lead to another path.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';

export interface PluginPackage {
  readonly name: string;
  /** Empty if unknown. */
  readonly version: string;
  readonly description: string;
  /** The folder or the single file. */
  readonly path: string;
  /** The folder in which npm has put the libraries of this and other plugins, or null. */
  readonly libraries: string | null;
}

/** The name of an npm package. */
export const PLUGIN_NAME = /^(@[a-z0-9][\w.-]*\/)?[a-z0-9][\w.-]*$/i;
const SCRIPT_EXTENSION = /\.[cm]?js$/;

export function findPackages(directory: string): readonly PluginPackage[] {
  const root = resolve(directory);
  const libraries = join(root, 'node_modules');
  const entries = entriesOf(root).flatMap((path) => (basename(path).startsWith('@') ? entriesOf(path) : path));
  const dependencies = Object.keys(Object(manifestOrEmpty(root)['dependencies']));
  return [
    ...entries.flatMap((path) => packageAt(path, null) ?? scriptAt(path) ?? []),
    ...dependencies.flatMap((name) => (PLUGIN_NAME.test(name) && packageAt(join(libraries, name), libraries)) || []),
  ].filter(({ name }) => PLUGIN_NAME.test(name) && name !== 'warren-mq');
}

/** @throws Error if the folder has no valid package.json */
export function manifestOf(folder: string): Readonly<Record<string, unknown>> {
  return Object(JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')));
}

function packageAt(path: string, libraries: string | null): PluginPackage | null {
  if (!existsSync(join(path, 'package.json'))) return null;
  const { name, version, description } = manifestOrEmpty(path);
  const text = (value: unknown): string => (typeof value === 'string' ? value : '');
  return {
    name: text(name) || basename(path),
    version: text(version),
    description: text(description),
    path,
    libraries,
  };
}

function scriptAt(path: string): PluginPackage | null {
  if (!SCRIPT_EXTENSION.test(path)) return null;
  return { name: basename(path).replace(SCRIPT_EXTENSION, ''), version: '', description: '', path, libraries: null };
}

function manifestOrEmpty(folder: string): ReturnType<typeof manifestOf> {
  try {
    return manifestOf(folder);
  } catch {
    return {}; // a missing or invalid file; loading the plugin reports it
  }
}

function entriesOf(folder: string): readonly string[] {
  try {
    const names = readdirSync(folder).filter((name) => !name.startsWith('.'));
    return names.sort().map((name) => join(folder, name));
  } catch {
    return []; // a missing or unreadable folder; a plugin that is expected there is reported as not found
  }
}
