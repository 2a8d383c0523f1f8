/**
 * The records of the KV history as bytes in an arena, so that millions of them cost the garbage collector nothing.
 *
 * Layout, in 32-bit words: the low halves of five 48-bit numbers (`Wide`); their high halves, the bits and the list
 * number; two authors; the value's length plus one (0 for null); five links (`Link`). Then, only if one of them is
 * set, flags, lock index and session; and the value, or the address of its first piece.
 *
 * The arena rounds a large allocation up by as much as a quarter, so a large value is cut into pieces that each fill a
 * size class exactly.
 */
import { Arena, classBytesUpTo } from '../../../base/bytes/arena.ts'
import type { Index, WallMs } from '../../../base/text/units.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'

/** When and by whom a change was made. */
export interface Origin {
  index: Index
  /** Never lower than that of an earlier change. 0 if the change was not recorded. */
  time: WallMs
  /** False if the command had no stamp, so that `time` only orders the change. */
  timed: boolean
  accessor: string
  /** Who had logged in for that token. */
  identity?: string
}

export type PastValue = Pick<DirEntry, 'Value' | 'Flags' | 'LockIndex' | 'Session' | 'CreateIndex'>

/** A change of a key, with the version that it replaced. The key's newest version is in the `kvs` table only. */
export interface HistoryRecord {
  /** A `byteKey`. */
  key: string
  change: Origin
  /** The change that made the replaced version. Its index is 0 if the key was absent since an unknown time. */
  previous: Origin
  /** Undefined if the key was absent. */
  before: PastValue | undefined
  /** Not a change, but what a purge leaves: nothing before `previous`, which made the current version, is known. */
  purge: boolean
}

export const NONE = -1

const Wide = { index: 0, time: 1, previousIndex: 2, previousTime: 3, createIndex: 4 } as const
/** Links to the key's slot, to its older and newer record, and to the neighbors in the rule's list. */
export const Link = { slot: 11, older: 12, newer: 13, earlier: 14, later: 15 } as const
type LinkWord = (typeof Link)[keyof typeof Link]

const HIGH_BYTE = 20
const BITS_BYTE = 30
const LIST_BYTE = 31
const ACCESSOR = 8
const PREVIOUS_ACCESSOR = 9
const LENGTH = 10
const HEADER_BYTES = 64
const EXTRA_BYTES = 20
const ADDRESS_BYTES = 4
/** Allocations up to this size are rounded to 16 bytes only. */
const EXACT_BYTES_MAX = 512
const TWO_32 = 0x1_0000_0000

const TIMED = 1
const PREVIOUS_TIMED = 2
const PRESENT = 4
const EXTRAS = 8
const PURGE = 16
const DROPPED = 32

export class PackedRecords {
  private readonly arena = new Arena()
  private readonly names = new SharedNames()

  get usedBytes(): number {
    return this.arena.usedBytes
  }

  get packedBytes(): number {
    return this.arena.bytes
  }

  /** @returns whether more may remain */
  compact(): boolean {
    return this.arena.compact()
  }

  /** Copies the record, except for its key. The caller sets the links. */
  add({ change, previous, before, purge }: HistoryRecord, list: number): number {
    const value = before === undefined ? null : before.Value
    const hasExtras = before !== undefined && (before.Flags !== 0n || before.LockIndex !== 0 || before.Session !== '')
    const head = hasExtras ? HEADER_BYTES + EXTRA_BYTES : HEADER_BYTES
    const length = value === null ? 0 : value.length
    const firstPiece = value === null || isInline(head, length) ? NONE : this.addPieces(value)
    const address = this.arena.allocate(sizeOf(head, length))
    const { u8, u32, f64 } = this.arena.page(address)
    const at = this.arena.offset(address)
    const word = at >>> 2
    setWide(u8, u32, at, Wide.index, change.index)
    setWide(u8, u32, at, Wide.time, change.time)
    setWide(u8, u32, at, Wide.previousIndex, previous.index)
    setWide(u8, u32, at, Wide.previousTime, previous.time)
    setWide(u8, u32, at, Wide.createIndex, before === undefined ? 0 : before.CreateIndex)
    u8[at + BITS_BYTE] =
      (change.timed ? TIMED : 0) |
      (previous.timed ? PREVIOUS_TIMED : 0) |
      (before === undefined ? 0 : PRESENT) |
      (hasExtras ? EXTRAS : 0) |
      (purge ? PURGE : 0)
    u8[at + LIST_BYTE] = list
    u32[word + ACCESSOR] = this.names.acquire(change.accessor, change.identity)
    u32[word + PREVIOUS_ACCESSOR] = this.names.acquire(previous.accessor, previous.identity)
    u32[word + LENGTH] = value === null ? 0 : length + 1
    if (hasExtras) {
      const extras = at + HEADER_BYTES
      f64[extras >>> 3] = before.LockIndex
      u32[(extras >>> 2) + 2] = Number(before.Flags & 0xffff_ffffn)
      u32[(extras >>> 2) + 3] = Number(before.Flags >> 32n)
      u32[(extras >>> 2) + 4] = this.names.acquire(before.Session)
    }
    if (firstPiece !== NONE) u32[(at + head) >>> 2] = firstPiece
    else if (value !== null) u8.set(value, at + head)
    return address
  }

