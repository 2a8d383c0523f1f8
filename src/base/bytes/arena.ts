/**
 * Slab allocator for small byte records outside the JavaScript heap. A million separate typed arrays cause garbage
 * collection pauses of most of a second (docs/architecture.md); a few hundred large pages do not.
 *
 * Records are identified by an integer handle and freed explicitly. Sizes are rounded up to a size class, and a freed
 * slot is reused by the next record of that class. Pages are released only with the whole arena, except for the
 * dedicated pages of large records.
 */
import { assert } from '../assert.ts'

const PAGE_BYTES = 1 << 20
/** Size of a unit, the granularity and alignment of slots, so that records can hold aligned numbers. */
const UNIT_BYTES = 16
const UNITS_PER_PAGE = PAGE_BYTES / UNIT_BYTES
/** Larger records get a dedicated page. */
const SHARED_BYTES_MAX = 1 << 16
/** Handles stay below 2^31, which V8 stores unboxed. The last 2^24 of them number the dedicated pages: 1 TiB or more. */
const DEDICATED_PAGES_MAX = 2 ** 24
const FIRST_DEDICATED = 2 ** 31 - 1 - DEDICATED_PAGES_MAX
/** Limits the small records to just under 32 GiB. */
const PAGES_MAX = Math.floor(FIRST_DEDICATED / UNITS_PER_PAGE)
/** Size classes are exact up to this many units and grow by 25% above it, so at most a fifth of a slot is wasted. */
const EXACT_UNITS_MAX = 32
const CLASS_GROWTH = 1.25

/** Byte, 32-bit and 64-bit views of one page. */
export class Page {
  readonly u8: Uint8Array
  readonly u32: Uint32Array
  readonly f64: Float64Array

  constructor(bytes: number) {
    const memory = new ArrayBuffer(bytes)
    this.u8 = new Uint8Array(memory)
    this.u32 = new Uint32Array(memory)
    this.f64 = new Float64Array(memory)
  }
}

const CLASS_UNITS: number[] = []
for (let units = 1; units * UNIT_BYTES <= SHARED_BYTES_MAX; ) {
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

export class Arena {
  private readonly pages: Page[] = []
  private readonly free: number[][] = CLASS_UNITS.map(() => [])
  private readonly dedicated: Page[] = []
  private readonly freeDedicated: number[] = []
  /**
   * Index of the page being filled. `filled` is its used size in units, and starts as full to force the first
   * allocation.
   */
  private current = 0
  private filled = UNITS_PER_PAGE
  private reserved = 0
  private freed = 0

  /** Total size of all pages. */
  get bytes(): number {
    return this.reserved
  }

  /** Bytes in records, after rounding. The ends of full pages count too. */
  get usedBytes(): number {
    return this.reserved - this.freed - (UNITS_PER_PAGE - this.filled) * UNIT_BYTES
  }

  /** Bytes on the free lists: still allocated, and available to new records. */
  get freeBytes(): number {
    return this.freed
  }

  /**
   * Allocates an uninitialized slot of at least `bytes`.
   * @returns its handle
   */
  allocate(bytes: number): number {
    const kind = sizeClass(bytes)
    if (kind < 0) return this.allocateDedicated(bytes)
    const handle = this.free[kind]!.pop()
    const units = CLASS_UNITS[kind]!
    if (handle !== undefined) {
      this.freed -= units * UNIT_BYTES
      return handle
    }
    if (this.filled + units > UNITS_PER_PAGE) {
      assert(this.pages.length < PAGES_MAX, 'the arena is full')
      this.current = this.pages.push(new Page(PAGE_BYTES)) - 1
      this.reserved += PAGE_BYTES
      this.filled = 0
    }
    const fresh = this.current * UNITS_PER_PAGE + this.filled
    this.filled += units
    return fresh
  }

  /** Whether a record of `newBytes` may take the place of this one, and be released with its own size. */
  fits(handle: number, bytes: number, newBytes: number): boolean {
    const kind = sizeClass(newBytes)
    if (kind !== sizeClass(bytes)) return false
    if (kind >= 0) return true
    const capacity = this.page(handle).u8.length
    return newBytes <= capacity && newBytes * CLASS_GROWTH >= capacity
  }

  /** @param bytes the size that was passed to `allocate` */
  release(handle: number, bytes: number): void {
    const kind = sizeClass(bytes)
    if (kind >= 0) {
      this.free[kind]!.push(handle)
      this.freed += CLASS_UNITS[kind]! * UNIT_BYTES
      return
    }
    const number = handle - FIRST_DEDICATED
    this.reserved -= this.dedicated[number]!.u8.length
    this.dedicated[number] = NO_PAGE
    this.freeDedicated.push(number)
  }

  page(handle: number): Page {
    return handle < FIRST_DEDICATED ? this.pages[handle >>> 16]! : this.dedicated[handle - FIRST_DEDICATED]!
  }

  /** Byte offset of the record in its page; a multiple of 16. */
  offset(handle: number): number {
    return handle < FIRST_DEDICATED ? (handle & 0xffff) << 4 : 0
  }

  private allocateDedicated(bytes: number): number {
    const number = this.freeDedicated.pop() ?? this.dedicated.length
    assert(number < DEDICATED_PAGES_MAX, 'the arena is full')
    const page = new Page(Math.ceil(bytes / UNIT_BYTES) * UNIT_BYTES)
    this.dedicated[number] = page
    this.reserved += page.u8.length
    return FIRST_DEDICATED + number
  }
}

const NO_PAGE = new Page(0)
