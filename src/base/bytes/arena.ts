/**
 * Slab allocator for small byte records outside the JavaScript heap. A million separate typed arrays cause garbage
 * collection pauses of most of a second (docs/internals/design-choices.md); a thousand pages do not.
 *
 * Records are identified by an integer handle and freed explicitly. Sizes are rounded up to a size class, and each slab
 * holds records of one class. A large record has a page of its own.
 *
 * The memory follows the records: an empty slab is dropped at once, and `compact` packs the sparse ones. A handle never
 * changes, but its page and offset are valid only until the next `allocate` or `compact`.
 */
import { assert } from '../assert.ts'
import { Page, SLOT_BITS, Slab, SlabList } from './arena-slab.ts'

/** Size of a unit, the granularity and alignment of slots, so that records can hold aligned numbers. */
const UNIT_BYTES = 16
/** Larger records get a dedicated page. */
const SHARED_BYTES_MAX = 1 << 16
/**
 * Handles stay below 2^31, which V8 stores unboxed. The last 2^24 of them number the dedicated pages: 1 TiB or more.
 */
const DEDICATED_PAGES_MAX = 2 ** 24
const FIRST_DEDICATED = 2 ** 31 - 1 - DEDICATED_PAGES_MAX
/** Any other handle is a slab's number and a slot. That limits the small records to about 120 GiB. */
const SLABS_MAX = FIRST_DEDICATED >>> SLOT_BITS
const SLOT_MASK = (1 << SLOT_BITS) - 1
/** Size classes are exact up to this many units and grow by 25% above it, so at most a fifth of a slot is wasted. */
const EXACT_UNITS_MAX = 32
const CLASS_GROWTH = 1.25

const CLASS_UNITS: number[] = []
for (let units = 1; units * UNIT_BYTES <= SHARED_BYTES_MAX;) {
  CLASS_UNITS.push(units)
  units = units < EXACT_UNITS_MAX ? units + 1 : Math.ceil(units * CLASS_GROWTH)
}
if (CLASS_UNITS.at(-1)! * UNIT_BYTES < SHARED_BYTES_MAX) CLASS_UNITS.push(SHARED_BYTES_MAX / UNIT_BYTES)

/** Maps a size in units to its size class. */
const CLASS_OF = new Uint8Array(SHARED_BYTES_MAX / UNIT_BYTES + 1)
for (let units = 1, at = 0; units < CLASS_OF.length; units++) {
  if (units > CLASS_UNITS[at]!) at += 1
  CLASS_OF[units] = at
}

/** Returns the size class of a record, or -1 if it needs a dedicated page. */
export function sizeClass(bytes: number): number {
  return bytes > SHARED_BYTES_MAX ? -1 : CLASS_OF[Math.max(1, Math.ceil(bytes / UNIT_BYTES))]!
}

/** The largest size up to `bytes` that an allocation fills without waste. `bytes` must be at least one unit. */
export function classBytesUpTo(bytes: number): number {
  const kind = sizeClass(bytes)
  if (kind < 0) return bytes
  return CLASS_UNITS[CLASS_UNITS[kind]! * UNIT_BYTES > bytes ? kind - 1 : kind]! * UNIT_BYTES
}

/** The slabs of one size class that are not full. */
interface Vacancies {
  open: SlabList
  packed: SlabList
}

export class Arena {
  private readonly slabs: (Slab | undefined)[] = []
  private readonly freeSlabs: number[] = []
  /** By size class. */
  private readonly vacancies: Vacancies[] = CLASS_UNITS.map(() => ({ open: new SlabList(), packed: new SlabList() }))
  /** The slabs that `compact` has yet to look at. */
  private readonly sparse = new Set<Slab>()
  private readonly dedicated: (Page | undefined)[] = []
  private readonly freeDedicated: number[] = []
  private held = 0
  private used = 0

  /** All memory that the arena holds outside the heap, with its free slots. */
  get bytes(): number {
    return this.held
  }

  /** Bytes in records, after rounding. */
  get usedBytes(): number {
    return this.used
  }

  /**
   * Allocates an uninitialized slot of at least `bytes`.
   * @returns its handle
   */
  allocate(bytes: number): number {
    const kind = sizeClass(bytes)
    if (kind < 0) return this.allocateDedicated(bytes)
    const { open } = this.vacancies[kind]!
    const slab = open.last ?? this.openSlab(kind)
    const slot = slab.allocate()
    if (slab.isFull) open.remove(slab)
    this.used += slab.slotBytes
    return (slab.number << SLOT_BITS) | slot
  }

