/**
 * The Raft log: the contiguous entries after the snapshot, plus some trailing ones before it. writes.ts tracks which
 * are durable. Of the older ones only the terms and sizes are in memory (eviction.ts). See the Raft paper, sections 5.3
 * (log matching) and 7 (compaction).
 */
import { assert } from '../../base/assert.ts'
import type { Index, Term } from '../../base/text/units.ts'
import type { Entry, LogEnd } from './messages.ts'

/** Approximate wire overhead per entry, so that tiny entries count towards the batch size too. */
const ENTRY_OVERHEAD_BYTES = 64
/** An eviction goes below its limit, so that the remaining entries are not moved for every new one. */
const SHARE_AFTER_EVICTION = 0.75

/** Whether a log ending at `a` is less up to date than one ending at `b` (paper, section 5.4.1). */
export function endsBefore(a: LogEnd, b: LogEnd): boolean {
  return a.term === b.term ? a.index < b.index : a.term < b.term
}

export function asNoop({ index, term }: LogEnd): Entry {
  return { index, term, type: 'noop', data: new Uint8Array(0), extensions: null }
}

/** The size of some entries' data. */
export interface LogBytes {
  readonly bytes: number
  /** The sum over all entries that were ever removed. */
  readonly droppedBytes: number
}

/** The size of the whole log, with its evicted entries. */
export interface LogSize extends LogBytes {
  readonly inMemory: LogBytes
  /** How many of the last entries fit into `bytesMax`. */
  entriesWithin(bytesMax: number): number
}

const total = (sizes: readonly number[]) => sizes.reduce((sum, size) => sum + size, 0)

/**
 * Returns a batch of contiguous `entries` that starts at `from` and is within both limits, but has at least one entry
 * if that one exists.
 */
export function batchOf(entries: readonly Entry[], from: Index, entriesMax: number, bytesMax: number): Entry[] {
  const start = from - (entries[0]?.index ?? from)
  if (start < 0) return []
  let end = start
  let bytes = 0
  while (end < entries.length && end - start < entriesMax) {
    bytes += entries[end]!.data.length + ENTRY_OVERHEAD_BYTES
    if (bytes > bytesMax && end > start) break
    end++
  }
  return entries.slice(start, end)
}

export class RaftLog implements LogSize {
  bytes = 0
  droppedBytes = 0
  readonly inMemory = { bytes: 0, droppedBytes: 0 }
  /** Index just before the first entry; 0 if nothing has been compacted. */
  private base: Index
  /** Term at `base`; undefined if that entry was compacted before this process started. */
  private baseTerm: Term | undefined
  /** The terms and data sizes of all entries. */
  private readonly terms: Term[] = []
  private readonly sizes: number[] = []
  /** The last entries, which are not evicted. */
  private readonly entries: Entry[] = []

  constructor(base: Index, baseTerm: Term | undefined, entries: readonly Entry[]) {
    this.base = base
    this.baseTerm = baseTerm
    assert(entries.length > 0 || baseTerm !== undefined, 'an empty log needs a base term')
    for (const entry of entries) this.append(entry)
  }

  get firstIndex(): Index {
    return this.base + 1
  }

  get lastIndex(): Index {
    return this.base + this.terms.length
  }

  /** The entries after this index are in memory. */
  get evictedIndex(): Index {
    return this.lastIndex - this.entries.length
  }

  get lastTerm(): Term {
    return this.terms.at(-1) ?? this.baseTerm!
  }

  get end(): LogEnd {
    return { index: this.lastIndex, term: this.lastTerm }
  }

  /** Returns undefined for an index that is compacted or beyond the end. */
  termAt(index: Index): Term | undefined {
    return index === this.base ? this.baseTerm : this.terms[index - this.base - 1]
  }

  /** The approximate size of an entry on disk or on the wire. */
  bytesAt(index: Index): number {
    return this.sizes[index - this.base - 1]! + ENTRY_OVERHEAD_BYTES
  }

  /** Whether an entry with this index and term is incompatible with our log. */
  conflictsWith(index: Index, term: Term): boolean {
    const ours = this.termAt(index)
    if (ours !== undefined) return ours !== term
    // For compacted entries we only know that terms never decrease.
    return index <= this.base && term > (this.baseTerm ?? this.terms[0]!)
  }

