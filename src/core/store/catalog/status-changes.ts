/**
 * The part of the history that `Internal.HealthHistory` needs at once: since when each check has been failing, and the
 * latest changes of checks. It is a cache of the history's events in one server's memory.
 */
import type { Index, WallMs } from '../../../base/text/units.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { HealthChange, TimedCheck } from '../../../model/catalog/health-history.ts'
import { isFirstFailure, type StoredEvent } from '../../../model/catalog/history.ts'
import { checkKey, fold } from '../engine/tables.ts'
import type { Commit } from '../store.ts'
import { isFailing, isMaintenanceId } from './history-events.ts'

/** The name under which blocking queries watch the cache. It has no row in the index table. */
export const STATUS_CHANGES_KEY = 'health-status-changes'
export const CHANGES_MAX = 1024
const OUTPUT_CHARS_MAX = 512

export const FAILING_STATUSES: readonly string[] = ['critical', 'warning']

/**
 * How the times of events relate to the time at which their entry was committed. `late`: the entry has no time, and the
 * server may be catching up. `replayed`: it has none, and may be of any age.
 */
export type Timeliness = 'live' | 'late' | 'replayed'

type Onset = Pick<TimedCheck, 'Time' | 'Exact'>
type CheckName = Pick<HealthCheck, 'PeerName' | 'Node' | 'CheckID'>

export const keyOfCheck = ({ PeerName = '', Node, CheckID }: CheckName) =>
  `${fold(PeerName)}\0${checkKey(Node, CheckID)}`

const isChange = ({ Status, Previous }: StoredEvent) => isFailing({ Status }) || isFailing({ Status: Previous })

export class StatusChanges {
  /** The last commit that touched a failing check, or the index of the loaded state. */
  index: Index
  recordedSince: WallMs
  readonly #date: () => WallMs
  #loadedIndex: Index
  #loadedAt: WallMs
  /** Of the failing checks, with the index of their status change; 0 if that change was not seen. */
  readonly #onsets = new Map<string, Onset & { index: Index }>()
  /** Oldest first. It may hold twice the number that is listed, so that it is seldom shortened. */
  #changes: HealthChange[] = []

  /** @param applied the index of the state so far */
  constructor(date: () => WallMs, applied: Index) {
    this.#date = date
    this.index = applied
    this.#loadedIndex = applied
    this.#loadedAt = date()
    this.recordedSince = this.#loadedAt
  }

  /** Starts over after the state was replaced: what happened between the two states is unknown. */
  reset(applied: Index): void {
    this.index = applied
    this.#loadedIndex = applied
    this.#loadedAt = this.#date()
    this.recordedSince = this.#loadedAt
    this.#changes = []
    this.#onsets.clear()
  }

  /** @returns whether the commit touched a failing check */
  record({ index, changes }: Commit, events: readonly StoredEvent[], timeliness: Timeliness): boolean {
    for (const { table, before, after } of changes) {
      if (table !== 'checks' && table !== 'imported-checks') continue
      const failed = isFailing(before as HealthCheck) ? (before as HealthCheck) : undefined
      if (failed !== undefined || isFailing(after as HealthCheck)) this.index = index
      // From now on the row's index no longer tells that it was loaded.
      if (failed !== undefined && !this.#onsets.has(keyOfCheck(failed)))
        this.#onsets.set(keyOfCheck(failed), { ...this.#onsetOf(failed), index: 0 })
    }
    if (this.index !== index) return false
    for (const event of events.filter(isChange)) {
      const Exact = timeliness === 'live'
      if (!isFailing(event)) this.#onsets.delete(keyOfCheck(event))
      else if (!isFirstFailure(event)) this.#onsets.set(keyOfCheck(event), { Time: event.Time, Exact, index })
      if (timeliness === 'replayed') continue
      this.recordedSince = Math.min(this.recordedSince, event.Time)
      if (this.#changes.push(changeOf(event, Exact)) > 2 * CHANGES_MAX) this.#changes.splice(0, CHANGES_MAX)
    }
    return true
  }

  /**
   * Adds what the history's files have from before the state that was loaded at the start.
   * @param events oldest first, and without a gap up to that state
   * @param failsNow whether the check of an event still has its status
   */
  loadEarlier(events: readonly StoredEvent[], failsNow: (event: StoredEvent) => boolean): void {
    const changes = events.filter(isChange)
    const ofStatus = changes.filter((each) => !isFirstFailure(each))
    for (const [key, event] of new Map(ofStatus.map((each) => [keyOfCheck(each), each]))) {
      const hasChangedSince = (this.#onsets.get(key)?.index ?? 0) > 0
      if (hasChangedSince || !isFailing(event) || !failsNow(event)) continue
      this.#onsets.set(key, { Time: event.Time, Exact: !event.Approximate, index: 0 })
    }
    const earlier = changes.slice(-CHANGES_MAX).map((event) => changeOf(event, !event.Approximate))
    this.#changes = [...earlier, ...this.#changes]
    this.recordedSince = Math.min(this.recordedSince, events[0]?.Time ?? this.recordedSince)
  }

  /** @param check a failing check of the state */
  timed(check: HealthCheck): TimedCheck {
    const { Node, CheckID, Name, ServiceID, ServiceName, PeerName = '', Status } = check
    const Output = check.Output.slice(0, OUTPUT_CHARS_MAX).toWellFormed()
    const { Time, Exact } = this.#onsetOf(check)
    return { Node, CheckID, Name, ServiceID, ServiceName, PeerName, Status, Output, Time, Exact }
  }

  /** Newest first. */
  changes(): HealthChange[] {
    return this.#changes.slice(-CHANGES_MAX).reverse()
  }

  #onsetOf(check: HealthCheck): Onset {
    const onset = this.#onsets.get(keyOfCheck(check))
    if (onset !== undefined && onset.index <= check.ModifyIndex) return onset
    // Otherwise the row was loaded, or comes from the snapshot of a sliced read and has changed since.
    return { Time: check.ModifyIndex <= this.#loadedIndex ? this.#loadedAt : this.#date(), Exact: false }
  }
}

function changeOf(event: StoredEvent, Exact: boolean): HealthChange {
  const { Node, CheckID, CheckName: Name, ServiceID, ServiceName, PeerName, Status, Output, Time, Previous } = event
  const change = { Node, CheckID, Name, ServiceID, ServiceName, PeerName, Status, Output, Time, Exact, Previous }
  return event.Type === 'check-removed' && isMaintenanceId(CheckID) ? { ...change, WithTarget: true } : change
}
