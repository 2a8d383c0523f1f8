/**
 * Links the records of the KV history twice: by key, and in one list per retention rule, both ordered by index
 * and key. A record is only ever appended, or dropped as the oldest of its key. Records are named by their address.
 *
 * A view needs no copy. It ignores the records above its index, and a dropped record stays linked while an open view
 * can see it, marked with the number of views taken so far. A record that a view does not see may be freed at any
 * write, so between time slices a reader keeps its position in a `ListCursor`.
 */

import { OrderedMap } from '../../../base/data/ordered-map.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import { RetiredRecords } from '../engine/retired.ts'
import { type HistoryRecord, Link, NONE, PackedRecords } from './packed-records.ts'

/** A key's slot: its newest record, its oldest record that is not dropped, and the number of those. */
const NEWEST = 0
const OLDEST = 1
const COUNT = 2
const SLOT_WORDS = 3
/** `compact` leaves this many slots for each key, and a few more. */
const SLOTS_PER_KEY_MAX = 2
const SLOTS_KEPT = 64
/** A key with more records stays in its slot, since relinking them would block for too long. */
const MOVED_RECORDS_MAX = 1 << 16

interface List {
  first: number
  last: number
  /** The first record that is not dropped. */
  oldest: number
  /** Where readers of the change feed have recently stopped. It only shortens `seek`, so servers may differ in it. */
  bookmarks: number[]
}

type Direction = typeof Link.later | typeof Link.earlier

const BOOKMARKS_MAX = 32

/** The data that the log shares with its views. */
class Shared {
  readonly records = new PackedRecords()
  readonly slotOf = new OrderedMap<number>()
  readonly keys: string[] = []
  slots = new Int32Array(0)
  readonly lists: (List | undefined)[] = []
  /** Dropped records that are still linked, with the number of views taken before the drop. */
  readonly dropped = new Map<number, number>()
  /** The cursors of each open view. */
  readonly cursors = new Map<VersionView, ListCursor[]>()
}

/** A position in a rule's list. If the record at the position is freed, the cursor moves on to the next. */
export class ListCursor {
  /** The next record, whether or not the view sees it; `NONE` at the end. */
  at: number
  private readonly view: VersionView
  private readonly direction: Direction

  constructor(view: VersionView, at: number, direction: Direction) {
    this.view = view
    this.at = at
    this.direction = direction
  }

  /** Moves past the record at `at`. @returns that record, or `NONE` if the view does not see it */
  take(): number {
    const { at, view } = this
    this.at = view.records.link(at, this.direction)
    return view.sees(at) ? at : NONE
  }
}

/** The records as of one index. Each method that returns an address returns `NONE` if there is no such record. */
export class VersionView {
  readonly records: PackedRecords
  protected readonly shared: Shared
  private readonly upTo: Index
  private readonly number: number

  constructor(shared: Shared, upTo: Index, number: number) {
    this.shared = shared
    this.records = shared.records
    this.upTo = upTo
    this.number = number
  }

  key(address: number): string {
    return this.shared.keys[this.records.link(address, Link.slot)]!
  }

  read(address: number): HistoryRecord {
    const { records } = this
    return {
      key: this.key(address),
      change: records.change(address),
      previous: records.previous(address),
      before: records.before(address),
      purge: records.isPurge(address),
    }
  }

  newest(key: string): number {
    const slot = this.shared.slotOf.get(key)
    return slot === undefined ? NONE : this.newestOf(slot)
  }

  /** The keys with the prefix, in order, each with its newest record. That is `NONE` for some. */
  *under(prefix: string): Generator<[key: string, newest: number]> {
    const cursor = this.shared.slotOf.cursor(prefix)
    while (cursor.next()) yield [cursor.key, this.newestOf(cursor.value!)]
  }

  older(address: number): number {
    const older = this.records.link(address, Link.older)
    return older !== NONE && this.sees(older) ? older : NONE
  }

  newer(address: number): number {
    const newer = this.records.link(address, Link.newer)
    return newer !== NONE && this.sees(newer) ? newer : NONE
  }

  fromFirst(list: number): ListCursor {
    return this.cursor(this.shared.lists[list]?.first ?? NONE, Link.later)
  }

  fromLast(list: number): ListCursor {
    return this.cursor(this.shared.lists[list]?.last ?? NONE, Link.earlier)
  }

  /** Starts at the first record of a list for which `isAfter` holds, as it must for all later ones. */
  *seek(list: number, isAfter: (address: number) => boolean): Slices<ListCursor> {
    const back = this.fromLast(list)
    for (const mark of this.shared.lists[list]?.bookmarks ?? []) {
      if (isAfter(mark) && this.precedes(mark, back.at)) back.at = mark
    }
    const slice = new SliceCounter()
    const found = this.cursor(NONE, Link.later)
    while (back.at !== NONE && isAfter(back.at)) {
      found.at = back.at
      back.take()
      if (slice.full()) yield
    }
    return found
  }

