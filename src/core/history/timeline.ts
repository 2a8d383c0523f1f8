/**
 * One server's history as a list of segments, each of which has the events of a range of log indexes. This decides
 * where segments end, which changes of a flapping check are kept, and which segments are deleted. A gap is never
 * stored: it is wherever a segment does not continue the previous one, so nothing can be lost silently.
 */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import {
  endOf,
  FLAP_WINDOW_MS,
  type GapCause,
  isFirstFailure,
  NO_EVENT,
  type StoredEvent,
} from '../../model/catalog/history.ts'
import { keyOfCheck } from '../store/catalog/status-changes.ts'
import { isTagChange, tagKey } from './subjects.ts'

/** A query reads a whole segment for each match, so they are small. */
export const SEGMENT_BYTES = 96 << 10
/** Retention deletes whole segments, so a segment spans at most this part of it. */
const SEGMENTS_PER_RETENTION = 28
/** A check flaps once it has changed this often, each time within `FLAP_WINDOW_MS` of the previous change. */
export const FLAP_CHANGES = 6
/** While the disk fails, the oldest unwritten segments beyond this size are dropped. */
export const UNWRITTEN_BYTES_MAX = 32 << 20

export interface SegmentHeader {
  /** It has the events of the indexes above `after`, up to `through`. */
  after: Index
  through: Index
  /** No event is outside these times. */
  firstTime: WallMs
  lastTime: WallMs
  /** Why it does not continue the previous segment, if that was known when it began. */
  gap: GapCause | ''
  /** Identifies the catalog at `through`. */
  mark: string
}

export interface Segment extends SegmentHeader {
  /** Names its file. */
  readonly number: number
  /** The size of its file, or an estimate until that is written. */
  bytes: number
  /** Its events in order, until its file is final. */
  events?: Set<StoredEvent> | undefined
  /** The Bloom filter of the names in its final file. */
  names?: Uint8Array | undefined
}

export interface Retention {
  retentionMs: Millis
  maxBytes: number
}

interface Flapping {
  changes: number
  latest: StoredEvent
}

export class Timeline {
  /** Oldest first. The last one is open, and takes the new events. */
  readonly segments: Segment[]
  #nextNumber: number
  /** The checks and tags that have changed lately, in the order of their latest changes. */
  readonly #flapping = new Map<string, Flapping>()
  /** The size of the open segment without the changes of flapping checks, which do not fill it. */
  #filled = 0

  constructor(stored: Segment[], nextNumber: number, now: WallMs) {
    this.segments = stored
    this.#nextNumber = nextNumber
    this.#begin(stored.at(-1)?.through ?? 0, now, stored.at(-1)?.mark ?? '')
  }

  get open(): Segment {
    return this.segments.at(-1)!
  }

