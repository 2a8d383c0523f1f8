/** What values cost on V8's heap, for the caches that retain them. */

/** Approximate cost of an object's or string's header, and of one property or array item. */
const HEADER_BYTES = 24
const SLOT_BYTES = 8
/** V8 copies shorter substrings, and makes longer ones point into their source. */
const SLICE_LENGTH_MIN = 13
/** The names of fields are shared by all objects. Longer names are the keys of a map, and count. */
const FIELD_NAME_LENGTH_MAX = 32
/** A longer array is estimated from this many items, so that measuring a result costs less than producing it. */
const SAMPLES_MAX = 64

type Views = 'whole' | 'shared'

/**
 * Estimates the heap size of decoded data.
 * @param views whether a byte array counts with the whole buffer that it keeps alive, or shares that with the store
 */
export function sizeOf(value: unknown, views: Views = 'whole'): number {
  if (typeof value === 'string') return value === '' ? 0 : HEADER_BYTES + value.length
  if (typeof value !== 'object' || value === null) return 0
  if (value instanceof Uint8Array) return HEADER_BYTES + (views === 'whole' ? value.buffer : value).byteLength
  if (Array.isArray(value)) return HEADER_BYTES + SLOT_BYTES * value.length + sizeOfItems(value, views)
  let bytes = HEADER_BYTES
  for (const name in value) {
    const field = (value as Record<string, unknown>)[name]
    bytes += field ? SLOT_BYTES + sizeOf(field, views) : SLOT_BYTES
    if (name.length > FIELD_NAME_LENGTH_MAX) bytes += sizeOf(name)
  }
  return bytes
}

function sizeOfItems(items: readonly unknown[], views: Views): number {
  const samples = Math.min(items.length, SAMPLES_MAX)
  const step = items.length / samples
  let bytes = 0
  for (let i = 0; i < samples; i++) bytes += sizeOf(items[Math.floor(i * step)], views)
  return samples === 0 ? 0 : Math.round(bytes * step)
}

/** An equal string that keeps no other alive. A substring retains its whole source, such as a request. */
export function detached(text: string): string {
  // Slicing a concatenation first copies it into one piece.
  return text.length < SLICE_LENGTH_MIN ? text : ` ${text}`.slice(1)
}
