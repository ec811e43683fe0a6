/**
 * The backends of a node, by their name in the configuration. A backend is created, and its code is loaded, only if it is
 * configured. Built-in backends are known from the start. Those of third parties come and go with their plugins.
 */
import { ConfigError } from '../../config/config.ts';
import { BACKEND_NAME } from '../../config/settings/auth.ts';
import type { AuthBackend } from '../../plugin-api/auth-backend.ts';
import type { Backend, BackendContext } from './backend.ts';
import { InternalBackend } from './internal.ts';

/** @throws Error for settings that are missing or contradict each other */
type BackendFactory = (context: BackendContext) => Backend | Promise<Backend>;
export type BackendFactories = Readonly<Record<string, BackendFactory>>;

export class BackendRegistry {
  /** Called after a plugin has added or removed a backend. */
  onChange: (() => void) | null = null;
  /** Returns whether a plugin that does not run could have a backend of this name. */
  mayArrive: (name: string, builtInNames: readonly string[]) => boolean = () => false;
  /** The configured backends. */
  readonly created = new Map<string, Backend>();
  private readonly factories: ReadonlyMap<string, BackendFactory>;
  private readonly added = new Map<string, AuthBackend>();

  constructor(plugins: readonly { readonly backends?: BackendFactories }[]) {
    this.factories = new Map<string, BackendFactory>([
      ['internal', (context) => new InternalBackend(context)],
      ...plugins.flatMap(({ backends = {} }) => Object.entries(backends)),
      ['cache', async (context) => (await import('./cache.ts')).createCache(context)],
    ]);
  }

  has(name: string): boolean {
    return this.factories.has(name) || this.added.has(name);
  }

  /** Adds the backend of a third party. Returns a function that removes it. @throws Error for invalid arguments */
  add(name: string, backend: AuthBackend): () => void {
    const refuse = (problem: string): Error => new Error(`authBackend '${name}': ${problem}`);
    if (typeof name !== 'string' || !BACKEND_NAME.test(name)) throw refuse('expected a name such as my_backend');
    if (this.has(name)) throw refuse('another backend has this name');
    if (typeof backend?.authenticate !== 'function') throw refuse('expected an object with the function authenticate');
    this.added.set(name, backend);
    this.onChange?.();
    return () => {
      this.added.delete(name);
      this.onChange?.();
    };
  }

  /** Creates each backend once, even if several entries name it. @throws ConfigError for an unknown name */
  async open(name: string, context: BackendContext): Promise<Backend> {
    const backend = this.created.get(name) ?? (await this.create(name, context));
    this.created.set(name, backend);
    return backend;
  }

  private async create(name: string, context: BackendContext): Promise<Backend> {
    const factory = this.factories.get(name);
    if (factory !== undefined) return factory(context);
    if (!this.added.has(name) && !this.mayArrive(name, [...this.factories.keys()])) {
      const known = [...this.factories.keys(), ...this.added.keys()].join(', ');
      const text = `no backend '${name}', expected one of ${known}, or the backend of an enabled plugin`;
      throw new ConfigError([{ origin: 'auth_backends', text }]);
    }
    const { PluginBackend } = await import('./plugin-backend.ts');
    return new PluginBackend(context, name, () => this.added.get(name) ?? null);
  }
}
