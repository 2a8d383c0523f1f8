/** Fills the outbox of one destination from the history, and from the catalog wherever the history is not enough. */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Index, Instant, WallMs } from '../../base/text/units.ts'
import { isFirstFailure, type StoredEvent } from '../../model/catalog/history.ts'
import type { Destination } from '../../model/catalog/notify.ts'
import type { EventContext } from '../store/catalog/history-events.ts'
import { type CatalogState, Comparison, type Inventory } from './comparison.ts'
import { Debouncer, type Notice } from './debounce.ts'
import { Outbox } from './outbox.ts'
import { conditionAfter, isRegistration, isRemoval, isTagChange, subjectKey } from './subjects.ts'

const UNITS_PER_EVENT = 16

export class Reporter {
  readonly outbox: Outbox
  /** False for a new destination, and for one of an earlier release, until the present failures are adopted. */
  hasLedger: boolean
  readonly #debouncer: Debouncer
  readonly #outputOf: (event: StoredEvent) => string
  readonly #wantsTags: boolean
  #inventory: Inventory = new Map()
  /** Undefined after the first comparison. */
  #removed: Set<string> | undefined = new Set()
  #hasGap = false

  /** @param outputOf the present output of an event's check, if that still has the event's status */
  constructor(
    { filter, stableMs, tagChanges }: Destination,
    hasLedger: boolean,
    outputOf: (event: StoredEvent) => string,
  ) {
    this.#outputOf = outputOf
    this.#wantsTags = tagChanges
    this.outbox = new Outbox(filter)
    this.#debouncer = new Debouncer(stableMs)
    this.hasLedger = hasLedger
  }

  get needsComparison(): boolean {
    return this.#removed !== undefined || this.#hasGap
  }

  /** Events count by their age, so a wall clock that is ahead or steps back delays nothing. */
  *read(events: readonly StoredEvent[], now: Instant, date: WallMs): Slices<void> {
    const slice = new SliceCounter()
    for (const event of events) {
      if (slice.full(UNITS_PER_EVENT + event.Services.length + event.Instances.length)) yield
      if (event.PeerName !== '' || (isTagChange(event) && !this.#wantsTags)) continue
      // The check has been critical since its registration, which has its own notice.
      if (isFirstFailure(event)) continue
      this.#track(event)
      this.#debouncer.add(event, now - Math.max(0, date - event.Time))
    }
    yield* this.outbox.add(yield* this.#takeNotices())
  }

  /** Call when all events up to this time have been read. */
  *settle(time: Instant): Slices<void> {
    this.#debouncer.settle(time)
    yield* this.outbox.add(yield* this.#takeNotices())
  }

  /** Call when exactly the events up to the state's index have been read. */
  *compare(state: CatalogState, now: Instant, context: EventContext): Slices<void> {
    const { outbox } = this
    const [debouncer, inventory, hasGap] = [this.#debouncer, this.#inventory, this.#hasGap]
    const known = { debouncer, heard: outbox.allExpected(), inventory, removed: this.#removed, hasGap }
    const comparison = new Comparison(state, known, context)
    yield* comparison.run()
    const slice = new SliceCounter()
    for (const event of comparison.events) {
      if (slice.full(UNITS_PER_EVENT)) yield
      const isFailure = event.CheckID !== '' && conditionAfter(event) !== 'ok'
      if (isFailure && !this.hasLedger && !hasGap) yield* outbox.adopt(event)
      debouncer.add(event, now)
    }
    yield* outbox.add(yield* this.#takeNotices())
    outbox.inheritedIndex = Math.min(outbox.inheritedIndex, state.applied)
    this.#inventory = comparison.inventory
    this.#removed = undefined
    this.#hasGap = false
    this.hasLedger = true
  }

  /** When `settle` has something to do next; infinite if it has nothing. */
  dueAt(): Instant {
    return this.#debouncer.dueAt()
  }

  /** The lowest index that a new leader would have to read again; infinite if there is none. */
  oldestIndex(): Index {
    return Math.min(this.#debouncer.oldestIndex(), this.outbox.oldestIndex())
  }

  /** A new check is critical before it has run, so the event of its registration has no output. */
  *#takeNotices(): Slices<Notice[]> {
    const notices = this.#debouncer.take()
    const slice = new SliceCounter()
    for (const notice of notices) {
      if (!this.#wantsTags && notice.event.Tags.length > 0) notice.event = { ...notice.event, Tags: [] }
      const { event } = notice
      if (event.Type !== 'health' || event.Output !== '' || conditionAfter(event) === 'ok') continue
      notice.event = { ...event, Output: this.#outputOf(event) }
      if (slice.full(UNITS_PER_EVENT)) yield
    }
    return notices
  }

  #track(event: StoredEvent): void {
    const { Type, Node, ServiceName, ServiceID, CheckID, Cause } = event
    if (isRegistration(event)) {
      this.#inventory.set(subjectKey(event), { Node, ServiceName, ServiceID, CheckID })
      this.#removed?.delete(subjectKey(event))
    } else if (isRemoval(event)) {
      this.#inventory.delete(subjectKey(event))
      this.#removed?.add(subjectKey(event))
    } else if (Type === 'gap') {
      const mayHaveOldLedger = this.#removed !== undefined && Cause !== 'retention'
      if (mayHaveOldLedger) this.outbox.doubt()
      this.#hasGap = true
    }
  }
}
