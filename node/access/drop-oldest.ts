/** Limits the size of a map or set whose keys come from clients: deletes the entries that were inserted first. */
export function dropOldest<K>(entries: Map<K, unknown> | Set<K>, sizeMax: number): void {
  if (entries.size <= sizeMax) return;
  for (const key of entries.keys()) {
    entries.delete(key);
    if (entries.size <= sizeMax) return;
  }
}
