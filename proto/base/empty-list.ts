/** Empties a short list on a hot path. `length = 0` would release its memory, which the next `push` allocates again. */

export function emptyList(list: unknown[]): void {
  while (list.length > 0) list.pop();
}
