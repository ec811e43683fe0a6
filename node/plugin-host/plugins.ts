/**
 * The enabled plugins of a node. Their names switch parts of the node on and off while it runs.
 *
 * The *configured* plugins are the names that the operator gave. The *enabled* plugins also include their dependencies,
 * and exclude the plugins that Warren does not support.
 */
import { errorText } from '../../proto/base/error-text.ts';
import type { PluginAction, PluginOperations } from '../admin/operations.ts';
import { AdminRefusal } from '../base/admin-refusal.ts';
import type { Catalogue } from './catalogue.ts';

/** Keeps the configured plugins. Both methods throw an AdminRefusal that names the file and the problem. */
export interface PluginStore {
  /** Absent if the names are kept in memory. */
  readonly path?: string;
  read(): readonly string[];
  write(names: readonly string[]): void;
}

/** Starts or stops a part of the node. A rejection cancels the change. */
type PluginListener = () => Promise<void> | void;

export class Plugins implements PluginOperations {
  readonly catalogue: Catalogue;
  private names: readonly string[];
  private readonly store: PluginStore;
  private readonly listeners = new Set<PluginListener>();
  /** Changes run one after the other. */
  private changing: Promise<void> = Promise.resolve();

  /** @param store by default, changes last until the process ends */
  constructor(catalogue: Catalogue, names: readonly string[], store: PluginStore = memoryStore(names)) {
    this.catalogue = catalogue;
    this.names = catalogue.effective(names);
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
    const done = this.changing.then(() =>
      this.configure(changedNames(this.catalogue, this.store.read(), action, names)),
    );
    this.changing = done.catch(() => {}); // the caller gets the error
    return done;
  }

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
      await this.apply(this.catalogue.effective(names));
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
function changedNames(
  catalogue: Catalogue,
  before: readonly string[],
  action: PluginAction,
  names: readonly string[],
): readonly string[] {
  if (action === 'disable') {
    return before.filter((name) => !catalogue.withDependencies([name]).some((needed) => names.includes(needed)));
  }
  const unknown = names.filter((name) => !catalogue.isKnown(name));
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
