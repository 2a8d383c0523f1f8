/**
 * The in-memory `kvs` table. Entries are bytes in an arena, looked up by a hash table and ordered by a tree of keys. A
 * million keys cost the garbage collector only a million strings. Updating a key touches neither the tree nor the heap:
 * it overwrites the bytes in place, unless an open snapshot can see them.
 *
 * Entry layout: create, modify and lock index (three doubles); flags (low, high), value length plus one (0 for null),
 * session length, key length with two flags (32 bits each); key; session; and the value, aligned to four bytes so
 * that it can be copied in words. Only expiring entries have ExpiresAt and Deadline (two doubles), before the value.
 *
 * Large prefixes are deleted in bulk: the tree drops whole nodes, which makes the deletion visible at once. The hash
 * table keeps the addresses for a while, recognized as dead by their pending range, and each later write reclaims some
 * of them.
 */

import { assert } from '../../../base/assert.ts'
import { Arena } from '../../../base/bytes/arena.ts'
import { Page } from '../../../base/bytes/arena-slab.ts'
import { type Cursor, OrderedMap, type OrderedSnapshot, type OrderedView } from '../../../base/data/ordered-map.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { byteKey, isAscii, textFromByteKey } from '../../../base/text/text.ts'
import type { DirEntry } from '../../../model/kv/kv.ts'
import type { EntryHead, PinnedEntries } from '../../../model/txn.ts'
import { hashKey, type Keyed, KeyHash } from '../engine/key-hash.ts'
import { RetiredRecords } from '../engine/retired.ts'
import type { RowMap, RowMapSnapshot } from '../engine/row-map.ts'
import type { DeletedRange, EntriesView } from '../engine/rows.ts'
import { LatestWrites } from './latest-writes.ts'

const HEADER_BYTES = 44
/**
 * Values up to this size are returned as views of a shared page. A typed array with its own buffer costs ten times as
 * much.
 */
const POOLED_BYTES_MAX = 1024
const POOL_BYTES = 16 * 1024
/** Lists share their copy of a value of this size, so that many responses in progress do not multiply it. */
const SHARED_BYTES_MIN = 16 * 1024
/** Arguments of one call of `String.fromCharCode`, which are on the stack. */
const CHARACTERS_PER_CALL = 4096
/** Flag in the key length field: the key is ASCII and needs no decoding. */
const ASCII_KEY = 0x8000_0000
/** Flag in the key length field: the entry has an expiry. */
const EXPIRING = 0x4000_0000
const EXPIRY_BYTES = 16
const KEY_LENGTH = 0x3fff_ffff
/** Releasing a snapshot frees up to this many entries at once, in under a millisecond; later writes free the rest. */
const RECLAIMS_PER_RELEASE = 512

/** Limits of bulk deletion. Tests use smaller ones. */
export interface BulkDeleteLimits {
  /** Minimum number of entries under a prefix for a bulk deletion. */
  entriesMin: number
  /** Number of dead entries that each write reclaims. */
  reclaimPerWrite: number
}

/**
 * At `entriesMin` entries, deleting one by one would take milliseconds. Reclaiming `reclaimPerWrite` entries adds about
 * 50 microseconds to a write.
 */
const BULK_DELETE_LIMITS: BulkDeleteLimits = { entriesMin: 2048, reclaimPerWrite: 64 }

/** A range that was deleted in bulk and is not fully reclaimed yet. */
interface PendingRange {
  prefix: string
  /** The tree before the deletion. Its entries under the prefix are dead. */
  before: OrderedSnapshot<number>
  /** The epoch of the deletion: later snapshots cannot see the entries. */
  epoch: number
  /** Progress of reclaiming. */
  cursor: Cursor<number>
  /** Addresses allocated under the prefix since the deletion; their entries are live. */
  fresh: Set<number>
}

/** Converts an expiry's doubles, which are not aligned in the arena. */
const expiryDoubles = new Float64Array(2)
const expiryWords = new Uint32Array(expiryDoubles.buffer)

const padded = (bytes: number) => (bytes + 3) & ~3

