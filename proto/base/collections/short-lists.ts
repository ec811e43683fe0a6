/** Lists on the data plane that mostly have one item. The first `push` into an empty array allocates 17 slots. */

const FILLER = {};

/** Returns an empty list with room for two items. It keeps that room when it is emptied by `pop`. */
export function shortList<T extends object>(): T[] {
  const list = [FILLER, FILLER];
  list.pop();
  list.pop();
  return list as T[]; // it is empty
}

/** The value of lists that are mostly empty, and grow only by `pushed`. An empty array of their own takes 32 bytes. */
export const NO_ITEMS: readonly never[] = [];

/** Returns `list` with one more item. It changes `list`, unless that is empty. */
export function pushed<T>(list: readonly T[] | null, item: T): T[] {
  if (list === null || list.length === 0) return [item];
  const own = list as T[]; // only the empty list is shared
  own.push(item);
  return own;
}
