/**
 * The expiring keys in the order of their deadlines. It follows the commits, and scans in time slices where they do not
 * list the rows: after a restore, and after a bulk deletion. It may list a key that has changed, so readers check the
 * entry.
 */

import { OrderedMap } from '../../base/data/ordered-map.ts'
import { rowUnits, SliceCounter, type Slices } from '../../base/slices.ts'
import type { ClockMs } from '../../model/kv/expiry.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import { kvKey } from '../store/engine/tables.ts'
import { expiryClock } from '../store/kv/expiry-clock.ts'
import type { Change, Store } from '../store/store.ts'

/** Length of a deadline at the start of a position: big-endian bytes, so that positions sort by deadline. */
const DEADLINE_BYTES = 6

function positionOf(deadline: ClockMs, key: string): string {
  const high = Math.floor(deadline / 2 ** 24)
  const low = deadline % 2 ** 24
  return (
    String.fromCharCode(high >>> 16, (high >>> 8) & 255, high & 255, low >>> 16, (low >>> 8) & 255, low & 255) + key
  )
}

export class KeySchedule {
  private readonly state: Pick<Store, 'read' | 'snapshot'>
  private deadlines = new OrderedMap<ClockMs>()
  private scan: Slices<void> | undefined = undefined
  /** Prefixes that were deleted in bulk and await a scan. */
  private deletedPrefixes = new Set<string>()

  constructor(state: Pick<Store, 'read' | 'snapshot'>) {
    this.state = state
  }

  get size(): number {
    return this.deadlines.size
  }

  /** Whether `scanSlice` has work. */
  get isScanning(): boolean {
    return this.scan !== undefined || this.deletedPrefixes.size > 0
  }

  /** The earliest deadline. */
  next(): ClockMs | undefined {
    const cursor = this.deadlines.cursor()
    return cursor.next() ? cursor.value : undefined
  }

  add({ Key, Deadline }: DirEntry): void {
    if (Deadline !== undefined) this.deadlines.set(positionOf(Deadline, kvKey(Key)), Deadline)
  }

  /** @param change a change of the KV table */
  update({ key, before, after, range }: Change): void {
    if (range !== undefined && this.size > 0) this.deletedPrefixes.add(key)
    const deadline = (before as DirEntry | undefined)?.Deadline
    if (deadline !== undefined) this.deadlines.delete(positionOf(deadline, key))
    if (after !== undefined) this.add(after as DirEntry)
  }

  /** Removes the keys that are due, until a time slice is used up or `limit` entries are found, and returns these. */
  takeDue(clock: ClockMs, limit: number): DirEntry[] {
    const due: DirEntry[] = []
    const slice = new SliceCounter()
    const cursor = this.deadlines.cursor()
    const taken: string[] = []
    while (due.length < limit && cursor.next() && cursor.value! <= clock) {
      taken.push(cursor.key)
      const entry = this.entryAt(cursor.key)
      if (entry !== undefined && entry.Deadline === cursor.value) due.push(entry)
      // Keys count several times, since they go into the command.
      if (slice.full(rowUnits(4 * cursor.key.length + (entry?.Value?.length ?? 0)))) break
    }
    for (const position of taken) this.deadlines.delete(position)
    return due
  }

  /** Starts over from the current state. */
  reload(): void {
    this.close()
    if (this.state.read(expiryClock) !== undefined) this.scan = this.load()
  }

  scanSlice(): void {
    this.scan ??= this.sweep()
    if (this.scan.next().done) this.scan = undefined
  }

  /** Drops all keys, and releases the snapshot of a scan. */
  close(): void {
    this.scan?.return()
    this.scan = undefined
    this.deadlines = new OrderedMap()
    this.deletedPrefixes.clear()
  }

  private entryAt(position: string): DirEntry | undefined {
    return this.state.read((txn) => txn.get('kvs', position.slice(DEADLINE_BYTES)))
  }

  private *load(): Slices<void> {
    const { rows } = this.state.snapshot()
    const slice = new SliceCounter()
    try {
      for (const entry of rows.prefix('kvs', '')) {
        this.add(entry)
        if (slice.full(rowUnits(entry.Value?.length))) yield
      }
    } finally {
      rows.release()
    }
  }

  /** Drops the keys that were deleted in bulk, which would otherwise take memory until their deadlines. */
  private *sweep(): Slices<void> {
    const prefixes = [...this.deletedPrefixes]
    this.deletedPrefixes.clear()
    const view = this.deadlines.snapshot()
    const slice = new SliceCounter()
    try {
      for (const cursor = view.cursor(); cursor.next();) {
        const position = cursor.key
        const isAffected = prefixes.some((prefix) => position.startsWith(prefix, DEADLINE_BYTES))
        const entry = isAffected ? this.entryAt(position) : undefined
        if (isAffected && entry?.Deadline !== cursor.value) this.deadlines.delete(position)
        if (slice.full(rowUnits(entry?.Value?.length))) yield
      }
    } finally {
      view.release()
    }
  }
}