export class PackedEntries implements RowMap<DirEntry>, EntriesView, Keyed {
  readonly copies = true
  private readonly arena = new Arena()
  private readonly order = new OrderedMap<number>()
  private readonly reader = new EntryReader(this.arena)
  private readonly addresses = new KeyHash(this)
  private readonly pendingRanges: PendingRange[] = []
  private readonly latest = new LatestWrites()
  private readonly limits: BulkDeleteLimits
  /** Cache of the last lookup, since commands read an entry before they write it, and transactions after too. */
  private lastKey: string | undefined = undefined
  private lastHash = 0
  private lastAddress = -1
  private last: DirEntry | undefined = undefined
  private readonly retired = new RetiredRecords<OrderedView<number>>({
    // An address is not reused while a snapshot sees it, so it identifies the version.
    sees: (view, address) => view.get(this.reader.key(address)) === address,
    free: (address) => {
      this.reader.forget(address)
      this.arena.release(address)
    },
  })

  constructor(limits = BULK_DELETE_LIMITS) {
    this.limits = limits
  }

  get size(): number {
    return this.order.size
  }

  /** For the hash table: whether the key's live entry is at `address`. */
  hasKey(address: number, key: string): boolean {
    return this.reader.hasKey(address, key) && (this.pendingRanges.length === 0 || !this.isDead(address, key))
  }

  get(key: string): DirEntry | undefined {
    const address = this.find(key)
    if (address < 0) return undefined
    this.last ??= this.reader.entry(key, address)
    return this.last
  }

  /** @returns the entry's address, or -1 */
  private find(key: string): number {
    if (this.lastKey === key) return this.lastAddress
    this.lastHash = hashKey(key)
    this.lastAddress = this.addresses.get(key, this.lastHash)
    this.lastKey = key
    this.last = undefined
    return this.lastAddress
  }

  under(prefix: string, after?: string): Iterable<DirEntry> {
    return new Entries(this.order, this.reader, prefix, after, true)
  }

  withoutValues(prefix: string, after?: string): Iterable<DirEntry> {
    return new Entries(this.order, this.reader, prefix, after, false)
  }

  head(key: string): EntryHead | undefined {
    const address = this.find(key)
    return address < 0 ? undefined : this.reader.head(key, address)
  }

  heads(prefix: string): Iterable<EntryHead> {
    return this.reader.heads(this.order, prefix)
  }

  pin(): PinnedEntries {
    return this.snapshot()
  }

  highestUnder(prefix: string, known: number): number | undefined {
    return this.latest.highestUnder(prefix, known, (key) => this.get(key)?.ModifyIndex)
  }

  set(key: string, row: DirEntry): DirEntry | undefined {
    this.latest.record(key, row.ModifyIndex)
    const session = row.Session && byteKey(row.Session)
    const expiryBytes = row.Deadline === undefined ? 0 : EXPIRY_BYTES
    const size =
      padded(HEADER_BYTES + key.length + session.length) + expiryBytes + (row.Value === null ? 0 : row.Value.length)
    const address = this.find(key)
    if (address < 0) {
      const fresh = this.allocate(key, size)
      this.write(fresh, key, row, session)
      this.addresses.add(this.lastHash, fresh)
      this.order.set(key, fresh)
      this.lastAddress = fresh
      return undefined
    }
    const before = this.last ?? this.reader.entry(key, address)
    if (this.arena.fits(address, this.reader.size(address), size) && !this.retired.isShared(address)) {
      this.write(address, key, row, session)
    } else {
      const fresh = this.allocate(key, size)
      this.write(fresh, key, row, session)
      this.addresses.move(key, this.lastHash, fresh)
      this.order.set(key, fresh)
      this.retired.retire(address)
      this.lastAddress = fresh
    }
    this.last = undefined
    return before
  }

  delete(key: string): DirEntry | undefined {
    const address = this.find(key)
    if (address < 0) return undefined
    const before = this.last ?? this.reader.entry(key, address)
    this.addresses.remove(key, this.lastHash)
    this.order.delete(key)
    this.retired.retire(address)
    this.lastKey = undefined
    return before
  }

  deleteUnder(prefix: string, onDelete: (key: string, row: DirEntry) => void): void {
    const cursor = this.order.cursor(prefix)
    while (cursor.next()) {
      const { key } = cursor
      const address = cursor.value!
      onDelete(key, this.reader.entry(key, address))
      this.addresses.removeAddress(hashKey(key), address)
      this.retired.retire(address)
    }
    this.order.deleteUnder(prefix)
    this.lastKey = undefined
  }

