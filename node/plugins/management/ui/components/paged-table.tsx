/** A table that the browser filters and pages, for long lists that the API returns whole. A page has at most one. */
import { queryValue } from '../address.ts';
import { Filter, matchesFilter, Pager, pageSize } from './list-controls.tsx';
import { Table, type TableProps } from './table.tsx';

/** @param nameOf returns the text that the filter searches */
export function PagedTable<T>({ nameOf, ...table }: TableProps<T> & { nameOf(row: T): string }) {
  if (table.rows.length === 0) return <>{table.empty}</>;
  if (table.rows.length === 1) return <Table {...table} />;
  const rows = table.rows.filter((row) => matchesFilter(nameOf(row)));
  const size = pageSize();
  const page_count = Math.ceil(rows.length / size);
  const page = Math.max(1, Math.min(page_count, Number.parseInt(queryValue('page'), 10) || 1));
  const items = rows.slice((page - 1) * size, page * size);
  const view = [page, size, queryValue('name'), queryValue('use_regex')].join();
  return (
    <div class="list">
      <div class="bar">
        <Filter label={`Filter ${table.label.toLowerCase()}`} />
      </div>
      <Table {...table} rows={items} view={view} empty="Nothing matches the filter." />
      <Pager page={{ items, page, page_count, filtered_count: rows.length, total_count: table.rows.length }} />
    </div>
  );
}
