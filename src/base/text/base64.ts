/**
 * Base64 decoding compatible with Go's StdEncoding: padding is required, line breaks are skipped, and errors give the
 * byte offset.
 */

export type Decoded = { ok: true; bytes: Uint8Array<ArrayBuffer> } | { ok: false; problem: string }

const GROUP = 4
const WELL_FORMED = /^[A-Za-z0-9+/]*={0,2}$/
const NON_ALPHABET = /[^A-Za-z0-9+/]/
const BREAKS = /[\r\n]+/g

/**
 * Well-formed input goes to Node's native decoder, because requests can carry values of half a megabyte.
 * @param isShortLived the result may be a part of Node's buffer pool, which costs a tenth of a buffer of its own
 */
export function decodeBase64(text: string, isShortLived = false): Decoded {
  const chars = text.replace(BREAKS, '')
  if (chars.length % GROUP === 0 && WELL_FORMED.test(chars)) {
    const { buffer, byteOffset, length } = Buffer.from(chars, 'base64')
    const bytes = new Uint8Array(buffer, byteOffset, length)
    return { ok: true, bytes: isShortLived ? bytes : bytes.slice() }
  }
  return { ok: false, problem: `illegal base64 data at input byte ${offsetWithLineBreaks(text, errorOffset(chars))}` }
}

/**
 * Finds the first invalid character. Valid padding is one or two `=` that complete the last group and end the input.
 */
function errorOffset(chars: string): number {
  const end = chars.search(NON_ALPHABET)
  if (end < 0) return chars.length - (chars.length % GROUP)
  const place = end % GROUP
  if (chars[end] !== '=' || place < 2) return end
  const full = end + GROUP - place
  for (let at = end; at < full; at++) if (chars[at] !== '=') return at
  return full
}

/** Converts an offset that excludes line breaks to an offset in the original text. */
function offsetWithLineBreaks(text: string, index: number): number {
  let before = 0
  for (let at = 0; at < text.length; at++) {
    if (text[at] === '\n' || text[at] === '\r') continue
    if (before === index) return at
    before += 1
  }
  return text.length
}
