/**
 * The published changes of one subject, as a linked list that subscribers read at their own pace. A link lives as long
 * as a subscriber, a snapshot or a resume point refers to it or to an earlier one.
 */

import { dropOldest } from '../../../base/data/recent.ts'
import type { Index, Instant } from '../../../base/text/units.ts'
import type { EventList } from './event-list.ts'

/** A position in the log. At the end, it has no batch yet. */
export interface Link {
  /** The size of all batches before it. */
  readonly offset: number
  filled?: { batch: EventList; next: Link }
}

/** The resume points retain at most this much, and are at most this many. */
const RETAINED_BYTES_MAX = 2 << 20
const POINTS_MAX = 4_096

export class ChangeLog {
  end: Link = { offset: 0 }
  /** The index of the subject's last change, published or not. */
  lastIndex: Index
  /** For each index that the subject has had, a position before all later changes. Oldest first. */
  readonly #points = new Map<Index, { link: Link; at: Instant }>()

  constructor(index: Index) {
    this.lastIndex = index
  }

  /** What the resume points retain. */
  get bytes(): number {
    const [oldest] = this.#points.values()
    return oldest === undefined ? 0 : this.end.offset - oldest.link.offset
  }

  /** Notes a change that a later batch will contain. */
  expect(index: Index, now: Instant): void {
    this.#points.set(this.lastIndex, { link: this.end, at: now })
    this.lastIndex = index
    dropOldest(this.#points, POINTS_MAX)
  }

  append(batch: EventList): void {
    const next = { offset: this.end.offset + batch.bytes }
    this.end.filled = { batch, next }
    this.end = next
    for (const [index, { link }] of this.#points) {
      if (next.offset - link.offset <= RETAINED_BYTES_MAX) break
      this.#points.delete(index)
    }
  }

  /**
   * Where a view with this index continues. Only an index that the subject has had will do: any other may come from
   * before a restore, or from another cluster.
   */
  resumeAt(index: Index): Link | undefined {
    return index === this.lastIndex ? this.end : this.#points.get(index)?.link
  }

  /** Drops the resume points that were superseded before this time. */
  forget(before: Instant): void {
    for (const [index, { at }] of this.#points) {
      if (at >= before) break
      this.#points.delete(index)
    }
  }
}
