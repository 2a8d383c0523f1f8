/**
 * Definitions shared by the MessagePack writer, reader and stream scanner: errors, and lookup tables for a value's
 * first byte.
 */

const EXCEEDED_LIMITS = ['too-many', 'too-deep', 'too-wide', 'too-long', 'too-much-text'] as const

export type ExceededLimit = (typeof EXCEEDED_LIMITS)[number]

export const isExceededLimit = (reason: MsgpackErrorReason): reason is ExceededLimit =>
  (EXCEEDED_LIMITS as readonly string[]).includes(reason)

export type MsgpackErrorReason =
  /** The input ends inside a value; more bytes may complete it. */
  | 'truncated'
  /** A byte that cannot start a value in this dialect. */
  | 'malformed'
  /** A value whose type does not match the field's. */
  | 'mismatch'
  /** A number out of the field's range. */
  | 'range'
  /** A limit on nesting depth or decoded size was exceeded. */
  | 'too-large'
  /** A request exceeds one of its `ReadLimits`. */
  | ExceededLimit

export class MsgpackError extends Error {
  override name = 'MsgpackError'
  readonly reason: MsgpackErrorReason
  /** Offset of the offending byte in the input. */
  readonly at: number
  constructor(reason: MsgpackErrorReason, message: string, at: number) {
    super(`msgpack: ${message} at byte ${at}`)
    this.reason = reason
    this.at = at
  }
}

/** Kinds of values, which determine what a length counts: bytes, elements or pairs. */
export const RAW = 1
export const LIST = 2
export const MAP = 3
export const BAD = 0
/**
 * Indexed by a value's first byte: `lengthBytes << 4 | kind`, where `lengthBytes` is the size of its length field and
 * `kind` is RAW, LIST or MAP. BAD for an invalid first byte.
 */
export const SHAPES = new Uint8Array(256).fill(RAW)
/** Indexed by a value's first byte: the value's length, for types that have no length field. */
export const FIXED = new Uint8Array(256)

for (let i = 0; i < 16; i++) {
  SHAPES[0x80 + i] = MAP
  SHAPES[0x90 + i] = LIST
  FIXED[0x80 + i] = i
  FIXED[0x90 + i] = i
}
for (let i = 0; i < 32; i++) FIXED[0xa0 + i] = i
for (const bad of [0xc1, 0xc7, 0xc8, 0xc9, 0xd4, 0xd5, 0xd6, 0xd7, 0xd8]) SHAPES[bad] = BAD
for (const [code, size] of [
  [0xca, 4],
  [0xcb, 8],
  [0xcc, 1],
  [0xcd, 2],
  [0xce, 4],
  [0xcf, 8],
  [0xd0, 1],
  [0xd1, 2],
  [0xd2, 4],
  [0xd3, 8],
] as const)
  FIXED[code] = size
for (const [code, lengthBytes, kind] of [
  [0xc4, 1, RAW],
  [0xc5, 2, RAW],
  [0xc6, 4, RAW],
  [0xd9, 1, RAW],
  [0xda, 2, RAW],
  [0xdb, 4, RAW],
  [0xdc, 2, LIST],
  [0xdd, 4, LIST],
  [0xde, 2, MAP],
  [0xdf, 4, MAP],
] as const)
  SHAPES[code] = (lengthBytes << 4) | kind
