/**
 * Rows omit the empty fields that were added after Consul 1.8, as the wire format does. That saves memory, and makes
 * equal rows structurally identical.
 */

/** Returns the fields that are not empty. */
export function omitEmpty<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isEmpty(value))) as Partial<T>
}

/** A struct is empty if all its fields are. */
function isEmpty(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return !value
  return Array.isArray(value) ? value.length === 0 : Object.values(value).every(isEmpty)
}
