/**
 * Go strings in JavaScript. A Go string is an arbitrary byte sequence, usually but not always UTF-8, and Consul
 * preserves the bytes it receives. We use JavaScript strings and map each invalid byte to a lone low surrogate,
 * U+DC80..U+DCFF (like Python's "surrogateescape"), so the conversion is lossless.
 */

const ESCAPE_BASE = 0xdc00
/** Keeps a call's arguments well within the stack. */
const ARGUMENTS_MAX = 4096
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()
const NOT_ASCII = /[^\0-\x7f]/

export function isAscii(text: string): boolean {
  return !NOT_ASCII.test(text)
}

/** Decodes bytes losslessly. */
export function textFromBytes(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes)
  } catch {
    return escapeInvalid(bytes)
  }
}

/** Whether `bytesFromText` would return more than `max` bytes. */
export function exceedsBytes(text: string, max: number): boolean {
  return text.length > max || (text.length * 3 > max && bytesFromText(text).length > max)
}

/** Inverse of `textFromBytes`. */
export function bytesFromText(text: string): Uint8Array {
  if (text.isWellFormed()) return encoder.encode(text)
  // The encoder writes U+FFFD for each lone surrogate. Those that stand for a byte are replaced by it, in place.
  const bytes = encoder.encode(text)
  let from = 0
  let to = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.codePointAt(i)!
    if (code >= ESCAPE_BASE + 0x80 && code <= ESCAPE_BASE + 0xff) {
      bytes[to++] = code - ESCAPE_BASE
      from += 3
      continue
    }
    if (code > 0xffff) i += 1
    const end = from + (code < 0x80 ? 1 : code < 0x800 ? 2 : code <= 0xffff ? 3 : 4)
    while (from < end) bytes[to++] = bytes[from++]!
  }
  return bytes.slice(0, to)
}

/** Replaces invalid UTF-8 bytes with U+FFFD for display, as Go's JSON encoder does. */
export function printable(text: string): string {
  return text.toWellFormed()
}

/**
 * Returns a key with one character per byte, so that `<` compares in byte order. ASCII text is unchanged. This is
 * needed because JavaScript compares UTF-16 code units, whose order differs from UTF-8's above U+FFFF.
 */
export function byteKey(text: string): string {
  return isAscii(text) ? text : fromCodeUnits(bytesFromText(text))
}

/** Inverse of `byteKey`. */
export function textFromByteKey(key: string): string {
  if (isAscii(key)) return key
  const bytes = new Uint8Array(key.length)
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i)
  return textFromBytes(bytes)
}

function fromCodeUnits(units: Uint8Array | Uint16Array): string {
  let out = ''
  // A plain array becomes a call's arguments several times as fast as a typed one.
  const codes: number[] = []
  for (let at = 0; at < units.length; at += ARGUMENTS_MAX) {
    const count = Math.min(ARGUMENTS_MAX, units.length - at)
    for (let i = 0; i < count; i++) codes[i] = units[at + i]!
    codes.length = count
    out += String.fromCharCode(...codes)
  }
  return out
}

/** Length of the valid UTF-8 sequence at `at` (RFC 3629 section 4), or 0. */
function sequenceLength(bytes: Uint8Array, at: number): number {
  const lead = bytes[at]!
  if (lead < 0x80) return 1
  const length =
    lead >= 0xc2 && lead <= 0xdf ? 2 : lead >= 0xe0 && lead <= 0xef ? 3 : lead >= 0xf0 && lead <= 0xf4 ? 4 : 0
  if (length === 0 || at + length > bytes.length) return 0
  const second = bytes[at + 1]!
  const low = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80
  const high = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf
  if (second < low || second > high) return 0
  for (let i = 2; i < length; i++) if ((bytes[at + i]! & 0xc0) !== 0x80) return 0
  return length
}

function escapeInvalid(bytes: Uint8Array): string {
  const units = new Uint16Array(bytes.length)
  let count = 0
  for (let at = 0; at < bytes.length;) {
    const length = sequenceLength(bytes, at)
    const lead = bytes[at++]!
    let code = length === 0 ? ESCAPE_BASE + lead : length === 1 ? lead : lead & (0x7f >> length)
    for (let i = 1; i < length; i++) code = (code << 6) | (bytes[at++]! & 0x3f)
    if (code > 0xffff) {
      units[count++] = 0xd7c0 + (code >> 10)
      code = 0xdc00 + (code & 0x3ff)
    }
    units[count++] = code
  }
  return fromCodeUnits(units.subarray(0, count))
}

/**
 * Case-folds a name or ID for comparison. Lowercases each code point independently, like Go's `strings.ToLower`
 * (JavaScript's is context-sensitive). All invalid UTF-8 bytes compare equal.
 */
export function fold(text: string): string {
  if (text.length <= LONG_NAME_CHARS) return CHANGED_BY_FOLDING.test(text) ? foldNow(text) : text
  if (lastLong.text !== text) lastLong = { text, folded: foldNow(text) }
  return lastLong.folded
}

const CHANGED_BY_FOLDING = /[A-Z\x80-\uffff]/
const LONG_NAME_CHARS = 4096
/** A request looks a name up in several tables, and folding two megabytes takes tens of milliseconds. */
let lastLong = { text: '', folded: '' }

function foldNow(text: string): string {
  if (isAscii(text)) return text.toLowerCase()
  return byteKey(lowerIrregular(text.toWellFormed()).toLowerCase())
}

/** JavaScript lowercases only U+0130 to two code points, of which Go returns the first, and only U+03A3 by context. */
function lowerIrregular(text: string): string {
  if (!/[\u0130\u03a3]/.test(text)) return text
  // `replace` allocates for each match, which takes several times as long.
  const units = new Uint16Array(text.length)
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    units[i] = code === 0x130 ? 0x69 : code === 0x3a3 ? 0x3c3 : code
  }
  return fromCodeUnits(units)
}

/** One character for each byte of the text, for Node's HTTP clients, which write headers as Latin-1. */
export function utf8AsLatin1(text: string): string {
  return isAscii(text) ? text : Array.from(bytesFromText(text), (byte) => String.fromCharCode(byte)).join('')
}