  /** Whether a record of `newBytes` may take the place of this one, and be released with its own size. */
  fits(handle: number, bytes: number, newBytes: number): boolean {
    const kind = sizeClass(newBytes)
    if (kind !== sizeClass(bytes)) return false
    if (kind >= 0) return true
    const capacity = this.page(handle).u8.length
    return newBytes <= capacity && newBytes * CLASS_GROWTH >= capacity
  }

  /** The record must not be read afterwards. */
  release(handle: number): void {
    if (handle >= FIRST_DEDICATED) return this.releaseDedicated(handle - FIRST_DEDICATED)
    const slab = this.slabs[handle >>> SLOT_BITS]!
    const list = this.listOf(slab)
    if (slab.isFull) list.add(slab)
    slab.release(handle & SLOT_MASK)
    this.used -= slab.slotBytes
    if (slab.used > 0) {
      if (slab.isSparse && !this.isOnlyOpen(slab)) this.sparse.add(slab)
    } else if (this.isOnlyOpen(slab)) this.sparse.add(slab)
    else this.drop(slab)
  }

  /**
   * Packs or drops one sparse slab. After the last, less than an eighth of the memory is free, besides one slab
   * of each size class.
   * @returns whether more may remain
   */
  compact(): boolean {
    const [slab] = this.sparse
    if (slab === undefined) return false
    this.sparse.delete(slab)
    if (slab.used === 0) this.drop(slab)
    else if (slab.isSparse && !this.isOnlyOpen(slab)) this.reshape(slab, () => slab.pack())
    return this.sparse.size > 0
  }

  page(handle: number): Page {
    return handle < FIRST_DEDICATED ? this.slabs[handle >>> SLOT_BITS]!.page : this.dedicated[handle - FIRST_DEDICATED]!
  }

  /** Byte offset of the record in its page; a multiple of 16. */
  offset(handle: number): number {
    return handle < FIRST_DEDICATED ? this.slabs[handle >>> SLOT_BITS]!.offset(handle & SLOT_MASK) : 0
  }

  /** Packed slabs are filled before new ones are made, so that their number stays bounded. */
  private openSlab(kind: number): Slab {
    const { open, packed } = this.vacancies[kind]!
    const reused = packed.last
    if (reused !== undefined) {
      this.reshape(reused, () => reused.unpack())
      return reused
    }
    const number = this.freeSlabs.pop() ?? this.slabs.length
    assert(number < SLABS_MAX, 'the arena is full')
    const slab = new Slab(number, CLASS_UNITS[kind]! * UNIT_BYTES)
    this.slabs[number] = slab
    this.held += slab.bytes
    open.add(slab)
    return slab
  }

  private reshape(slab: Slab, change: () => void): void {
    this.listOf(slab).remove(slab)
    this.held -= slab.bytes
    change()
    this.held += slab.bytes
    this.listOf(slab).add(slab)
  }

  private drop(slab: Slab): void {
    this.listOf(slab).remove(slab)
    this.sparse.delete(slab)
    this.slabs[slab.number] = undefined
    this.freeSlabs.push(slab.number)
    this.held -= slab.bytes
  }

  /** Such a slab is not packed, and only `compact` drops it, since the next record of its class would need it. */
  private isOnlyOpen(slab: Slab): boolean {
    return !slab.isPacked && this.listOf(slab).size === 1
  }

  private listOf(slab: Slab): SlabList {
    const { open, packed } = this.vacancies[CLASS_OF[slab.slotBytes / UNIT_BYTES]!]!
    return slab.isPacked ? packed : open
  }

  private allocateDedicated(bytes: number): number {
    const number = this.freeDedicated.pop() ?? this.dedicated.length
    assert(number < DEDICATED_PAGES_MAX, 'the arena is full')
    const page = new Page(Math.ceil(bytes / UNIT_BYTES) * UNIT_BYTES)
    this.dedicated[number] = page
    this.held += page.u8.length
    this.used += page.u8.length
    return FIRST_DEDICATED + number
  }

  private releaseDedicated(number: number): void {
    const { length } = this.dedicated[number]!.u8
    this.held -= length
    this.used -= length
    this.dedicated[number] = undefined
    this.freeDedicated.push(number)
  }
}
