/**
 * Maintains one warning about definitions that this node cannot use: an exchange of an unknown type, invalid queue
 * arguments, a binding without its queue. Earlier releases imported such definitions without a check. They do not
 * prevent a start. The warning ends when they are deleted or replaced, or when a plugin adds the type.
 *
 * In: the metadata, once as a whole and then by its changes. Out: `Warnings`.
 */
import type { BindingDefinition, Change, MetadataTables } from '../../cluster/metadata/definitions.ts';
import { rowKey } from '../../cluster/metadata/definitions.ts';
import { bindingKey, keyOfRow } from '../../cluster/metadata/keys.ts';
import type { MetadataListener, MetadataView } from '../../cluster/metadata-client.ts';
import { resourceText } from '../../proto/base/text/resource-text.ts';
import type { ExchangeTypes } from '../broker/exchange/registry.ts';
import { definitionChecks } from '../broker/topology/definition-problems.ts';
import type { Warnings } from './warnings.ts';

const WARNING = 'definitions';
const LISTED_MAX = 10;
const ROWS_PER_SLICE = 2000;

type CheckedTable = keyof typeof definitionChecks;

const NOUNS: Readonly<Record<CheckedTable, string>> = {
  exchanges: 'exchange',
  queues: 'queue',
  policies: 'policy',
  operatorPolicies: 'operator policy',
  users: 'user',
  permissions: 'permission of user',
  topicPermissions: 'topic permission of user',
};
const CHECKED_TABLES = Object.keys(NOUNS) as CheckedTable[]; // safe: these are the record's own keys

export class MetadataWarnings implements MetadataListener {
  private readonly view: MetadataView;
  private readonly exchangeTypes: ExchangeTypes;
  private readonly warnings: Warnings;
  private readonly problems = new Map<string, string>();
  private readonly danglingBindings = new Map<string, BindingDefinition>();

  constructor(view: MetadataView, exchangeTypes: ExchangeTypes, warnings: Warnings) {
    this.view = view;
    this.exchangeTypes = exchangeTypes;
    this.warnings = warnings;
  }

  /**
   * Checks every row, and yields periodically so that the event loop can run. Subscribe to the metadata before the
   * call.
   */
  *load(): Generator<void> {
    let rows = 0;
    for (const table of CHECKED_TABLES) {
      for (const row of this.view.rows(table)) {
        this.check(table, keyOfRow(table, row), row);
        if (++rows % ROWS_PER_SLICE === 0) yield;
      }
    }
    for (const binding of this.view.rows('bindings')) {
      this.checkBinding(bindingKey(binding), binding);
      if (++rows % ROWS_PER_SLICE === 0) yield;
    }
    this.tell();
  }

  onChanges(changes: readonly Change[]): void {
    let isChanged = false;
    for (const change of changes) {
      const { table, key, after } = change;
      if (table === 'bindings' && this.danglingBindings.delete(key)) {
        this.problems.delete(`bindings ${key}`);
        isChanged = true;
      }
      if (!isChecked(table) || keepsDeclaration(change)) continue;
      if (this.check(table, key, after as MetadataTables[typeof table] | null)) isChanged = true; // a row of `table`
    }
    for (const [key, binding] of [...this.danglingBindings]) {
      this.checkBinding(key, binding);
      if (!this.danglingBindings.has(key)) isChanged = true;
    }
    if (isChanged) this.tell();
  }

  /** Call it when an exchange type or a policy key is added or removed. */
  checkAgain(table: CheckedTable): void {
    for (const row of this.view.rows(table)) this.check(table, keyOfRow(table, row), row);
    this.tell();
  }

  /** @returns true when the row has a problem or had one */
  private check<T extends CheckedTable>(table: T, key: string, row: MetadataTables[T] | null): boolean {
    const problem = row === null ? null : definitionChecks[table](row, this.exchangeTypes);
    if (problem === null || row === null) return this.problems.delete(`${table} ${key}`);
    const named: MetadataTables[CheckedTable] = row;
    const name = 'name' in named ? named.name : named.user;
    const place = 'vhost' in row ? ` in vhost '${row.vhost}'` : '';
    this.problems.set(`${table} ${key}`, `${NOUNS[table]} '${name}'${place}: ${problem}`);
    return true;
  }

  private checkBinding(key: string, binding: BindingDefinition): void {
    const { vhost, source, destination, destinationKind } = binding;
    const target = destinationKind === 'queue' ? 'queues' : 'exchanges';
    const missing =
      this.view.get('exchanges', rowKey(vhost, source)) === null
        ? `exchange '${source}'`
        : this.view.get(target, rowKey(vhost, destination)) === null
          ? `${destinationKind} '${destination}'`
          : null;
    if (missing === null) {
      this.danglingBindings.delete(key);
      this.problems.delete(`bindings ${key}`);
      return;
    }
    this.danglingBindings.set(key, binding);
    const text = `binding of exchange '${source}' to ${resourceText(destinationKind, destination, vhost)}`;
    this.problems.set(`bindings ${key}`, `${text}: ${missing} does not exist`);
  }

  private tell(): void {
    const { size } = this.problems;
    if (size === 0) {
      this.warnings.clear(WARNING);
      return;
    }
    const listed = [...this.problems.values()].slice(0, LISTED_MAX);
    const more = size > LISTED_MAX ? [`and ${size - LISTED_MAX} more`] : [];
    const count =
      size === 1 ? 'a definition cannot be used as it is' : `${size} definitions cannot be used as they are`;
    this.warnings.raise(WARNING, `${count}; delete or replace: ${[...listed, ...more].join('; ')}`);
  }
}

/** Returns true if only the state of a queue has changed, such as its roster. A restart does that to every queue. */
function keepsDeclaration({ table, before, after }: Change): boolean {
  if (table !== 'queues' || before === null || after === null) return false;
  return before.id === after.id && before.arguments === after.arguments;
}

function isChecked(table: keyof MetadataTables): table is CheckedTable {
  return Object.hasOwn(definitionChecks, table);
}
