/** Shares one copy of a short byte value that recurs in decoded messages, with one value per hash slot. */
import type { Buffer } from 'node:buffer'

export const INTERNED_BYTES_MAX = 512
const SLOTS = 1024
const table = new Array<Uint8Array | undefined>(SLOTS)

/** @returns a copy of that range, which must not be changed */
export function internedBytes(bytes: Buffer, at: number, size: number): Uint8Array {
  let hash = size
  for (let i = at; i < at + size; i++) hash = (Math.imul(hash, 31) + bytes[i]!) | 0
  const slot = (hash ^ (hash >>> 15)) & (SLOTS - 1)
  const cached = table[slot]
  if (cached !== undefined && cached.length === size) {
    let i = 0
    while (i < size && cached[i] === bytes[at + i]) i += 1
    if (i === size) return cached
  }
  const copy = new Uint8Array(size)
  bytes.copy(copy, 0, at, at + size)
  table[slot] = copy
  return copy
}