  /** Makes a `seek` to a record shortly before this one cheap. */
  bookmark(address: number): void {
    const { bookmarks } = this.shared.lists[this.records.list(address)]!
    if (!bookmarks.includes(address) && bookmarks.push(address) > BOOKMARKS_MAX) bookmarks.shift()
  }

  /** The records of these lists, by index and key. It also yields `NONE` for each that this view does not see. */
  inOrder(lists: readonly number[]): Generator<number> {
    return this.merge(lists.map((list) => this.fromFirst(list)))
  }

  /** Like `inOrder`, from a position in each list. The cursors advance. */
  *merge(cursors: readonly ListCursor[]): Generator<number> {
    for (;;) {
      let first: ListCursor | undefined
      for (const cursor of cursors) {
        if (cursor.at !== NONE && (first === undefined || this.precedes(cursor.at, first.at))) first = cursor
      }
      if (first === undefined || this.records.index(first.at) > this.upTo) return
      yield first.take()
    }
  }

  precedes(a: number, b: number): boolean {
    const order = this.records.index(a) - this.records.index(b)
    return order < 0 || (order === 0 && this.key(a) < this.key(b))
  }

  sees(address: number): boolean {
    if (this.records.index(address) > this.upTo) return false
    return !this.records.isDropped(address) || this.shared.dropped.get(address)! > this.number
  }

  private cursor(at: number, direction: Direction): ListCursor {
    const cursor = new ListCursor(this, at, direction)
    this.shared.cursors.get(this)?.push(cursor)
    return cursor
  }

  private newestOf(slot: number): number {
    let address = this.shared.slots[slot * SLOT_WORDS + NEWEST]!
    while (address !== NONE && this.records.index(address) > this.upTo) address = this.records.link(address, Link.older)
    return address !== NONE && this.sees(address) ? address : NONE
  }
}

export class VersionLog extends VersionView {
  private unusedSlots: number[] = []
  private readonly retired = new RetiredRecords<Index>({
    sees: (upTo, address) => this.records.index(address) <= upTo,
    free: (address) => this.free(address),
  })

  constructor() {
    super(new Shared(), Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY)
  }

  /** @param upTo the index of the newest record, or a higher one that no later record will have */
  view(upTo: Index): { view: VersionView; release(): void } {
    const view = new VersionView(this.shared, upTo, this.retired.epoch)
    const releaseRecords = this.retired.open(upTo)
    this.shared.cursors.set(view, [])
    const release = () => {
      releaseRecords()
      this.shared.cursors.delete(view)
    }
    return { view, release }
  }

  /** @param newest the result of `newest(record.key)`, which spares a lookup */
  append(record: HistoryRecord, listNumber: number, newest: number): number {
    const { records, shared } = this
    const slot = newest === NONE ? this.slotFor(record.key) : records.link(newest, Link.slot)
    const { slots } = shared
    const at = slot * SLOT_WORDS
    const address = records.add(record, listNumber)
    const older = slots[at + NEWEST]!
    records.setLink(address, Link.slot, slot)
    records.setLink(address, Link.older, older)
    records.setLink(address, Link.newer, NONE)
    if (older !== NONE) records.setLink(older, Link.newer, address)
    slots[at + NEWEST] = address
    if (slots[at + COUNT]!++ === 0) slots[at + OLDEST] = address

    shared.lists[listNumber] ??= { first: NONE, last: NONE, oldest: NONE, bookmarks: [] }
    const list = shared.lists[listNumber]
    records.setLink(address, Link.earlier, list.last)
    records.setLink(address, Link.later, NONE)
    if (list.last === NONE) list.first = address
    else records.setLink(list.last, Link.later, address)
    list.last = address
    if (list.oldest === NONE) list.oldest = address
    return address
  }

  /** The number of records of the key that `address` belongs to. */
  count(address: number): number {
    return this.shared.slots[this.records.link(address, Link.slot) * SLOT_WORDS + COUNT]!
  }

  oldestOfKey(address: number): number {
    return this.shared.slots[this.records.link(address, Link.slot) * SLOT_WORDS + OLDEST]!
  }

  oldestOfList(list: number): number {
    return this.shared.lists[list]?.oldest ?? NONE
  }

