/**
 * Rows leave out what came after Consul 1.8 where it says nothing, as the wire does: there are many rows, and two that say
 * the same shall look the same.
 */

/** The fields that say something. */
export function omitEmpty<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !saysNothing(value))) as Partial<T>
}

/** A structure too, where none of its fields says anything. */
function saysNothing(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return !value
  return Array.isArray(value) ? value.length === 0 : Object.values(value).every(saysNothing)
}