  deleteRange(prefix: string): DeletedRange | undefined {
    const counting = this.order.cursor(prefix)
    for (let count = 0; count < this.limits.entriesMin; count++) if (!counting.next()) return undefined
    const before = this.order.snapshot()
    this.order.deleteUnder(prefix)
    const { epoch } = this.retired
    const range: PendingRange = { prefix, before, epoch, cursor: before.cursor(prefix), fresh: new Set() }
    this.pendingRanges.push(range)
    this.lastKey = undefined
    return {
      has: (key) => key.startsWith(prefix) && before.get(key) !== undefined,
      hasUnder: (wider) => prefix.startsWith(wider) || (wider.startsWith(prefix) && before.cursor(wider).next()),
      restore: () => this.restoreRange(range),
    }
  }

  private *restoreRange(range: PendingRange): Slices<void> {
    assert(this.pendingRanges.pop() === range, 'bulk deletions must be rolled back in reverse order')
    const cursor = range.before.cursor(range.prefix)
    const slice = new SliceCounter()
    while (cursor.next()) {
      this.order.set(cursor.key, cursor.value!)
      if (slice.full()) yield
    }
    range.before.release()
    this.lastKey = undefined
  }

  get packedBytes(): number {
    return this.arena.bytes
  }

  compact(): boolean {
    return this.arena.compact()
  }

  reclaim(): boolean {
    for (let left = this.limits.reclaimPerWrite; left > 0 && this.pendingRanges.length > 0; left--) {
      const { before, epoch, cursor } = this.pendingRanges[0]!
      if (cursor.next()) {
        const address = cursor.value!
        this.addresses.removeAddress(hashKey(cursor.key), address)
        this.retired.retire(address, epoch)
      } else {
        before.release()
        this.pendingRanges.shift()
      }
    }
    return this.retired.reclaim(this.limits.reclaimPerWrite) || this.pendingRanges.length > 0
  }

  private isDead(address: number, key: string): boolean {
    for (const { prefix, fresh } of this.pendingRanges) if (key.startsWith(prefix) && !fresh.has(address)) return true
    return false
  }

  private allocate(key: string, size: number): number {
    const address = this.arena.allocate(size)
    for (const { prefix, fresh } of this.pendingRanges) if (key.startsWith(prefix)) fresh.add(address)
    return address
  }

  snapshot(): RowMapSnapshot<DirEntry> & EntriesView {
    const view = this.order.snapshot()
    const release = this.retired.open(view)
    return new PackedSnapshot(view, this.reader, this.latest, () => {
      release()
      this.retired.reclaim(RECLAIMS_PER_RELEASE)
    })
  }

  private write(address: number, key: string, row: DirEntry, session: string): void {
    this.reader.forget(address)
    const { u8, u32, f64 } = this.arena.page(address)
    const at = this.arena.offset(address)
    f64[at >>> 3] = row.CreateIndex
    f64[(at >>> 3) + 1] = row.ModifyIndex
    f64[(at >>> 3) + 2] = row.LockIndex
    u32[(at >>> 2) + 6] = row.Flags === 0n ? 0 : Number(row.Flags & 0xffff_ffffn)
    u32[(at >>> 2) + 7] = row.Flags === 0n ? 0 : Number(row.Flags >> 32n)
    u32[(at >>> 2) + 8] = row.Value === null ? 0 : row.Value.length + 1
    u32[(at >>> 2) + 9] = session.length
    u32[(at >>> 2) + 10] = isAscii(key) ? (key.length | ASCII_KEY) >>> 0 : key.length
    const body = at + HEADER_BYTES
    for (let i = 0; i < key.length; i++) u8[body + i] = key.charCodeAt(i)
    for (let i = 0; i < session.length; i++) u8[body + key.length + i] = session.charCodeAt(i)
    let rest = padded(body + key.length + session.length)
    if (row.Deadline !== undefined) {
      u32[(at >>> 2) + 10]! |= EXPIRING
      expiryDoubles[0] = row.ExpiresAt ?? 0
      expiryDoubles[1] = row.Deadline
      u32.set(expiryWords, rest >>> 2)
      rest += EXPIRY_BYTES
    }
    if (row.Value !== null) u8.set(row.Value, rest)
  }
}

