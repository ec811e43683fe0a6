/** Comparisons that put the rows of lists in order. */

export function compareTexts(a: string, b: string): number {
  return a === b ? 0 : a < b ? -1 : 1;
}

/** The default order of lists. */
export function byVhostAndName<T extends { readonly vhost: string; readonly name: string }>(a: T, b: T): number {
  return compareTexts(a.vhost, b.vhost) || compareTexts(a.name, b.name);
}
