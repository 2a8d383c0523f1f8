/** Reads a page of events from a journal, forwards or backwards, with the gaps that it passes. */
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Millis, WallMs } from '../../../base/text/units.ts'
import { gapBefore, type Segment } from '../../../core/history/timeline.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { comparePositions, type EventPosition, endOf, type StoredEvent } from '../../../model/catalog/history.ts'
import { ConsulError } from '../../../model/errors.ts'
import { decodeEvents, mayContain, type NameTag } from '../../../wire/history-segment.ts'
import { DISK_TIMEOUT_MS } from './files.ts'
import type { Journal } from './journal.ts'

/** A scan that takes longer returns what it has, and the caller continues it. */
const SCAN_MS: Millis = 2000
/** Events that list many services make a page end early. */
const PAGE_NAMES_MAX = 50_000

export interface Scan {
  /** Both bounds are exclusive. With `after` the scan goes forwards, and otherwise backwards. */
  after?: EventPosition | undefined
  before?: EventPosition | undefined
  /** 0 for no bound. */
  since?: WallMs
  until?: WallMs
  /** Of a name that all wanted events have. */
  tag?: NameTag | undefined
  /** No other event is wanted, so no file is read. */
  onlyGaps?: boolean
  limit: number
  /** @returns the event to list, or undefined to leave it out. Gaps are always listed */
  select?(event: StoredEvent): Slices<StoredEvent | undefined>
}

export interface Scanned {
  /** Oldest first. */
  events: StoredEvent[]
  more: boolean
  /** The exclusive bounds of the adjacent pages. */
  before: EventPosition
  after: EventPosition
}

type ScanHost = Pick<Host, 'now' | 'wake' | 'scheduler'>

/** @throws ConsulError if the disk fails */
export async function scan(host: ScanHost, journal: Journal, query: Scan): Promise<Scanned> {
  if (journal.timeline === undefined) await settledWithin(host, DISK_TIMEOUT_MS, journal.loaded)
  if (journal.timeline === undefined)
    throw new ConsulError('refused', `the history is not loaded yet: ${journal.diskError || 'try again shortly'}`)
  const segments = [...journal.timeline.segments]
  const end = segments.at(-1)!.through
  const page = new Page(query, endOf(end))
  const deadline = host.now() + SCAN_MS
  const order = [...segments.keys()]
  for (const at of page.isForward ? order : order.reverse()) {
    const segment = segments[at]!
    const gap = gapBefore(segment, segments[at - 1])
    const isNeeded = page.needs(segment)
    if (!isNeeded && gap === undefined) continue
    const events = isNeeded ? await readEvents(host, journal, segment, query.tag) : []
    // The segment is gone, which has made a gap.
    if (events === undefined) return scan(host, journal, query)
    const isFull = await host.scheduler.run(page.take(gap === undefined ? events : [gap, ...events]))
    if (isFull) return page.result(page.events.at(-1))
    if (isNeeded && host.now() > deadline)
      return page.result(endOf(page.isForward ? Math.min(segment.through, end) : segment.after))
  }
  return page.result(undefined)
}

async function readEvents(host: ScanHost, journal: Journal, segment: Segment, tag: NameTag | undefined) {
  if (segment.events !== undefined) return [...segment.events]
  const bytes = await journal.files.read(segment.number)
  if (bytes !== undefined) return host.scheduler.run(decodeEvents(bytes, tag))
  journal.discard(segment)
  return undefined
}

class Page {
  /** In the order of the scan. */
  readonly events: StoredEvent[] = []
  readonly isForward: boolean
  readonly #query: Scan
  /** The end of the history when the scan began. Later events belong to the next page. */
  readonly #end: EventPosition
  #names = 0

  constructor(query: Scan, end: EventPosition) {
    this.#query = query
    this.#end = end
    this.isForward = query.after !== undefined
  }

  needs({ after, through, firstTime, lastTime, names }: Segment): boolean {
    const { after: lower, before: upper, tag, onlyGaps } = this.#query
    if (onlyGaps) return false
    if (lower !== undefined && comparePositions(endOf(through), lower) <= 0) return false
    if (upper !== undefined && after >= upper.Index) return false
    return this.#overlaps(firstTime, lastTime) && (tag === undefined || names === undefined || mayContain(names, tag))
  }

  /** @returns whether the page is full */
  *take(events: StoredEvent[]): Slices<boolean> {
    const { after, before, limit, select } = this.#query
    const slice = new SliceCounter()
    for (const event of this.isForward ? events : events.reverse()) {
      if (slice.full(1 + event.Services.length + event.Instances.length)) yield
      if (event.Index > this.#end.Index || (after !== undefined && comparePositions(event, after) <= 0)) continue
      if (before !== undefined && comparePositions(event, before) >= 0) continue
      const isGap = event.Type === 'gap'
      if (!this.#overlaps(isGap ? event.Since : event.Since || event.Time, event.Time)) continue
      const selected = isGap || select === undefined ? event : yield* select(event)
      if (selected === undefined) continue
      if (this.events.length === limit || this.#names > PAGE_NAMES_MAX) return true
      this.events.push(selected)
      this.#names += selected.Services.length + selected.Tags.length
    }
    return false
  }

  /** @param reached where the scan has stopped, unless it has reached its end */
  result(reached: EventPosition | undefined): Scanned {
    const { after = endOf(0), before } = this.#query
    const events = this.isForward ? this.events : this.events.reverse()
    const last = before === undefined ? this.#end : (events.at(-1) ?? after)
    const more = reached !== undefined
    if (!this.isForward) return { events, more, before: reached ?? endOf(0), after: last }
    // A server that lags must not move the caller back.
    const next = reached ?? last
    return { events, more, before: events[0] ?? after, after: comparePositions(next, after) > 0 ? next : after }
  }

  #overlaps(from: WallMs, to: WallMs): boolean {
    const { since = 0, until = 0 } = this.#query
    return to >= since && (until === 0 || from <= until)
  }
}