  get bytes(): number {
    return this.segments.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Ignores an index that it already has, as when the log is replayed. @returns whether the index was new */
  append(index: Index, events: readonly StoredEvent[]): boolean {
    const { open } = this
    if (index <= open.through) return false
    open.through = index
    for (const event of events) {
      open.firstTime = Math.min(open.firstTime, event.Time)
      open.lastTime = Math.max(open.lastTime, event.Time)
      const kept = event.CheckID === '' && !isTagChange(event) ? event : this.#fold(event)
      const bytes = approximateBytes(kept)
      open.events!.add(kept)
      open.bytes += bytes
      if (kept.Repeats === 0) this.#filled += bytes
    }
    if (this.#filled >= SEGMENT_BYTES) this.#begin(index, open.lastTime, '')
    return true
  }

  /** Records that the events up to this index are unknown. @returns whether the index was new */
  skipTo(index: Index, gap: GapCause, now: WallMs): boolean {
    if (index <= this.open.through) return false
    this.#flapping.clear()
    if (this.open.events!.size > 0) this.#begin(index, now, '')
    Object.assign(this.open, { after: index, through: index, firstTime: now, lastTime: now, gap })
    return true
  }

  /** Ends an open segment that is old, and takes out what is beyond the limits. @returns the segments taken out */
  trim({ retentionMs, maxBytes }: Retention, now: WallMs): Segment[] {
    const { segments, open } = this
    const isOld = open.events!.size > 0 && now - open.firstTime > retentionMs / SEGMENTS_PER_RETENTION
    if (isOld) this.#begin(open.through, open.lastTime, open.mark)
    let { bytes } = this
    const removed: Segment[] = []
    while (segments.length > 1 && (bytes > maxBytes || segments[0]!.lastTime < now - retentionMs)) {
      bytes -= segments[0]!.bytes
      removed.push(segments.shift()!)
    }
    return removed
  }

  /** Bounds the memory while the disk fails. @returns the segments taken out */
  dropUnwritten(): Segment[] {
    const unwritten = this.unwritten()
    let bytes = unwritten.reduce((sum, segment) => sum + segment.bytes, 0)
    const removed: Segment[] = []
    for (const segment of unwritten.slice(0, -1)) {
      if (bytes <= UNWRITTEN_BYTES_MAX) break
      bytes -= segment.bytes
      this.remove(segment)
      removed.push(segment)
    }
    return removed
  }

  /** The segments that have ended, and whose final file is still to be written. */
  unwritten(): Segment[] {
    return this.segments.filter((segment) => segment.events !== undefined && segment !== this.open)
  }

  remove(segment: Segment): void {
    const at = this.segments.indexOf(segment)
    if (at < 0) return
    this.segments.splice(at, 1)
    this.segments[at]!.gap ||= 'lost'
  }

  #begin(after: Index, time: WallMs, mark: string): void {
    const header = { after, through: after, firstTime: time, lastTime: time, gap: '', mark } as const
    this.segments.push({ ...header, number: this.#nextNumber++, bytes: 0, events: new Set() })
    this.#filled = 0
    for (const [key, { latest }] of this.#flapping) {
      // After a step back of the clock, one from the future would keep all others.
      if (Math.abs(time - latest.Time) <= FLAP_WINDOW_MS) break
      this.#flapping.delete(key)
    }
  }

  /** The change of a flapping check or tag replaces its previous one in the open segment, and counts it. */
  #fold(event: StoredEvent): StoredEvent {
    const key = isTagChange(event) ? tagKey(event) : keyOfCheck(event)
    if (!isTagChange(event) && (event.Type !== 'health' || event.Previous === '' || isFirstFailure(event))) {
      this.#flapping.delete(key)
      return event
    }
    const known = this.#flapping.get(key)
    this.#flapping.delete(key)
    if (known === undefined || event.Time - known.latest.Time > FLAP_WINDOW_MS) {
      this.#flapping.set(key, { changes: 1, latest: event })
      return event
    }
    this.#flapping.set(key, known)
    const { latest } = known
    const isFlapping = ++known.changes > FLAP_CHANGES
    known.latest = isFlapping ? { ...event, Repeats: latest.Repeats + 1, Since: latest.Since || latest.Time } : event
    if (isFlapping && this.open.events!.delete(latest)) this.open.bytes -= approximateBytes(latest)
    return known.latest
  }
}

/** @returns the event that marks what is missing before the segment, if anything is */
export function gapBefore(segment: SegmentHeader, previous: SegmentHeader | undefined): StoredEvent | undefined {
  if (segment.after <= (previous?.through ?? 0)) return undefined
  const Cause = segment.gap || (previous === undefined ? 'retention' : 'lost')
  const Since = Math.min(previous?.lastTime ?? 0, segment.firstTime)
  return { ...NO_EVENT, ...endOf(segment.after), Type: 'gap', Time: segment.firstTime, Since, Cause }
}

function approximateBytes(event: StoredEvent): number {
  const { Node, ServiceName, ServiceID, Address, AccessorID, CheckID, CheckName, Output, Reason, Services } = event
  const names = Node.length + ServiceName.length + ServiceID.length + CheckID.length + CheckName.length
  const services = Services.reduce((sum, name) => sum + name.length + 10, 0)
  const instances = event.Instances.reduce((sum, [name, id]) => sum + name.length + id.length + 8, 0)
  const tags = event.Tags.reduce((sum, tag) => sum + tag.length + 3, 0)
  return (
    64 +
    tags +
    names +
    Address.length +
    AccessorID.length +
    event.Identity.length +
    Output.length +
    Reason.length +
    services +
    instances
  )
}
