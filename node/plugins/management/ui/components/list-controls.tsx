/** The controls around a `List`: filter, choice of columns, and pages. */
import type { Signal } from '@preact/signals';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { queryValue, setQuery } from '../address.ts';
import { formatCount } from '../format.ts';
import { Button } from './buttons.tsx';
import { DialogButton } from './dialog.tsx';
import { Select } from './form.tsx';
import type { Column } from './table.tsx';

/** The response to a list request with the parameter `page`. */
export interface ListPage<T> {
  readonly items: readonly T[];
  readonly filtered_count: number;
  readonly total_count: number;
  readonly page: number;
  readonly page_count: number;
  readonly totals?: Readonly<Record<string, number>>;
}

/** Whether a column is shown, by title. Has only the columns that the user has changed. */
export type ColumnChoice = Readonly<Record<string, boolean>>;

const PAGE_SIZES = [50, 100, 250, 500] as const;
const TYPING_PAUSE_MS = 150;

/** Returns `text` once the user has stopped typing, so that not every key causes a request. */
export function useSettled(text: string, pauseMs = TYPING_PAUSE_MS): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), pauseMs);
    return () => clearTimeout(timer);
  }, [text, pauseMs]);
  return settled;
}

/** Edits a parameter of the address. The key `/` focuses the first search box of a page. */
export function SearchBox(props: { readonly parameter: string; readonly label: string; readonly placeholder: string }) {
  const { parameter, label, placeholder } = props;
  const value = queryValue(parameter);
  const [text, setText] = useState(value);
  useLayoutEffect(() => setText(value), [value]);
  useLayoutEffect(() => {
    if (text === value) return undefined;
    const timer = setTimeout(() => setQuery({ [parameter]: text, page: null }), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text, value]);
  return (
    <input
      type="search"
      aria-label={label}
      aria-keyshortcuts={parameter === 'name' ? '/' : undefined}
      placeholder={placeholder}
      value={text}
      onInput={(event) => setText(event.currentTarget.value)}
    />
  );
}

/** Edits the parameters `name` and `use_regex`. */
export function Filter({ label }: { readonly label: string }) {
  const isRegex = queryValue('use_regex') === 'true';
  return (
    <>
      <SearchBox parameter="name" label={label} placeholder="Filter by name" />
      <label class="check dim">
        <input
          type="checkbox"
          checked={isRegex}
          onChange={() => setQuery({ use_regex: !isRegex || null, page: null })}
        />
        Regex
      </label>
    </>
  );
}

/** Applies the `Filter` in the browser, for lists that the API does not filter. */
export function matchesFilter(name: string): boolean {
  const text = queryValue('name');
  if (queryValue('use_regex') !== 'true') return name.toLowerCase().includes(text.toLowerCase());
  try {
    return new RegExp(text, 'i').test(name);
  } catch {
    return false; // expected: the expression is not complete yet
  }
}

/** Returns the columns to show. A column that the user has chosen is shown on narrow screens too. */
export function chosenColumns<T>(columns: readonly Column<T>[], choice: ColumnChoice): readonly Column<T>[] {
  return columns
    .filter((column) => isChosen(column, choice))
    .map((column) => (choice[column.title] ? { ...column, priority: 1 } : column));
}

export function ColumnChooser<T>({
  columns,
  choice,
}: {
  readonly columns: readonly Column<T>[];
  readonly choice: Signal<ColumnChoice>;
}) {
  const toggle = (column: Column<T>): void => {
    choice.value = { ...choice.value, [column.title]: !isChosen(column, choice.value) };
  };
  return (
    <DialogButton text="Columns" kind="quiet">
      <div class="fields">
        {columns.slice(1).map((column) => (
          <label class="check" key={column.title}>
            <input type="checkbox" checked={isChosen(column, choice.value)} onChange={() => toggle(column)} />
            {column.title}
          </label>
        ))}
      </div>
      <form method="dialog" class="bar buttons">
        <Button onClick={() => (choice.value = {})}>Reset</Button>
        <button type="submit" class="primary">
          Done
        </button>
      </form>
    </DialogButton>
  );
}

export function pageSize(): number {
  return PAGE_SIZES.find((size) => String(size) === queryValue('page_size')) ?? PAGE_SIZES[0];
}

export function Pager({ page: { page, page_count, filtered_count } }: { readonly page: ListPage<unknown> }) {
  if (filtered_count <= PAGE_SIZES[0]) return null;
  const button = (text: string, target: number) => (
    <Button
      isDisabled={target === page || target < 1 || target > page_count}
      onClick={() => setQuery({ page: target })}
    >
      {text}
    </Button>
  );
  return (
    <nav class="bar pager" aria-label="Pages">
      {button('First', 1)}
      {button('Previous', page - 1)}
      {button('Next', page + 1)}
      {button('Last', page_count)}
      <span class="dim">
        Page {formatCount(page)} of {formatCount(page_count)}
      </span>
      <div class="end">
        <Select<number>
          aria-label="Rows per page"
          options={PAGE_SIZES.map((size) => [size, `${size} rows`])}
          value={pageSize()}
          onChange={(size) => setQuery({ page_size: size, page: null })}
        />
      </div>
    </nav>
  );
}

function isChosen<T>({ title, isOptional }: Column<T>, choice: ColumnChoice): boolean {
  return choice[title] ?? !isOptional;
}
