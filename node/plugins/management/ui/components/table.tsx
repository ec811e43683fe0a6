/** A table with typed columns, totals, sort buttons, and rows that can be folded out. */
import { type ComponentChildren, Fragment } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useSteadyRows } from './steady-rows.ts';

export interface Column<T> {
  /** Unique within the table. */
  readonly title: string;
  cell(row: T): ComponentChildren;
  /** Aligned to the right, and sorted in descending order first. */
  readonly isNumber?: boolean;
  /** Text that may take several lines. */
  readonly isWrapped?: boolean;
  /** For a column of buttons: only screen readers get the title. */
  readonly isTitleHidden?: boolean;
  /** Replaces the title in the head of the table. */
  readonly head?: ComponentChildren;
  /** Columns with priority 3 are hidden below 1200 pixels, and those with priority 2 below 768 pixels. */
  readonly priority?: 1 | 2 | 3;
  /** The cell below the rows. */
  total?(rows: readonly T[]): ComponentChildren;
  /** In a `List`: the key by which the server sorts. */
  readonly sort?: string;
  /** In a `List`: formats the sum of `sort` over all pages, which the server computes. It replaces `total`. */
  formatTotal?(sum: number | undefined): ComponentChildren;
  /** In a `List`: the keys that `cell` reads. Default: `sort`. */
  readonly fields?: readonly string[];
  /** In a `List`: hidden until the user chooses it. */
  readonly isOptional?: boolean;
}

export interface Order {
  readonly key: string;
  readonly isReverse: boolean;
}

export interface TableProps<T> {
  /** The name for screen readers. */
  readonly label: string;
  readonly columns: readonly Column<T>[];
  readonly rows: readonly T[];
  keyOf(row: T): string;
  /** Shown instead of a table without rows. */
  readonly empty?: ComponentChildren;
  /** Returns the content of a wide row below the row, or null. */
  detail?(row: T): ComponentChildren;
  /** Changes when the user asks for other rows, see `useSteadyRows`. */
  readonly view?: unknown;
  readonly totalLabel?: string;
  readonly sorting?: { readonly order: Order; onChange(order: Order): void } | undefined;
}

export function Table<T>(props: TableProps<T>) {
  const { label, columns, rows, empty = 'None', totalLabel = 'Total' } = props;
  const { shown, handlers } = useSteadyRows(rows, props.keyOf, props.view);
  if (shown.length === 0) return <div class="dim">{empty}</div>;
  const totalPriorities = columns.filter(({ total }) => total).map(({ priority = 1 }) => priority);
  const labelColumn = columns.find(({ head }) => head === undefined);
  return (
    <Scroll>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => (
              <Head key={column.title} column={column} sorting={props.sorting} />
            ))}
          </tr>
        </thead>
        <tbody {...handlers}>
          {shown.map(({ key, row, isGone }) => {
            const detail = props.detail?.(row);
            return (
              <Fragment key={key}>
                <tr class={isGone ? 'gone' : ''} title={isGone ? 'No longer in this list' : undefined}>
                  {cells(columns, (column) => column.cell(row))}
                </tr>
                {detail && (
                  <tr class="detail">
                    <td colSpan={columns.length}>{detail}</td>
                  </tr>
                )}
              </Fragment>
            );
          })}
        </tbody>
        {totalPriorities.length > 0 && (
          <tfoot class={`p${Math.min(...totalPriorities)}`}>
            <tr>{cells(columns, (column) => column.total?.(rows) ?? (column === labelColumn && totalLabel))}</tr>
          </tfoot>
        )}
      </table>
    </Scroll>
  );
}

/** Adds up a figure for `total`. Missing values count as 0. */
export function sum<T>(rows: readonly T[], figureOf: (row: T) => number | null | undefined): number {
  return rows.reduce((total, row) => total + (figureOf(row) ?? 0), 0);
}

/** Scrolls a table that is too wide, also with the keyboard. Other tables do not scroll, so that their head can stick. */
function Scroll({ children }: { readonly children: ComponentChildren }) {
  const element = useRef<HTMLDivElement>(null);
  const [isTooWide, setTooWide] = useState(false);
  useLayoutEffect(() => {
    const frame = element.current!;
    const observer = new ResizeObserver(() => setTooWide(frame.scrollWidth > frame.clientWidth));
    for (const observed of [frame, ...frame.children]) observer.observe(observed);
    return () => observer.disconnect();
  }, []);
  return (
    <div class="scroll" ref={element} tabIndex={isTooWide ? 0 : undefined}>
      {children}
    </div>
  );
}

function Head<T>({ column, sorting }: Pick<TableProps<T>, 'sorting'> & { readonly column: Column<T> }) {
  const { title, sort: key } = column;
  if (sorting === undefined || key === undefined) {
    return (
      <th scope="col" class={classOf(column)}>
        {column.head ?? <span class={column.isTitleHidden ? 'unseen' : ''}>{title}</span>}
      </th>
    );
  }
  const { order, onChange } = sorting;
  const isSorted = order.key === key;
  const direction = order.isReverse ? 'descending' : 'ascending';
  const isReverse = isSorted ? !order.isReverse : column.isNumber === true;
  return (
    <th scope="col" class={classOf(column)} aria-sort={isSorted ? direction : undefined}>
      <button type="button" onClick={() => onChange({ key, isReverse })}>
        {title}
      </button>
    </th>
  );
}

function cells<T>(columns: readonly Column<T>[], contentOf: (column: Column<T>) => ComponentChildren) {
  return columns.map((column) => (
    <td key={column.title} class={classOf(column)}>
      {contentOf(column)}
    </td>
  ));
}

function classOf<T>({ isNumber, isWrapped, isTitleHidden, priority }: Column<T>): string {
  const names = [(isNumber || isTitleHidden) && 'num', isWrapped && 'wrap', priority && `p${priority}`];
  return names.filter(Boolean).join(' ');
}
