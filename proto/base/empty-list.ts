/** Empties a list on a hot path. `list.length = 0` calls into V8's runtime, and frees the memory that the next use needs. */
export function emptyList(list: unknown[]): void {
  if (list.length > 256) list.length = 0;
  else while (list.length > 0) list.pop();
}