  /** @param address the oldest record of its key */
  drop(address: number): void {
    const { records, shared } = this
    const at = records.link(address, Link.slot) * SLOT_WORDS
    shared.slots[at + OLDEST] = records.link(address, Link.newer)
    shared.slots[at + COUNT]! -= 1
    records.markDropped(address)
    const list = shared.lists[records.list(address)]!
    while (list.oldest !== NONE && records.isDropped(list.oldest)) list.oldest = records.link(list.oldest, Link.later)
    if (this.retired.isShared(address)) shared.dropped.set(address, this.retired.epoch)
    this.retired.retire(address)
  }

  /**
   * Frees up to `limit` of the records that were retained for views which have been released.
   * @returns whether more can be freed now
   */
  reclaim(limit: number): boolean {
    return this.retired.reclaim(limit)
  }

  /**
   * One step of giving up the memory that freed records and their keys have left.
   * @returns whether more may remain
   */
  compact(): boolean {
    return this.dropLastSlot() || this.records.compact()
  }

  /**
   * Shortens the table of slots if much of it is unused. A key in the last slot moves to an unused one.
   * @returns whether it did
   */
  private dropLastSlot(): boolean {
    const { shared, unusedSlots } = this
    const { keys, slots } = shared
    if (keys.length <= SLOTS_KEPT + shared.slotOf.size * SLOTS_PER_KEY_MAX) return false
    const last = keys.length - 1
    const isUsed = slots[last * SLOT_WORDS + NEWEST] !== NONE
    if (isUsed && slots[last * SLOT_WORDS + COUNT]! > MOVED_RECORDS_MAX) return false
    if (isUsed) this.moveSlot(last, this.takeUnusedSlot()!)
    keys.pop()
    if (keys.length * SLOT_WORDS * 2 < slots.length) {
      shared.slots = slots.slice(0, keys.length * SLOT_WORDS)
      this.unusedSlots = unusedSlots.filter((slot) => slot < keys.length)
    }
    return true
  }

  private moveSlot(from: number, to: number): void {
    const { records, keys, slots, slotOf } = this.shared
    slots.copyWithin(to * SLOT_WORDS, from * SLOT_WORDS, (from + 1) * SLOT_WORDS)
    keys[to] = keys[from]!
    slotOf.set(keys[to], to)
    for (let at = slots[to * SLOT_WORDS + NEWEST]!; at !== NONE; at = records.link(at, Link.older)) {
      records.setLink(at, Link.slot, to)
    }
  }

  /** Skips the slots that `dropLastSlot` has removed. The table grows again only when none of those is left. */
  private takeUnusedSlot(): number | undefined {
    for (;;) {
      const slot = this.unusedSlots.pop()
      if (slot === undefined || slot < this.shared.keys.length) return slot
    }
  }

  private free(address: number): void {
    const { records, shared } = this
    if (shared.dropped.size > 0) shared.dropped.delete(address)
    if (shared.cursors.size > 0) {
      for (const cursors of shared.cursors.values())
        for (const cursor of cursors) if (cursor.at === address) cursor.take()
    }
    const list = shared.lists[records.list(address)]!
    const earlier = records.link(address, Link.earlier)
    const later = records.link(address, Link.later)
    if (earlier === NONE) list.first = later
    else records.setLink(earlier, Link.later, later)
    if (later === NONE) list.last = earlier
    else records.setLink(later, Link.earlier, earlier)
    const mark = list.bookmarks.indexOf(address)
    if (mark >= 0) list.bookmarks.splice(mark, 1)

    const slot = records.link(address, Link.slot)
    const older = records.link(address, Link.older)
    const newer = records.link(address, Link.newer)
    if (older !== NONE) records.setLink(older, Link.newer, newer)
    if (newer === NONE) shared.slots[slot * SLOT_WORDS + NEWEST] = older
    else records.setLink(newer, Link.older, older)
    if (older === NONE && newer === NONE) {
      shared.slotOf.delete(shared.keys[slot]!)
      shared.keys[slot] = ''
      this.unusedSlots.push(slot)
    }
    records.release(address)
  }

  private slotFor(key: string): number {
    const { shared } = this
    const existing = shared.slotOf.get(key)
    if (existing !== undefined) return existing
    const slot = this.takeUnusedSlot() ?? shared.keys.length
    if ((slot + 1) * SLOT_WORDS > shared.slots.length) {
      const grown = new Int32Array(Math.max(64, slot + (slot >>> 1)) * SLOT_WORDS)
      grown.set(shared.slots)
      shared.slots = grown
    }
    shared.slots[slot * SLOT_WORDS + NEWEST] = NONE
    shared.slots[slot * SLOT_WORDS + COUNT] = 0
    shared.keys[slot] = key
    shared.slotOf.set(key, slot)
    return slot
  }
}
