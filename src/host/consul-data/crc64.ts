/**
 * CRC-64/ECMA as in Go's hash/crc64, which hashicorp/raft uses for snapshots. Uses slicing-by-8, with each value held
 * as two 32-bit halves.
 */
const POLYNOMIAL = { high: 0xc96c5795, low: 0xd7870f42 }
const SLICES = 8
const HIGH = new Int32Array(SLICES * 256)
const LOW = new Int32Array(SLICES * 256)

let tablesReady = false

/** Built lazily, since it takes a millisecond. */
function makeTables(): void {
  tablesReady = true
  for (let byte = 0; byte < 256; byte++) {
    let high = 0
    let low = byte
    for (let bit = 0; bit < 8; bit++) {
      const odd = (low & 1) === 1
      low = (low >>> 1) | (high << 31)
      high >>>= 1
      if (!odd) continue
      high ^= POLYNOMIAL.high
      low ^= POLYNOMIAL.low
    }
    HIGH[byte] = high
    LOW[byte] = low
  }
  for (let at = 256; at < SLICES * 256; at++) {
    const high = HIGH[at - 256]!
    const low = LOW[at - 256]!
    HIGH[at] = (high >>> 8) ^ HIGH[low & 0xff]!
    LOW[at] = ((low >>> 8) | (high << 24)) ^ LOW[low & 0xff]!
  }
}

export class Crc64 {
  #high = -1
  #low = -1

  constructor() {
    if (!tablesReady) makeTables()
  }

  update(bytes: Uint8Array): void {
    let high = this.#high
    let low = this.#low
    let at = 0
    for (const end = bytes.length - SLICES; at <= end; at += SLICES) {
      low ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
      high ^= bytes[at + 4]! | (bytes[at + 5]! << 8) | (bytes[at + 6]! << 16) | (bytes[at + 7]! << 24)
      const a = 1792 + (low & 0xff)
      const b = 1536 + ((low >>> 8) & 0xff)
      const c = 1280 + ((low >>> 16) & 0xff)
      const d = 1024 + (low >>> 24)
      const e = 768 + (high & 0xff)
      const f = 512 + ((high >>> 8) & 0xff)
      const g = 256 + ((high >>> 16) & 0xff)
      const h = high >>> 24
      high = HIGH[a]! ^ HIGH[b]! ^ HIGH[c]! ^ HIGH[d]! ^ HIGH[e]! ^ HIGH[f]! ^ HIGH[g]! ^ HIGH[h]!
      low = LOW[a]! ^ LOW[b]! ^ LOW[c]! ^ LOW[d]! ^ LOW[e]! ^ LOW[f]! ^ LOW[g]! ^ LOW[h]!
    }
    for (; at < bytes.length; at++) {
      const byte = (low ^ bytes[at]!) & 0xff
      low = ((low >>> 8) | (high << 24)) ^ LOW[byte]!
      high = (high >>> 8) ^ HIGH[byte]!
    }
    this.#high = high
    this.#low = low
  }

  /** Big-endian, like Go's `Sum`. */
  sum(): Buffer {
    const out = Buffer.alloc(8)
    out.writeUInt32BE(~this.#high >>> 0, 0)
    out.writeUInt32BE(~this.#low >>> 0, 4)
    return out
  }
}