  /** Returns the entries in [from, to], which must all be in memory. */
  slice(from: Index, to: Index): Entry[] {
    const { evictedIndex } = this
    assert(from > evictedIndex && to <= this.lastIndex, 'log slice out of range')
    return this.entries.slice(from - evictedIndex - 1, to - evictedIndex)
  }

  /** Like `batchOf`. The batch is empty if the entry at `from` is evicted. */
  batch(from: Index, entriesMax: number, bytesMax: number): Entry[] {
    return batchOf(this.entries, from, entriesMax, bytesMax)
  }

  entriesWithin(bytesMax: number): number {
    if (this.bytes <= bytesMax) return this.sizes.length
    let count = 0
    for (let bytes = 0; ; count++) {
      bytes += this.sizes[this.sizes.length - 1 - count]!
      if (bytes > bytesMax) return count
    }
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, 'appended entry does not follow the last one')
    this.entries.push(entry)
    this.terms.push(entry.term)
    this.sizes.push(entry.data.length)
    this.bytes += entry.data.length
    this.inMemory.bytes += entry.data.length
  }

  /** Replaces a command with a no-op, if it is in memory. The driver does so for the entries that it reads back. */
  skip({ index, term }: LogEnd): void {
    const at = index - this.evictedIndex - 1
    const entry = this.entries[at]
    if (entry?.term !== term || entry.type !== 'command') return
    this.onFreed(this.entries.splice(at, 1, asNoop(entry)))
    this.onDropped(this.sizes.splice(index - this.base - 1, 1, 0))
  }

  /** If the entries in memory exceed `bytesMax`, evicts the oldest ones, but none after `upTo`. */
  evict(upTo: Index, bytesMax: number): void {
    let bytes = this.inMemory.bytes + this.entries.length * ENTRY_OVERHEAD_BYTES
    if (bytes <= bytesMax) return
    const countMax = upTo - this.evictedIndex
    let count = 0
    while (count < countMax && bytes > bytesMax * SHARE_AFTER_EVICTION)
      bytes -= this.entries[count++]!.data.length + ENTRY_OVERHEAD_BYTES
    if (count > 0) this.onFreed(this.entries.splice(0, count))
  }

  /** Drops the entries from `index` on. */
  truncateFrom(index: Index): void {
    assert(index > this.base, 'truncation below the first entry')
    this.onFreed(this.entries.splice(Math.max(0, index - this.evictedIndex - 1)))
    this.onDropped(this.sizes.splice(index - this.base - 1))
    this.terms.length = this.sizes.length
  }

  /** Drops the entries up to and including `index`, which must be present. */
  compactTo(index: Index): void {
    if (index <= this.base) return
    const term = this.termAt(index)
    assert(term !== undefined, 'compaction beyond the last entry')
    this.onFreed(this.entries.splice(0, Math.max(0, index - this.evictedIndex)))
    this.onDropped(this.sizes.splice(0, index - this.base))
    this.terms.splice(0, index - this.base)
    this.base = index
    this.baseTerm = term
  }

  /** Drops all entries and continues after a snapshot's last index and term. */
  reset(index: Index, term: Term): void {
    this.truncateFrom(this.firstIndex)
    this.base = index
    this.baseTerm = term
  }

  /**
   * Returns the last index before the term of the entry at `index` begins, but at least `floor`. A follower reports it
   * on a conflict, so that the leader skips the whole term at once (paper, end of section 5.3).
   */
  beforeTermOf(index: Index, floor: Index): Index {
    const term = this.termAt(index)
    let at = index
    while (at > floor && at > this.base && this.termAt(at) === term) at--
    return at
  }

  private onFreed(entries: readonly Entry[]): void {
    const bytes = total(entries.map(({ data }) => data.length))
    this.inMemory.bytes -= bytes
    this.inMemory.droppedBytes += bytes
  }

  private onDropped(sizes: readonly number[]): void {
    const bytes = total(sizes)
    this.bytes -= bytes
    this.droppedBytes += bytes
  }
}
