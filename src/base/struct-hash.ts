/**
 * 64-bit hashes of structured values, compatible with mitchellh/hashstructure over FNV-1. They do not depend on the
 * order of fields or map keys. Consul uses them to detect changed content.
 */
import { detached } from './heap-size.ts'
import { bytesFromText } from './text.ts'

const OFFSET_HIGH = 0xcbf2_9ce4
const OFFSET_LOW = 0x8422_2325
/** The FNV prime is 2^40 + PRIME_LOW. */
const PRIME_LOW = 0x1b3
const TWO_32 = 0x1_0000_0000

/** Computes in 32-bit halves, because a BigInt operation per byte is 30 times slower. */
export function fnv1(bytes: Uint8Array): bigint {
  let high = OFFSET_HIGH
  let low = OFFSET_LOW
  for (let i = 0; i < bytes.length; i++) {
    const product = low * PRIME_LOW
    high = (Math.imul(high, PRIME_LOW) + Math.floor(product / TWO_32) + (low << 8)) >>> 0
    low = (Math.imul(low, PRIME_LOW) ^ bytes[i]!) >>> 0
  }
  return (BigInt(high) << 32n) | BigInt(low)
}

const HASH_CACHE = new Map<string, bigint>()
/** Exceeds the number of field and type names. */
const HASH_CACHE_MAX = 4096
/** Longer texts are values, which rarely recur. */
const CACHED_LENGTH_MAX = 64

export function hashText(text: string): bigint {
  if (text.length > CACHED_LENGTH_MAX) return fnv1(bytesFromText(text))
  const cached = HASH_CACHE.get(text)
  if (cached !== undefined) return cached
  const hash = fnv1(bytesFromText(text))
  if (HASH_CACHE.size >= HASH_CACHE_MAX) HASH_CACHE.clear()
  HASH_CACHE.set(detached(text), hash)
  return hash
}

/** Hashes an integer as `byteCount` little-endian bytes. */
export function hashInt(value: number | bigint, byteCount: 1 | 4 | 8 = 8): bigint {
  const view = new DataView(new ArrayBuffer(8))
  view.setBigInt64(0, BigInt.asIntN(64, BigInt(value)), true)
  return fnv1(new Uint8Array(view.buffer, 0, byteCount))
}

export function hashFloat(value: number, byteCount: 4 | 8): bigint {
  const view = new DataView(new ArrayBuffer(8))
  if (byteCount === 4) view.setFloat32(0, value, true)
  else view.setFloat64(0, value, true)
  return fnv1(new Uint8Array(view.buffer, 0, byteCount))
}

/** Combines two hashes; the order matters. */
export function hashPair(first: bigint, second: bigint): bigint {
  const view = new DataView(new ArrayBuffer(16))
  view.setBigUint64(0, first, true)
  view.setBigUint64(8, second, true)
  return fnv1(new Uint8Array(view.buffer))
}

export function hashList(items: readonly bigint[]): bigint {
  return items.reduce((sum, item) => hashPair(sum, item), 0n)
}

export function hashMap(entries: Iterable<readonly [key: bigint, value: bigint]>): bigint {
  let sum = 0n
  for (const [key, value] of entries) sum ^= hashPair(key, value)
  return sum
}

/** @param name the Go type name */
export function hashStruct(name: string, fields: Iterable<readonly [name: string, value: bigint]>): bigint {
  let sum = hashText(name)
  for (const [field, value] of fields) sum ^= hashPair(hashText(field), value)
  return sum
}
