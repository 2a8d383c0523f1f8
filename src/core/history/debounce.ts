/**
 * Decides which events are sent to one destination. A change counts once it has lasted for `stableMs`, and only if the
 * result differs from what was there before. That is judged by the events' own times, so a new leader that reads the
 * same events decides as the old one did, and never omits the recovery from a failure that was reported.
 */
import type { Index, Millis, WallMs } from '../../base/text/units.ts'
import { comparePositions, type StoredEvent } from '../../model/catalog/history.ts'
import { isMaintenanceId } from '../store/catalog/history-events.ts'
import { keyOfCheck } from '../store/catalog/status-changes.ts'
import { FLAP_WINDOW_MS } from './timeline.ts'

/** Beyond this number, the oldest changes are reported without waiting. */
export const UNSETTLED_MAX = 100_000

/** The changes of one check, instance or node that have not lasted long enough yet. */
interface Unsettled {
  first: StoredEvent
  latest: StoredEvent
}

export interface Notice {
  event: StoredEvent
  /** The index from which a new leader must read to produce it again. */
  from: Index
}

export class Debouncer {
  readonly #stableMs: Millis
  /** In the order of their latest changes. */
  readonly #unsettled = new Map<string, Unsettled>()
  /** When each check that was reported as flapping has last changed. */
  readonly #flapping = new Map<string, WallMs>()
  #ready: Notice[] = []

  constructor(stableMs: Millis) {
    this.#stableMs = stableMs
  }

  /** Events must be added in order. */
  add(event: StoredEvent): void {
    this.settle(event.Time)
    const key = subjectOf(event)
    if (key === undefined) return void this.#ready.push({ event, from: event.Index })
    const earlier = this.#unsettled.get(key)
    this.#unsettled.delete(key)
    // A check that flaps for days must not hold the cursor back. Its last change is reported whatever was before.
    const first = event.Repeats > 0 ? event : (earlier?.first ?? event)
    this.#unsettled.set(key, { first, latest: event })
    if (event.Repeats === 0 || earlier === undefined) return
    if (!this.#flapping.delete(key)) this.#ready.push({ event, from: earlier.first.Index })
    this.#flapping.set(key, event.Time)
  }

  /** Call when all events up to this time have been added. */
  settle(time: WallMs): void {
    for (const [key, { first, latest }] of this.#unsettled) {
      if (latest.Time + this.#stableMs > time && this.#unsettled.size < UNSETTLED_MAX) break
      this.#unsettled.delete(key)
      const event = netChange(first, latest)
      if (event !== undefined) this.#ready.push({ event, from: first.Index })
    }
    for (const [key, changedAt] of this.#flapping) {
      if (time - changedAt <= FLAP_WINDOW_MS) break
      this.#flapping.delete(key)
    }
  }

  take(): Notice[] {
    return this.#ready.splice(0).sort((a, b) => comparePositions(a.event, b.event))
  }

  /** When `settle` has something to do next. */
  dueAt(): WallMs | undefined {
    for (const { latest } of this.#unsettled.values()) return latest.Time + this.#stableMs
    return undefined
  }

  /** The lowest index that is not settled; infinite if all are. */
  oldestIndex(): Index {
    let oldest = Number.POSITIVE_INFINITY
    for (const { first } of this.#unsettled.values()) oldest = Math.min(oldest, first.Index)
    return oldest
  }
}

const isRegistration = ({ Type }: StoredEvent) => Type === 'instance-registered' || Type === 'node-registered'
const isRemoval = ({ Type }: StoredEvent) => Type === 'instance-deregistered' || Type === 'node-deregistered'

/** @returns undefined for an event that is reported at once */
function subjectOf(event: StoredEvent): string | undefined {
  const { Type, Node, ServiceName, ServiceID, CheckID } = event
  if (isRegistration(event) || isRemoval(event)) return JSON.stringify([Node, ServiceName, ServiceID]).toLowerCase()
  const isOfCheck = CheckID !== '' && Type !== 'drain-started' && Type !== 'drain-ended'
  return isOfCheck ? `${keyOfCheck(event)}\0${ServiceID}` : undefined
}

/** @returns undefined if all is as it was before the first event */
function netChange(first: StoredEvent, latest: StoredEvent): StoredEvent | undefined {
  // The event of the node stands for all that was on it, except for the end of a failure that was reported.
  if (latest.WithNode && latest.CheckID === '') return undefined
  if (latest.CheckID === '') return first.Type === latest.Type ? latest : undefined
  if (first.Repeats > 0) return latest
  const isSame = (first.Previous || 'passing') === (latest.Status || 'passing')
  return isSame ? undefined : { ...latest, Previous: first.Previous }
}

/** A destination that gets a failure also gets its end, so a filter is also tried on these. */
export function failuresEndedBy(event: StoredEvent): StoredEvent[] {
  const { Type, Previous, Status, Repeats } = event
  if ((Type !== 'health' && Type !== 'check-removed') || isMaintenanceId(event.CheckID)) return []
  const statuses = Repeats > 0 ? ['critical', 'warning'] : [Previous]
  const ended = statuses.filter((status) => status !== Status && (status === 'critical' || status === 'warning'))
  return ended.map((status) => ({ ...event, Type: 'health', Status: status }))
}
