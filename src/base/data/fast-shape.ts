/**
 * V8 turns an object that gets more than about 16 properties by computed names into a hash table, which takes several
 * times the memory and makes every access and copy slow. It does not if another object already has that sequence of
 * names.
 */
const examples = new WeakMap<readonly string[], object>()

/** Keeps objects that get these properties in this order compact, for as long as `names` is referenced. */
export function declareShape(names: readonly string[]): void {
  if (!examples.has(names)) examples.set(names, Object.fromEntries(names.map((name) => [name, null])))
}
