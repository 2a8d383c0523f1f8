/**
 * The cursor of a page is its last key. A key may be longer than clients and proxies accept in a header, so a long one
 * is replaced by its head and a checksum, by which the next read finds it among the keys with that head. All strings
 * are `byteKey` strings.
 */

/** Percent-encoded, this fits the 4 kB in which nginx by default expects all response headers. */
const HEAD_BYTES = 1024
/** Follows the head. No valid UTF-8 has these bytes, so a client's own key is not taken for a shortened one. */
const MARK = '\xff\xfe'
const CHECKSUM_CHARS = 16

export function cursorOf(key: string): string {
  return key.length <= HEAD_BYTES ? key : key.slice(0, HEAD_BYTES) + MARK + checksum(key)
}

/** @returns undefined if the cursor is a whole key */
export function headOf(cursor: string): string | undefined {
  const isShortened = cursor.length === HEAD_BYTES + MARK.length + CHECKSUM_CHARS && cursor.startsWith(MARK, HEAD_BYTES)
  return isShortened ? cursor.slice(0, HEAD_BYTES) : undefined
}

/** Two 32-bit multiplicative hashes. Every server must compute the same, so there is no seed. */
function checksum(key: string): string {
  let first = 0x811c9dc5
  let second = key.length
  for (let at = HEAD_BYTES; at < key.length; at++) {
    const byte = key.charCodeAt(at)
    first = Math.imul(first ^ byte, 0x01000193)
    second = Math.imul(second ^ byte, 0x5bd1e995)
    second ^= second >>> 15
  }
  return [first, second].map((half) => (half >>> 0).toString(16).padStart(CHECKSUM_CHARS / 2, '0')).join('')
}
