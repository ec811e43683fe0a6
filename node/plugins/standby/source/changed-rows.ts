/** Collects the rows of the metadata that a standby has not got yet. At first, these are all rows. */
import { type Change, type MetadataTables, rowKey, type TableName } from '../../../../cluster/metadata/definitions.ts';
import { keyOfRow } from '../../../../cluster/metadata/keys.ts';
import type { MetadataView } from '../../../../cluster/metadata-client.ts';
import type { RoundHead } from '../../../../proto/standby/blocks.ts';
import { isSaved } from '../../../admin/backup/header.ts';

/** The tables from which the header of a backup is made. */
const TABLES: ReadonlySet<TableName> = new Set([
  ...(['vhosts', 'users', 'permissions', 'topicPermissions', 'exchanges', 'queues', 'bindings'] as const),
  ...(['policies', 'operatorPolicies', 'parameters', 'mqttSessions', 'cluster'] as const),
]);
const ROWS_PER_BLOCK = 200;
/** Maximum number of changed rows between two rounds. Beyond it, the standby must connect again. */
const CHANGED_MAX = 200_000;

type Row = readonly [table: TableName, key: string, row: object | null];

export class ChangedRows {
  /** Ids only rise, so a queue up to this one has been deleted if the metadata lacks it. */
  lastQueueId: number;
  private readonly view: MetadataView;
  private changed: Map<string, readonly [TableName, string]> | 'all' | 'too-many' = 'all';

  constructor(view: MetadataView) {
    this.view = view;
    this.lastQueueId = [...view.rows('queues')].reduce((max, { id }) => Math.max(max, id), 0);
  }

  onChanges(changes: readonly Change[]): void {
    for (const { table, after } of changes) {
      if (table === 'queues') this.lastQueueId = Math.max(this.lastQueueId, after?.id ?? 0);
    }
    const { changed } = this;
    if (typeof changed === 'string') return;
    for (const { table, key } of changes) if (TABLES.has(table)) changed.set(`${table} ${key}`, [table, key]);
    if (changed.size > CHANGED_MAX) this.changed = 'too-many';
  }

  /** Returns the changes up to this moment. @throws Error if there were too many */
  take(): RoundHead[] {
    const { view, changed } = this;
    if (changed === 'too-many') throw new Error(`more than ${CHANGED_MAX} definitions have changed during one round`);
    this.changed = new Map();
    const rows =
      changed === 'all'
        ? [...TABLES].flatMap((table) => Array.from(view.rows(table), (row) => this.rowOf(table, keyOfRow(table, row))))
        : Array.from(changed.values(), ([table, key]) => this.rowOf(table, key));
    return Array.from({ length: Math.ceil(rows.length / ROWS_PER_BLOCK) }, (_, i) => ({
      type: 'rows',
      rows: rows.slice(i * ROWS_PER_BLOCK, (i + 1) * ROWS_PER_BLOCK),
    }));
  }

  /** Queues that end with their node count as deleted, and so do their bindings. */
  private rowOf(table: TableName, key: string): Row {
    const { view } = this;
    const binding = table === 'bindings' ? view.get(table, key) : null;
    let queue: MetadataTables['queues'] | null = table === 'queues' ? view.get(table, key) : null;
    if (binding?.destinationKind === 'queue') queue = view.get('queues', rowKey(binding.vhost, binding.destination));
    return [table, key, queue === null || isSaved(queue) ? view.get(table, key) : null];
  }
}
