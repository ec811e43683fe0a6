/**
 * The code of third parties that a process can run: the packages in the plugins directories, and the objects that an
 * embedding program has passed. It outlives `stop_app`, because Node.js loads a module only once.
 */
import { realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join, resolve, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ThirdPartyPlugin } from '../admin/plugin-operations.ts';
import type { Plugin } from '../plugin-api/index.ts';
import { findPackages, manifestOf, type PluginPackage } from './packages.ts';
import { checkShape } from './shape.ts';

/** The conditions in the `exports` of a package that Node.js can import. */
const CONDITIONS = ['.', 'node', 'import', 'module-sync', 'require', 'default'];

export class Installed {
  readonly directories: readonly string[];
  /** The packages whose code has run, with their real paths. */
  readonly imported = new Map<string, PluginPackage>();
  private readonly objects: readonly Plugin[];
  /** The plugins that are loaded and valid. */
  private readonly loaded = new Map<string, Plugin>();

  /** @param directories separated as in PATH. If two have a plugin of the same name, the first one is used */
  constructor(directories = '', objects: readonly Plugin[] = []) {
    this.directories = directories.split(delimiter).flatMap((path) => (path === '' ? [] : resolve(path)));
    this.objects = objects;
  }

  /** Reads the directories. What only the code of a plugin says is missing until it is loaded. */
  list(): readonly ThirdPartyPlugin[] {
    const packages = this.packages();
    return [...new Set([...this.objects, ...packages].map(({ name }) => name))].map((name) => {
      const found = packages.find((candidate) => candidate.name === name);
      const plugin = this.loaded.get(name);
      return {
        name,
        version: found?.version || (plugin?.version ?? ''),
        description: plugin?.description ?? found?.description ?? '',
        requires: plugin?.requires ?? [],
      };
    });
  }

  /**
   * @param call runs the import with a time limit
   * @throws Error with the reason for the operator
   */
  async load(name: string, call: (what: string, code: () => Promise<unknown>) => Promise<unknown>): Promise<Plugin> {
    let plugin: unknown = this.loaded.get(name) ?? this.objects.find((object) => object.name === name);
    if (plugin === undefined) {
      const found = this.packages().find((candidate) => candidate.name === name);
      if (found === undefined) {
        throw new Error(`it was not found in ${this.directories.join(' or ') || 'a plugins directory'}`);
      }
      plugin = await call(`the import of ${found.path}`, async () => {
        const url = pathToFileURL(entryOf(found.path)).href;
        const libraries = found.libraries === null ? null : realpathSync(found.libraries);
        this.imported.set(name, { ...found, path: realpathSync(found.path), libraries });
        const { default: exported } = await import(url);
        // TypeScript and Babel compile `export default` to this form of CommonJS.
        return exported?.__esModule === true ? exported.default : exported;
      });
    }
    checkShape(plugin, name);
    this.loaded.set(name, plugin);
    return plugin;
  }

  private packages(): readonly PluginPackage[] {
    return [...this.imported.values(), ...this.directories.flatMap(findPackages)];
  }
}

/** Returns the file that an import of this package or file loads. Node.js resolves `exports` only in node_modules. */
function entryOf(path: string): string {
  if (!statSync(path).isDirectory()) return path;
  const target = targetOf(manifestOf(path)['exports']);
  return target === null ? createRequire(import.meta.url).resolve(path + sep) : join(path, target);
}

function targetOf(exports: unknown): string | null {
  if (typeof exports === 'string') return exports;
  const choices = Object.entries(Object(exports)).filter(([key]) => Array.isArray(exports) || CONDITIONS.includes(key));
  return choices.map(([, choice]) => targetOf(choice)).find((target) => target !== null) ?? null;
}
