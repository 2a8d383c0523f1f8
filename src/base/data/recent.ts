/**
 * Bounds a map or set to its most recent entries. Unlike in a `BoundedCache`, reads and the memory in use have no
 * effect on what stays, so this also suits pure cores, and records that cannot be computed again.
 */

/** Deletes the entries that were inserted first, until at most `sizeMax` remain. */
export function dropOldest<K>(entries: Map<K, unknown> | Set<K>, sizeMax: number): void {
  while (entries.size > sizeMax) entries.delete(entries.keys().next().value!)
}

/** Stores the value as the newest entry, even if the map has the key already. */
export function setNewest<K, V>(map: Map<K, V>, key: K, value: NoInfer<V>, sizeMax: number): void {
  map.delete(key)
  map.set(key, value)
  dropOldest(map, sizeMax)
}
