/**
 * The enabled plugins of a node. Warren loads no plugins: the names of RabbitMQ's plugins switch parts of the node on
 * and off while it runs. Those parts subscribe to this object.
 *
 * The *configured* plugins are the names that the operator gave. The *enabled* plugins also include their dependencies,
 * and exclude the plugins that Warren does not support.
 */
import { errorText } from '../../proto/base/error-text.ts';
import { AdminRefusal } from '../base/admin-refusal.ts';
import { effectivePlugins, isKnownPlugin, withDependencies } from './catalogue.ts';

export type PluginAction = 'enable' | 'disable' | 'set';

/** Keeps the configured plugins. Both methods throw an AdminRefusal that names the file and the problem. */
export interface PluginStore {
  /** Absent if the names are kept in memory. */
  readonly path?: string;
  read(): readonly string[];
  write(names: readonly string[]): void;
}

export interface PluginOperations {
  /** The path of the plugins file, or null. */
  readonly file: string | null;
  /** Returns the stored names. They may have been changed offline since the node started. */
  configured(): readonly string[];
  /** Returns the names of the enabled plugins, sorted. */
  enabled(): readonly string[];
  /**
   * Changes the configured plugins. Resolves when the change is in effect and stored.
   * @throws AdminRefusal invalid for an unknown name; unavailable if a port or the file can't be used. The plugins are
   *   unchanged then.
   */
  change(action: PluginAction, names: readonly string[]): Promise<void>;
}

/** Starts or stops a part of the node. A rejection cancels the change. */
type PluginListener = () => Promise<void> | void;

export class Plugins implements PluginOperations {
  private names: readonly string[];
  private readonly store: PluginStore;
  private readonly listeners = new Set<PluginListener>();
  /** Changes run one after the other. */
  private changing: Promise<void> = Promise.resolve();

  /** @param store by default, changes last until the process ends */
  constructor(names: readonly string[], store: PluginStore = memoryStore(names)) {
    this.names = effectivePlugins(names);
    this.store = store;
  }

  get file(): string | null {
    return this.store.path ?? null;
  }

  isEnabled(name: string): boolean {
    return this.names.includes(name);
  }

  enabled(): readonly string[] {
    return this.names;
  }

  configured(): readonly string[] {
    return this.store.read();
  }

  change(action: PluginAction, names: readonly string[]): Promise<void> {
    const done = this.changing.then(() => this.configure(changedNames(this.store.read(), action, names)));
    this.changing = done.catch(() => {}); // the caller gets the error
    return done;
  }

  /** Calls `listener` after each change. Returns a function that ends the subscription. */
  subscribe(listener: PluginListener): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /**
   * Applies the names, then stores them. In the other order, a plugin that can't start would prevent the next start of
   * the node.
   */
  private async configure(names: readonly string[]): Promise<void> {
    const before = this.names;
    try {
      await this.apply(effectivePlugins(names));
      this.store.write(names);
    } catch (error) {
      // A fault of a port or of the disk.
      await this.apply(before);
      throw new AdminRefusal('unavailable', errorText(error));
    }
  }

  private async apply(names: readonly string[]): Promise<void> {
    this.names = names;
    for (const listener of [...this.listeners]) await listener();
  }
}

/** Returns the configured names after an action. Disabling a plugin also disables the plugins that need it. */
function changedNames(before: readonly string[], action: PluginAction, names: readonly string[]): readonly string[] {
  if (action === 'disable') {
    return before.filter((name) => !withDependencies([name]).some((needed) => names.includes(needed)));
  }
  const unknown = names.filter((name) => !isKnownPlugin(name));
  if (unknown.length > 0) {
    throw new AdminRefusal('invalid', `The following plugins were not found: ${unknown.join(', ')}`);
  }
  return [...new Set(action === 'set' ? names : [...before, ...names])].sort();
}

function memoryStore(initial: readonly string[]): PluginStore {
  let stored = initial;
  return {
    read: () => stored,
    write: (names) => {
      stored = names;
    },
  };
}
