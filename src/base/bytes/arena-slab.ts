/**
 * A page of equal slots, one of an arena's (arena.ts). A slab with many free slots can be packed: its records move to a
 * page that has room only for them. They keep their slot numbers, so their owners notice nothing.
 */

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

/** Each size class in use has a partly filled slab, so slabs are small. */
const SLAB_BYTES_MAX = 1 << 17
export const SLOT_BITS = 11
const SLOTS_MAX = 1 << SLOT_BITS
/** The end of the free list, or the position of a free slot. */
const NONE = 0xffff
/** A slab is sparse once this share of its page is free. */
const SPARSE_SHARE = 1 / 8

export class Slab {
  readonly number: number
  readonly slotBytes: number
  page: Page
  /** The number of slots in use. */
  used = 0
  /** Its index in the `SlabList` that holds it, or -1. */
  listedAt = -1
  private readonly slots: number
  /** Only while packed: the position of each slot in the page. */
  private positions: Uint16Array | undefined = undefined
  /** Only while not packed: the slots from `filled` on were never used, and each other free one names the next. */
  private filled = 0
  private firstFree = NONE

  constructor(number: number, slotBytes: number) {
    this.number = number
    this.slotBytes = slotBytes
    this.slots = Math.min(SLOTS_MAX, Math.floor(SLAB_BYTES_MAX / slotBytes))
    this.page = new Page(this.slots * slotBytes)
  }

  /** The memory that it holds outside the heap. */
  get bytes(): number {
    return this.page.u8.length + (this.positions?.byteLength ?? 0)
  }

  get isFull(): boolean {
    return this.used === this.slots
  }

  get isPacked(): boolean {
    return this.positions !== undefined
  }

  /** Whether packing is worthwhile. */
  get isSparse(): boolean {
    return this.used * this.slotBytes <= this.page.u8.length * (1 - SPARSE_SHARE)
  }

  offset(slot: number): number {
    return (this.positions === undefined ? slot : this.positions[slot]!) * this.slotBytes
  }

  /** The slab must be neither full nor packed. */
  allocate(): number {
    this.used += 1
    const slot = this.firstFree
    if (slot === NONE) return this.filled++
    this.firstFree = this.nextFree(slot)
    return slot
  }

  release(slot: number): void {
    this.used -= 1
    if (this.positions === undefined) this.addFree(slot)
    else this.positions[slot] = NONE
  }

  pack(): void {
    const positions = this.positions ?? this.unpackedPositions()
    let next = 0
    this.moveRecords(positions, this.used, () => next++)
    this.positions = positions
  }

  /** Makes the free slots of a packed slab usable again. */
  unpack(): void {
    const positions = this.positions!
    this.moveRecords(positions, this.slots, (slot) => slot)
    this.positions = undefined
    this.filled = this.slots
    this.firstFree = NONE
    for (let slot = this.slots - 1; slot >= 0; slot--) if (positions[slot] === NONE) this.addFree(slot)
  }

  private unpackedPositions(): Uint16Array {
    const positions = new Uint16Array(this.slots).fill(NONE)
    for (let slot = 0; slot < this.filled; slot++) positions[slot] = slot
    for (let slot = this.firstFree; slot !== NONE; slot = this.nextFree(slot)) positions[slot] = NONE
    return positions
  }

  /** Copies the records to a new page, in the order of their slots, and updates `positions`. */
  private moveRecords(positions: Uint16Array, capacity: number, positionOf: (slot: number) => number): void {
    const { slotBytes } = this
    const from = this.page.u8
    this.page = new Page(capacity * slotBytes)
    for (let slot = 0; slot < positions.length; slot++) {
      if (positions[slot] === NONE) continue
      const at = positions[slot]! * slotBytes
      positions[slot] = positionOf(slot)
      this.page.u8.set(from.subarray(at, at + slotBytes), positions[slot]! * slotBytes)
    }
  }

  private nextFree(slot: number): number {
    return this.page.u32[(slot * this.slotBytes) >>> 2]!
  }

  private addFree(slot: number): void {
    this.page.u32[(slot * this.slotBytes) >>> 2] = this.firstFree
    this.firstFree = slot
  }
}

/** An unordered list with removal in constant time. A slab is in at most one. */
export class SlabList {
  private readonly slabs: Slab[] = []

  get size(): number {
    return this.slabs.length
  }

  get last(): Slab | undefined {
    return this.slabs.at(-1)
  }

  add(slab: Slab): void {
    slab.listedAt = this.slabs.push(slab) - 1
  }

  remove(slab: Slab): void {
    const last = this.slabs.pop()!
    if (last !== slab) {
      this.slabs[slab.listedAt] = last
      last.listedAt = slab.listedAt
    }
    slab.listedAt = -1
  }
}
