/** Loads node:zlib on first use, because it is expensive to load and an agent may not need it at startup. */
import type * as Zlib from 'node:zlib'

let loaded: typeof Zlib | undefined

export function zlib(): typeof Zlib {
  loaded ??= process.getBuiltinModule('node:zlib')
  return loaded
}

/**
 * CRC-32 as in IEEE 802.3.
 * @param before the checksum of the preceding bytes
 */
export function crc32(bytes: Uint8Array, before = 0): number {
  return zlib().crc32(bytes, before)
}
