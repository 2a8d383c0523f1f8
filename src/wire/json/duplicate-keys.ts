/**
 * Handles duplicate keys in a JSON object. Go decodes each occurrence into the same struct field: the last string wins,
 * while structs and maps are merged. For map keys and untyped values, the last occurrence wins. Source: Go's
 * encoding/json, `Unmarshal`.
 */
import type { Json, JsonObject } from './values.ts'

/** All entries of an object with duplicate keys, in order. The object itself holds the last value of each key. */
const entriesOf = new WeakMap<JsonObject, [string, Json][]>()
/** Cache of merged objects: a resumed decoder must get the same object again. */
const mergedObjects = new WeakMap<JsonObject, JsonObject>()

export const hasDuplicateKeys = (object: JsonObject): boolean => entriesOf.has(object)

/**
 * Marks an object that is being parsed as having duplicate keys.
 * @returns the list to which the parser must append all further entries
 */
export function trackDuplicateKeys(object: JsonObject): [string, Json][] {
  let entries = entriesOf.get(object)
  if (entries === undefined) {
    entries = [...object]
    entriesOf.set(object, entries)
  }
  return entries
}

/** The object to decode a struct from, with the values of duplicate keys merged. */
export function mergeDuplicateKeys(object: JsonObject): JsonObject {
  const entries = entriesOf.get(object)
  if (entries === undefined) return object
  let merged = mergedObjects.get(object)
  if (merged === undefined) {
    merged = new Map([...Map.groupBy(entries, ([name]) => name)].map(([name, all]) => [name, mergeValues(all)]))
    mergedObjects.set(object, merged)
  }
  return merged
}

function mergeValues(entries: [string, Json][]): Json {
  const values = entries.map(([, value]) => value)
  if (values.length > 1 && values.every((value) => value instanceof Map)) {
    const all = values.flatMap((value) => entriesOf.get(value) ?? [...value])
    const joined: JsonObject = new Map(all)
    if (joined.size < all.length) entriesOf.set(joined, all)
    return joined
  }
  // Null leaves a scalar unchanged, but clears an object or array.
  const last = values.findLast((value) => value !== null) ?? null
  return values.at(-1) === null && (last instanceof Map || Array.isArray(last)) ? null : last
}
