/**
 * Describes the entries that a leader has compacted, but keeps on disk for followers (retention.ts). It needs one record
 * per term and MiB, so its memory is negligible however many entries there are.
 */
import type { Index, Term } from '../../base/text/units.ts'
import type { RaftLog } from './log.ts'

const SPAN_BYTES = 1 << 20
/** The bound for a small state, and before the first snapshot. */
export const RETAINED_BYTES_MIN = 64 << 20
/**
 * A follower can catch up only if it receives faster than the log grows. The log then grows by less than a snapshot's
 * size during its transfer, or by twice that with throttling. Far beyond that, a new snapshot is quicker than the log.
 */
const SNAPSHOT_FACTOR = 4

/** The bound on retained entries. It leaves room on the disk for the next snapshot and for new entries. */
export function retentionBound(snapshotBytes: number, freeBytes = Number.POSITIVE_INFINITY): number {
  const useful = Math.max(RETAINED_BYTES_MIN, SNAPSHOT_FACTOR * snapshotBytes)
  return Math.max(0, Math.min(useful, Math.floor((freeBytes - snapshotBytes) / 2)))
}

/** Entries of one term, which follow the previous span. */
interface Span {
  to: Index
  term: Term | undefined
  bytes: number
}

export class RetainedLog {
  /** The first one only gives the index and term that the entries follow. */
  private readonly spans: Span[]

  constructor(base: Index, baseTerm: Term | undefined) {
    this.spans = [{ to: base, term: baseTerm, bytes: 0 }]
  }

  /** Index just before the first entry. */
  get base(): Index {
    return this.spans[0]!.to
  }

  termAt(index: Index): Term | undefined {
    return index < this.base ? undefined : this.spans.find(({ to }) => index <= to)?.term
  }

  /** What would remain after `dropTo(index)`. */
  bytesAfter(index: Index): number {
    return this.spans.reduce((sum, { to, bytes }) => (to > index ? sum + bytes : sum), 0)
  }

  /** Adds the entries up to `upTo`, before `log` drops them. */
  extend(log: RaftLog, upTo: Index): void {
    let span: Span | undefined
    for (let index = this.spans.at(-1)!.to + 1; index <= upTo; index++) {
      const term = log.termAt(index)
      if (span === undefined || span.term !== term || span.bytes >= SPAN_BYTES) {
        span = { to: index, term, bytes: 0 }
        this.spans.push(span)
      }
      span.to = index
      span.bytes += log.bytesAt(index)
    }
  }

  /** Drops the spans that end at or before `index`. */
  dropTo(index: Index): void {
    while (this.spans.length > 1 && this.spans[1]!.to <= index) this.spans.shift()
  }
}
