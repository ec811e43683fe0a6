/** Lists on the data plane that mostly have one item. The first `push` into an empty array allocates 17 slots. */

/** Returns `list` with one more item. */
export function pushed<T>(list: T[] | null, item: T): T[] {
  if (list === null || list.length === 0) return [item];
  list.push(item);
  return list;
}
