/**
 * A hash table from keys to record addresses, using open addressing with linear probing. It stores only numbers; the
 * keys are in the records. Compared with `Map` it needs a third of the memory, has half the cache misses, and is
 * invisible to the garbage collector. It is sharded so that no resize takes long.
 */

/** The record storage, which tells whether the record at `address` has the given key. */
export interface Keyed {
  hasKey(address: number, key: string): boolean
}

const SHARDS_LOG2 = 6
const INITIAL_SLOTS = 16
const EMPTY = 0

/** 32-bit hash: FNV-1a followed by the MurmurHash3 finalizer. */
export function hashKey(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return hash ^ (hash >>> 16)
}

/** One shard. Each slot is two numbers: the hash, and the address plus one (0 marks an empty slot). */
class Shard {
  slots = new Int32Array(INITIAL_SLOTS * 2)
  count = 0

  find(key: string, hash: number, records: Keyed): number {
    const { slots } = this
    const mask = slots.length / 2 - 1
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const address = slots[at * 2 + 1]!
      if (address === EMPTY) return -1
      if (slots[at * 2] === hash && records.hasKey(address - 1, key)) return at
    }
  }

  findAddress(hash: number, address: number): number {
    const { slots } = this
    const mask = slots.length / 2 - 1
    let at = hash & mask
    while (slots[at * 2 + 1] !== address + 1) at = (at + 1) & mask
    return at
  }

  add(hash: number, address: number): void {
    // Keep the load factor at or below 3/4, so that probes stay short.
    if ((this.count + 1) * 8 > this.slots.length * 3) this.resize(this.slots.length * 2)
    this.put(hash, address + 1)
    this.count += 1
  }

  /** Backward-shift deletion, which needs no tombstones. */
  remove(at: number): void {
    const { slots } = this
    const mask = slots.length / 2 - 1
    let gap = at
    for (let next = (gap + 1) & mask; slots[next * 2 + 1] !== EMPTY; next = (next + 1) & mask) {
      const home = slots[next * 2]! & mask
      if (((next - home) & mask) < ((next - gap) & mask)) continue
      slots[gap * 2] = slots[next * 2]!
      slots[gap * 2 + 1] = slots[next * 2 + 1]!
      gap = next
    }
    slots[gap * 2 + 1] = EMPTY
    this.count -= 1
    // Halve the table below a load factor of 1/8.
    if (this.count * 16 < slots.length && slots.length > INITIAL_SLOTS * 2) this.resize(slots.length / 2)
  }

  private put(hash: number, entry: number): void {
    const { slots } = this
    const mask = slots.length / 2 - 1
    let at = hash & mask
    while (slots[at * 2 + 1] !== EMPTY) at = (at + 1) & mask
    slots[at * 2] = hash
    slots[at * 2 + 1] = entry
  }

  private resize(length: number): void {
    const old = this.slots
    this.slots = new Int32Array(length)
    for (let i = 0; i < old.length; i += 2) if (old[i + 1] !== EMPTY) this.put(old[i]!, old[i + 1]!)
  }
}

export class KeyHash {
  private readonly records: Keyed
  private readonly shards: Shard[] = Array.from({ length: 1 << SHARDS_LOG2 }, () => new Shard())

  constructor(records: Keyed) {
    this.records = records
  }

  /** @returns the record's address, or -1 */
  get(key: string, hash: number): number {
    const shard = this.shardOf(hash)
    const at = shard.find(key, hash, this.records)
    return at < 0 ? -1 : shard.slots[at * 2 + 1]! - 1
  }

  /** Adds a key that is not in the table. */
  add(hash: number, address: number): void {
    this.shardOf(hash).add(hash, address)
  }

  /** Points an existing key at `address`. The old record must still be readable. */
  move(key: string, hash: number, address: number): void {
    const shard = this.shardOf(hash)
    shard.slots[shard.find(key, hash, this.records) * 2 + 1] = address + 1
  }

  /** Removes an existing key. Its record must still be readable. */
  remove(key: string, hash: number): void {
    const shard = this.shardOf(hash)
    shard.remove(shard.find(key, hash, this.records))
  }

  /** Removes an existing key by its record's address, without comparing keys. */
  removeAddress(hash: number, address: number): void {
    const shard = this.shardOf(hash)
    shard.remove(shard.findAddress(hash, address))
  }

  private shardOf(hash: number): Shard {
    return this.shards[hash >>> (32 - SHARDS_LOG2)]!
  }
}
