/** Keeps the rows of a table in place while the user points at them or has the keyboard focus in them. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { revision } from '../api/client.ts';

interface SteadyRow<T> {
  readonly key: string;
  readonly row: T;
  /** The latest data does not have this row. It is only shown so that the rows below it do not move. */
  readonly isGone: boolean;
}

/**
 * Returns the rows to show, and the event handlers of the table body. Figures are always current; new rows are added at
 * the end. After a change by the user, the rows move immediately, because the user expects to see its effect.
 *
 * @param view identifies filter, order and page. The rows of another view replace the current rows.
 */
export function useSteadyRows<T>(rows: readonly T[], keyOf: (row: T) => string, view: unknown) {
  const hasPointer = useSignal(false);
  const hasFocus = useSignal(false);
  const last = useRef<{ view: unknown; shown: readonly SteadyRow<T>[] }>({ view, shown: [] });
  useLayoutEffect(() => {
    hasPointer.value = false;
    hasFocus.value = false;
  }, [revision.value]);

  const latest = rows.map((row) => ({ key: keyOf(row), row, isGone: false }));
  const isHeld = (hasPointer.value || hasFocus.value) && last.current.view === view;
  last.current = { view, shown: isHeld ? inPlace(last.current.shown, latest) : latest };
  const handlers = {
    onPointerMove: (event: Event) => (hasPointer.value = matches(event, ':not(dialog, dialog *)')),
    onPointerLeave: () => (hasPointer.value = false),
    onKeyUp: (event: KeyboardEvent) => (hasFocus.value ||= event.key !== 'Enter' && matches(event, ':not(dialog *)')),
    onFocusOut: (event: FocusEvent & { currentTarget: Element }) => {
      if (!(event.relatedTarget instanceof Node && event.currentTarget.contains(event.relatedTarget)))
        hasFocus.value = false;
    },
  };
  return { shown: last.current.shown, handlers };
}

function matches({ target }: Event, selector: string): boolean {
  return target instanceof Element && target.matches(selector);
}

/** Limits the growth of a table whose rows are replaced all the time, such as short-lived connections. */
const GONE_ROWS_MAX = 100;

function inPlace<T>(held: readonly SteadyRow<T>[], latest: readonly SteadyRow<T>[]): readonly SteadyRow<T>[] {
  const added = new Map(latest.map((entry) => [entry.key, entry]));
  const kept = held.map((entry) => added.get(entry.key) ?? { ...entry, isGone: true });
  for (const { key } of held) added.delete(key);
  return [...kept, ...added.values()].slice(0, Math.max(held.length, latest.length + GONE_ROWS_MAX));
}