/** Decodes entries from the arena. */
class EntryReader {
  private readonly arena: Arena
  private pool = new Page(0)
  private pooled = 0
  /** The large values that lists may still hold, by address. */
  private readonly listed = new Map<number, WeakRef<Uint8Array>>()

  constructor(arena: Arena) {
    this.arena = arena
  }

  size(address: number): number {
    const { u32 } = this.arena.page(address)
    const at = this.arena.offset(address) >>> 2
    const expiryBytes = u32[at + 10]! & EXPIRING ? EXPIRY_BYTES : 0
    return (
      padded(HEADER_BYTES + (u32[at + 10]! & KEY_LENGTH) + u32[at + 9]!) + expiryBytes + Math.max(0, u32[at + 8]! - 1)
    )
  }

  /** The entry's `byteKey`. */
  key(address: number): string {
    const { u8, u32 } = this.arena.page(address)
    const at = this.arena.offset(address)
    return readByteKey(u8, at + HEADER_BYTES, u32[(at >>> 2) + 10]! & KEY_LENGTH)
  }

  hasKey(address: number, key: string): boolean {
    const { u8, u32 } = this.arena.page(address)
    const at = this.arena.offset(address)
    if ((u32[(at >>> 2) + 10]! & KEY_LENGTH) !== key.length) return false
    // Compare from the end, since keys usually share a prefix.
    const body = at + HEADER_BYTES
    for (let i = key.length - 1; i >= 0; i--) if (u8[body + i] !== key.charCodeAt(i)) return false
    return true
  }

  head(key: string, address: number): EntryHead {
    const length = this.arena.page(address).u32[(this.arena.offset(address) >>> 2) + 8]!
    return { entry: this.entry(key, address, false), valueBytes: Math.max(0, length - 1) }
  }

  *heads(view: OrderedView<number>, prefix: string): Generator<EntryHead> {
    for (const cursor = view.cursor(prefix); cursor.next();) yield this.head(cursor.key, cursor.value!)
  }

  /** Like `entry`, but reuses the copy of a large value that another list still holds. */
  listEntry(key: string, address: number): DirEntry {
    const length = this.arena.page(address).u32[(this.arena.offset(address) >>> 2) + 8]! - 1
    if (length < SHARED_BYTES_MIN) return this.entry(key, address)
    const shared = this.listed.get(address)?.deref()
    const entry = this.entry(key, address, shared === undefined)
    if (shared === undefined) this.listed.set(address, new WeakRef(entry.Value!))
    else entry.Value = shared
    return entry
  }

  /** Call it when the bytes at this address are overwritten or freed. */
  forget(address: number): void {
    if (this.listed.size > 0) this.listed.delete(address)
  }

  entry(key: string, address: number, withValue = true): DirEntry {
    const page = this.arena.page(address)
    const { u32, f64 } = page
    const at = this.arena.offset(address)
    const low = u32[(at >>> 2) + 6]!
    const high = u32[(at >>> 2) + 7]!
    const length = u32[(at >>> 2) + 8]! - 1
    const sessionLength = u32[(at >>> 2) + 9]!
    const body = at + HEADER_BYTES + key.length
    const rest = padded(body + sessionLength)
    const isExpiring = (u32[(at >>> 2) + 10]! & EXPIRING) !== 0
    const entry: DirEntry = {
      LockIndex: f64[(at >>> 3) + 2]!,
      Key: u32[(at >>> 2) + 10]! >= ASCII_KEY ? key : textFromByteKey(key),
      Flags: low === 0 && high === 0 ? 0n : (BigInt(high) << 32n) | BigInt(low),
      Value: length < 0 || !withValue ? null : this.bytes(page, isExpiring ? rest + EXPIRY_BYTES : rest, length),
      Session: sessionLength === 0 ? '' : textFromByteKey(readByteKey(page.u8, body, sessionLength)),
      CreateIndex: f64[at >>> 3]!,
      ModifyIndex: f64[(at >>> 3) + 1]!,
    }
    if (!isExpiring) return entry
    for (let i = 0; i < expiryWords.length; i++) expiryWords[i] = u32[(rest >>> 2) + i]!
    entry.ExpiresAt = expiryDoubles[0]!
    entry.Deadline = expiryDoubles[1]!
    return entry
  }

