/** The rows of one token in the record of use, and how they are merged when the token has more than its share. */
import type { SliceCounter, Slices } from '../../base/slices.ts'
import type { WallMs } from '../../base/text/units.ts'
import type { UseRow } from '../../model/cluster/use.ts'
import { fairShare } from './fair-share.ts'
import { coarser } from './names.ts'

/** The heap of a token without rows, and of a row without its text. test/system/cluster/use-memory.test.ts measures both. */
const TOKEN_BYTES = 480
const ROW_BYTES = 360
/** Of a token's addresses, none is reduced below this size. Those that were not seen for longest are merged instead. */
const CALLER_BYTES_MIN = 8192

export interface Change {
  seq: number
  /** Whether it has not come from another server. */
  isOwn: boolean
}

export type Entry = UseRow & Change

const keyOf = ({ kind, via, node, address, id, name }: UseRow) => [kind, via, node, address, id, name].join('\0')
const callerOf = ({ node, address }: UseRow) => `${node}\0${address}`
const isMerged = ({ node }: UseRow) => node === ''
/** The text is in the row and in its key, with up to two bytes per character. */
const bytesOf = ({ node, address, id, name }: UseRow) =>
  ROW_BYTES + 4 * (node.length + address.length + id.length + name.length)

export class TokenRows {
  readonly accessor: string
  /** By `keyOf`. Of the rows that are not merged, the latest is last. */
  readonly entries = new Map<string, Entry>()
  bytes = TOKEN_BYTES
  lastAt: WallMs = 0
  /** Of the latest change. */
  seq = 0

  constructor(accessor: string) {
    this.accessor = accessor
  }

  /** @returns whether it has changed anything */
  add(row: UseRow, { seq, isOwn }: Change): boolean {
    const key = keyOf(row)
    const known = this.entries.get(key)
    const { kind, name, id, node, address, via, firstAt, lastAt, index, found, indexAt } = row
    if (known === undefined) {
      const { accessor } = this
      const entry = { kind, name, id, accessor, node, address, via, firstAt, lastAt, index, found, indexAt, seq, isOwn }
      this.entries.set(key, entry)
      this.bytes += bytesOf(row)
    } else {
      const hasLaterIndex = indexAt > known.indexAt || (indexAt === known.indexAt && index > known.index)
      if (!hasLaterIndex && lastAt <= known.lastAt && firstAt >= known.firstAt) return false
      if (hasLaterIndex) Object.assign(known, { index, found, indexAt })
      known.firstAt = Math.min(known.firstAt, firstAt)
      known.lastAt = Math.max(known.lastAt, lastAt)
      known.seq = seq
      // An own change may not have been passed on yet.
      known.isOwn ||= isOwn
      // Each move leaves a hole in the key's bucket, and a merged row may change a hundred thousand times in a row.
      if (!isMerged(known)) {
        this.entries.delete(key)
        this.entries.set(key, known)
      }
    }
    this.lastAt = Math.max(this.lastAt, lastAt)
    this.seq = seq
    return true
  }

  *expire(before: WallMs, slice: SliceCounter): Slices<void> {
    for (const [key, entry] of this.entries) {
      if (entry.lastAt < before) this.#delete(key, entry)
      if (slice.full(0.25)) yield
    }
  }

  /**
   * Merges rows until the token takes about this many bytes. No use is forgotten: a row first loses its agent and
   * address, and then its name. The callers with the most rows lose theirs first.
   */
  *reduce(bytesMax: number, nextChange: () => Change, slice: SliceCounter): Slices<void> {
    const sizes = new Map<string, number>()
    for (const entry of this.entries.values()) {
      if (!isMerged(entry)) sizes.set(callerOf(entry), (sizes.get(callerOf(entry)) ?? 0) + bytesOf(entry))
      if (slice.full()) yield
    }
    let named = sizes.values().reduce((sum, bytes) => sum + bytes, 0)
    const namedMax = bytesMax * 0.75
    const share = Math.max(CALLER_BYTES_MIN, fairShare(Float64Array.from(sizes.values()), namedMax))
    const replace = (key: string, entry: Entry, subject?: Pick<UseRow, 'kind' | 'name'>) => {
      this.#delete(key, entry)
      this.add({ ...entry, node: '', address: '', id: '', index: 0, indexAt: 0, ...subject }, nextChange())
    }
    for (const callerMax of [share, 0]) {
      for (const [key, entry] of this.entries) {
        if (named <= namedMax) break
        if (slice.full(4)) yield
        const caller = callerOf(entry)
        if (isMerged(entry) || sizes.get(caller)! <= callerMax) continue
        sizes.set(caller, sizes.get(caller)! - bytesOf(entry))
        named -= bytesOf(entry)
        replace(key, entry)
      }
    }
    // The rows that this adds come last, so they lose further detail only if that is still necessary.
    for (const [key, entry] of this.entries) {
      if (this.bytes <= bytesMax) return
      if (slice.full(4)) yield
      const subject = isMerged(entry) ? coarser(entry.kind, entry.name) : undefined
      if (subject !== undefined) replace(key, entry, subject)
    }
  }

  #delete(key: string, entry: Entry): void {
    this.entries.delete(key)
    this.bytes -= bytesOf(entry)
  }
}