  release(address: number): void {
    const head = this.headBytes(address)
    const length = this.valueBytes(address)
    this.names.release(this.word(address, ACCESSOR))
    this.names.release(this.word(address, PREVIOUS_ACCESSOR))
    if (head > HEADER_BYTES) this.names.release(this.word(address, (HEADER_BYTES >>> 2) + 4))
    if (!isInline(head, length)) this.eachPiece(address, (piece) => this.arena.release(piece))
    this.arena.release(address)
  }

  link(address: number, which: LinkWord): number {
    return this.word(address, which) | 0
  }

  setLink(address: number, which: LinkWord, to: number): void {
    this.arena.page(address).u32[(this.arena.offset(address) >>> 2) + which] = to
  }

  list(address: number): number {
    return this.arena.page(address).u8[this.arena.offset(address) + LIST_BYTE]!
  }

  index(address: number): Index {
    return this.wide(address, Wide.index)
  }

  time(address: number): WallMs {
    return this.wide(address, Wide.time)
  }

  valueBytes(address: number): number {
    return Math.max(0, this.word(address, LENGTH) - 1)
  }

  isPurge(address: number): boolean {
    return this.has(address, PURGE)
  }

  isDropped(address: number): boolean {
    return this.has(address, DROPPED)
  }

  markDropped(address: number): void {
    this.arena.page(address).u8[this.arena.offset(address) + BITS_BYTE]! |= DROPPED
  }

  /** The length of the change's identity, which counts as its size: each login may bring another. */
  identityChars(address: number): number {
    return this.names.identityAt(this.word(address, ACCESSOR))?.length ?? 0
  }

  change(address: number): Origin {
    const identity = this.names.identityAt(this.word(address, ACCESSOR))
    return {
      index: this.index(address),
      time: this.time(address),
      timed: this.has(address, TIMED),
      accessor: this.names.at(this.word(address, ACCESSOR)),
      ...(identity !== undefined && { identity }),
    }
  }

  previous(address: number): Origin {
    const identity = this.names.identityAt(this.word(address, PREVIOUS_ACCESSOR))
    return {
      index: this.wide(address, Wide.previousIndex),
      time: this.wide(address, Wide.previousTime),
      timed: this.has(address, PREVIOUS_TIMED),
      accessor: this.names.at(this.word(address, PREVIOUS_ACCESSOR)),
      ...(identity !== undefined && { identity }),
    }
  }

  /** The value is a copy. */
  before(address: number): PastValue | undefined {
    if (!this.has(address, PRESENT)) return undefined
    const CreateIndex = this.wide(address, Wide.createIndex)
    const Value = this.value(address)
    if (!this.has(address, EXTRAS)) return { Value, Flags: 0n, LockIndex: 0, Session: '', CreateIndex }
    const { u32, f64 } = this.arena.page(address)
    const extras = this.arena.offset(address) + HEADER_BYTES
    return {
      Value,
      Flags: (BigInt(u32[(extras >>> 2) + 3]!) << 32n) | BigInt(u32[(extras >>> 2) + 2]!),
      LockIndex: f64[extras >>> 3]!,
      Session: this.names.at(u32[(extras >>> 2) + 4]!),
      CreateIndex,
    }
  }

  private value(address: number): Uint8Array | null {
    if (this.word(address, LENGTH) === 0) return null
    const head = this.headBytes(address)
    const length = this.valueBytes(address)
    const value = allocateValue(length)
    const copy = (from: number, skip: number, to: number, bytes: number) => {
      const at = this.arena.offset(from) + skip
      value.set(this.arena.page(from).u8.subarray(at, at + bytes), to)
    }
    if (isInline(head, length)) copy(address, head, 0, length)
    else this.eachPiece(address, (piece, from, bytes) => copy(piece, ADDRESS_BYTES, from, bytes))
    return value
  }