  /** Returns a copy, because the arena's bytes may be overwritten. */
  private bytes(from: Page, at: number, length: number): Uint8Array {
    if (length > POOLED_BYTES_MAX) return from.u8.slice(at, at + length)
    const words = (length + 3) >>> 2
    if (this.pooled + words > this.pool.u32.length) {
      this.pool = new Page(POOL_BYTES)
      this.pooled = 0
    }
    const to = this.pool.u32
    const start = this.pooled
    this.pooled += words
    for (let i = 0; i < words; i++) to[start + i] = from.u32[(at >>> 2) + i]!
    return this.pool.u8.subarray(start * 4, start * 4 + length)
  }
}

function readByteKey(u8: Uint8Array, at: number, length: number): string {
  let out = ''
  for (let from = at; from < at + length; from += CHARACTERS_PER_CALL) {
    const bytes = u8.subarray(from, Math.min(from + CHARACTERS_PER_CALL, at + length))
    out += Reflect.apply(String.fromCharCode, undefined, bytes)
  }
  return out
}

class Entries implements Iterable<DirEntry>, Iterator<DirEntry> {
  private readonly view: OrderedView<number>
  private readonly reader: EntryReader
  private readonly prefix: string
  private readonly after: string | undefined
  private readonly withValues: boolean
  private cursor: Cursor<number> | undefined = undefined

  constructor(
    view: OrderedView<number>,
    reader: EntryReader,
    prefix: string,
    after: string | undefined,
    withValues: boolean,
  ) {
    this.withValues = withValues
    this.view = view
    this.reader = reader
    this.prefix = prefix
    this.after = after
  }

  [Symbol.iterator](): Iterator<DirEntry> {
    return new Entries(this.view, this.reader, this.prefix, this.after, this.withValues)
  }

  next(): IteratorResult<DirEntry> {
    this.cursor ??= this.view.cursor(this.prefix, this.after)
    const { cursor, reader } = this
    if (!cursor.next()) return { done: true, value: undefined }
    const { key, value: address } = cursor
    return {
      done: false,
      value: this.withValues ? reader.listEntry(key, address!) : reader.entry(key, address!, false),
    }
  }
}

class PackedSnapshot implements RowMapSnapshot<DirEntry>, EntriesView {
  private readonly view: OrderedSnapshot<number>
  private readonly reader: EntryReader
  private readonly latest: LatestWrites
  private readonly onRelease: () => void
  /** This snapshot and its pins, until each is released. */
  private readonly holders = new Set<object>([this])

  constructor(view: OrderedSnapshot<number>, reader: EntryReader, latest: LatestWrites, onRelease: () => void) {
    this.view = view
    this.reader = reader
    this.latest = latest
    this.onRelease = onRelease
  }

  get(key: string): DirEntry | undefined {
    const address = this.view.get(key)
    return address === undefined ? undefined : this.reader.entry(key, address)
  }

  under(prefix: string, after?: string): Iterable<DirEntry> {
    return new Entries(this.view, this.reader, prefix, after, true)
  }

  withoutValues(prefix: string, after?: string): Iterable<DirEntry> {
    return new Entries(this.view, this.reader, prefix, after, false)
  }

  highestUnder(prefix: string, known: number): number | undefined {
    return this.latest.highestUnder(prefix, known, (key) => this.get(key)?.ModifyIndex)
  }

  head(key: string): EntryHead | undefined {
    const address = this.view.get(key)
    return address === undefined ? undefined : this.reader.head(key, address)
  }

  heads(prefix: string): Iterable<EntryHead> {
    return this.reader.heads(this.view, prefix)
  }

  pin(): PinnedEntries {
    const pinned: PinnedEntries = {
      get: (key) => this.get(key),
      head: (key) => this.head(key),
      heads: (prefix) => this.heads(prefix),
      release: () => this.drop(pinned),
    }
    this.holders.add(pinned)
    return pinned
  }

  release(): void {
    this.drop(this)
  }

  private drop(holder: object): void {
    if (!this.holders.delete(holder) || this.holders.size > 0) return
    this.view.release()
    this.onRelease()
  }
}
