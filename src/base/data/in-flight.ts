/**
 * A map and a set that last long, and whose entries last only as long as a request.
 *
 * V8 rehashes a `Map` after a few deletions, and the discarded table keeps its entries and a link to the new one. Once
 * one table is in the old generation, all later ones count as live in young collections. So every request would be
 * promoted, with all that it refers to, and wait for a full collection. Copying the entries to a new `Map` now and then
 * ends that chain.
 */

/** Additions between two copies, besides one per entry. A young collection comes every few hundred requests. */
const ADDITIONS_MIN = 64

export class InFlightMap<K, V> {
  #entries = new Map<K, V>()
  #additionsLeft = ADDITIONS_MIN

  get size(): number {
    return this.#entries.size
  }

  has(key: K): boolean {
    return this.#entries.has(key)
  }

  get(key: K): V | undefined {
    return this.#entries.get(key)
  }

  set(key: K, value: V): void {
    if (--this.#additionsLeft < 0) this.#renew(new Map(this.#entries))
    this.#entries.set(key, value)
  }

  delete(key: K): boolean {
    return this.#entries.delete(key)
  }

  clear(): void {
    this.#renew(new Map())
  }

  /** In the order of addition. Entries may be deleted meanwhile; those that are added meanwhile may be missed. */
  *keys(): Generator<K> {
    for (const key of this.#entries.keys()) if (this.#entries.has(key)) yield key
  }

  *values(): Generator<V> {
    for (const key of this.keys()) yield this.#entries.get(key)!
  }

  *[Symbol.iterator](): Generator<[K, V]> {
    for (const key of this.keys()) yield [key, this.#entries.get(key)!]
  }

  #renew(entries: Map<K, V>): void {
    this.#entries = entries
    this.#additionsLeft = ADDITIONS_MIN + entries.size
  }
}

export class InFlightSet<T> {
  readonly #members = new InFlightMap<T, true>()

  get size(): number {
    return this.#members.size
  }

  has(member: T): boolean {
    return this.#members.has(member)
  }

  add(member: T): void {
    this.#members.set(member, true)
  }

  delete(member: T): boolean {
    return this.#members.delete(member)
  }

  clear(): void {
    this.#members.clear()
  }

  [Symbol.iterator](): Generator<T> {
    return this.#members.keys()
  }
}
