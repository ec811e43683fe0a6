/** Replaces the figures of copied queues with those of the broker that serves them. */
import type { CopiedVhost } from '../../broker/topology/copied-vhost.ts';
import type { Cell, Table } from '../table.ts';

/** Returns whether a column or key of a queue describes its messages or consumers. */
export function isFigure(name: string): boolean {
  return /^(message|consumer|total_|(first|committed)_offset$|head_message|oldest_ready|idle_since|condition)/.test(
    name,
  );
}

/** A figure is empty if it is unknown, or if the table has no column `name`. */
export function withServedFigures(table: Table, copy: CopiedVhost): Table {
  const { columns } = table;
  const nameAt = columns.indexOf('name');
  async function* rows(): AsyncGenerator<readonly Cell[]> {
    const served = nameAt >= 0 && columns.some(isFigure) ? await copy.queues() : null;
    for await (const cells of table.rows) {
      const figures = served?.get(String(cells[nameAt]));
      yield columns.map((name, i) => (isFigure(name) ? figures?.[name] : cells[i]) ?? null);
    }
  }
  return {
    columns,
    rows: rows(),
    get notes() {
      return [
        ...table.notes,
        `${copy.reason}. Counts are those of the old broker, or empty; consumers are not listed.`,
      ];
    },
  };
}