  /** A piece is the address of the next one and a part of the value. @returns the address of the first */
  private addPieces(value: Uint8Array, from = 0): number {
    const bytes = pieceBytes(value.length - from)
    const next = from + bytes < value.length ? this.addPieces(value, from + bytes) : NONE
    const piece = this.arena.allocate(ADDRESS_BYTES + bytes)
    const { u8, u32 } = this.arena.page(piece)
    const at = this.arena.offset(piece)
    u8.set(value.subarray(from, from + bytes), at + ADDRESS_BYTES)
    u32[at >>> 2] = next
    return piece
  }

  private eachPiece(address: number, visit: (piece: number, from: number, bytes: number) => void): void {
    const length = this.valueBytes(address)
    let piece = this.word(address, this.headBytes(address) >>> 2)
    for (let from = 0; from < length;) {
      const bytes = pieceBytes(length - from)
      const next = this.word(piece, 0)
      visit(piece, from, bytes)
      from += bytes
      piece = next
    }
  }

  private headBytes(address: number): number {
    return this.has(address, EXTRAS) ? HEADER_BYTES + EXTRA_BYTES : HEADER_BYTES
  }

  private has(address: number, bit: number): boolean {
    return (this.arena.page(address).u8[this.arena.offset(address) + BITS_BYTE]! & bit) !== 0
  }

  private word(address: number, which: number): number {
    return this.arena.page(address).u32[(this.arena.offset(address) >>> 2) + which]!
  }

  private wide(address: number, which: number): number {
    const { u8, u32 } = this.arena.page(address)
    const at = this.arena.offset(address)
    const high = at + HIGH_BYTE + 2 * which
    return u32[(at >>> 2) + which]! + (u8[high]! | (u8[high + 1]! << 8)) * TWO_32
  }
}

function setWide(u8: Uint8Array, u32: Uint32Array, at: number, which: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  u32[(at >>> 2) + which] = value - high * TWO_32
  u8[at + HIGH_BYTE + 2 * which] = high
  u8[at + HIGH_BYTE + 2 * which + 1] = high >>> 8
}

const isInline = (head: number, length: number): boolean => head + length <= EXACT_BYTES_MAX
const sizeOf = (head: number, length: number): number => head + (isInline(head, length) ? length : ADDRESS_BYTES)

/** How many of the value's remaining bytes the next piece holds. */
function pieceBytes(left: number): number {
  return ADDRESS_BYTES + left <= EXACT_BYTES_MAX ? left : classBytesUpTo(ADDRESS_BYTES + left) - ADDRESS_BYTES
}

const POOL_BYTES = 16 * 1024
const POOLED_BYTES_MAX = 1024
let pool = new Uint8Array(0)
let pooled = 0

/** Small values share a buffer, since a typed array with its own costs ten times as much. */
function allocateValue(length: number): Uint8Array {
  if (length > POOLED_BYTES_MAX) return new Uint8Array(length)
  if (pooled + length > pool.length) {
    pool = new Uint8Array(POOL_BYTES)
    pooled = 0
  }
  pooled += length
  return pool.subarray(pooled - length, pooled)
}

/** After a logout, another token can get the same accessor ID, and must not inherit the identity. */
const sharedKey = (name: string, identity: string | undefined) =>
  identity === undefined ? name : `${name}\n${identity}`

/** Numbers the accessor and session IDs, each of which many records have, with the identities of logins. "" is 0. */
class SharedNames {
  private readonly numbers = new Map<string, number>()
  private readonly names: string[] = ['']
  private readonly identities = new Map<number, string>()
  private readonly uses: number[] = [0]
  private readonly unused: number[] = []

  at(number: number): string {
    return this.names[number]!
  }

  identityAt(number: number): string | undefined {
    return this.identities.get(number)
  }

  acquire(name: string, identity?: string): number {
    if (name === '') return 0
    const key = sharedKey(name, identity)
    let number = this.numbers.get(key)
    if (number === undefined) {
      number = this.unused.pop() ?? this.names.length
      this.numbers.set(key, number)
      if (identity !== undefined) this.identities.set(number, identity)
      this.names[number] = name
      this.uses[number] = 0
    }
    this.uses[number]! += 1
    return number
  }

  release(number: number): void {
    if (number === 0 || --this.uses[number]! > 0) return
    this.numbers.delete(sharedKey(this.names[number]!, this.identities.get(number)))
    this.identities.delete(number)
    this.names[number] = ''
    this.unused.push(number)
  }
}
