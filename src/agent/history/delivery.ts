/**
 * Delivers the history to one destination while this server leads. The history is its queue, and a replicated cursor
 * says how much of it is done, so a receiver that is down costs no memory and a new leader continues where this one
 * stopped. The cursor moves only after a delivery, which makes that happen at least once. Loaded only if configured.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Slices } from '../../base/slices.ts'
import type { Index, Instant, Millis, WallMs } from '../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../base/time/backoff.ts'
import { compileFilter, type Filter } from '../../core/filter/filter.ts'
import { Debouncer, failuresEndedBy, type Notice } from '../../core/history/debounce.ts'
import { FORMATS } from '../../core/history/messages.ts'
import { EVENT_FIELDS, filterRows } from '../../core/history/selection.ts'
import type { Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'
import {
  type DestinationStatus,
  END_OF_INDEX,
  type EventPosition,
  endOf,
  NO_EVENT,
  type StoredEvent,
} from '../../model/catalog/history.ts'
import type { Destination } from '../../model/catalog/notify.ts'
import type { Journal } from './journal.ts'
import { post } from './post.ts'
import { scan } from './scan.ts'

const RETRY: BackoffPolicy = { firstMs: 1000, maxMs: 60_000 }
/** An event is committed a moment after its time, and may yet undo a change that looks stable. */
const COMMIT_MS: Millis = 1000
/** Events that arrive within this time share a message. */
const GATHER_MS: Millis = 500
/** The least time between two writes of the cursor, after a delivery and otherwise. */
const SAVE_MS: Millis = 1000
const IDLE_SAVE_MS: Millis = 60_000
const IDLE_MS: Millis = 3_600_000
const READ_EVENTS = 1000

export interface DeliveryDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler' | 'fetch'>
  log: Log
  journal: Journal
  datacenter: string
  destination: Destination
  /** All events up to this index are done. */
  cursor: Index
  saveCursor(index: Index): Promise<void>
}

export class Delivery {
  readonly destination: Destination
  /** All events up to this index are done, although the replicated cursor may not say so yet. */
  cursor: Index
  readonly #deps: DeliveryDeps
  readonly #stopping = new AbortController()
  readonly #debouncer: Debouncer
  readonly #filter: Filter | undefined
  readonly #outbox: Notice[] = []
  #read: EventPosition
  #saved: { cursor: Index | undefined; at: Instant }
  #hasDeliveredSinceSave = false
  #failures = 0
  #lastError = ''
  #failingSince: WallMs | undefined
  #lastDelivery: WallMs | undefined

  /** @param stored the replicated cursor, if there is one */
  constructor(deps: DeliveryDeps, stored: Index | undefined) {
    this.#deps = deps
    this.destination = deps.destination
    this.cursor = deps.cursor
    this.#read = endOf(deps.cursor)
    this.#saved = { cursor: stored, at: Number.NEGATIVE_INFINITY }
    this.#debouncer = new Debouncer(deps.destination.stableMs)
    this.#filter = compileFilter(deps.destination.filter, EVENT_FIELDS, () => true)
    void this.#run()
  }

  status(): DestinationStatus {
    const text = (time: WallMs | undefined) => (time === undefined ? null : new Date(time).toISOString())
    const { name: Name, format: Format } = this.destination
    const times = { FailingSince: text(this.#failingSince), LastDelivery: text(this.#lastDelivery) }
    return { Name, Format, Failures: this.#failures, LastError: this.#lastError, ...times }
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #run(): Promise<void> {
    const { host } = this.#deps
    const { signal } = this.#stopping
    while (!signal.aborted) {
      try {
        await this.#saveCursor()
        const hasMore = await this.#fillOutbox()
        if (signal.aborted) return
        if (this.#outbox.length > 0) await this.#send()
        else if (!hasMore) await this.#idle()
      } catch (error) {
        if (signal.aborted) return
        this.#failed(messageOf(error))
        await sleep(host, backoffMs(RETRY, this.#failures), signal)
      }
    }
  }

  /** Reads until a message is full. @returns whether there are further events */
  async #fillOutbox(): Promise<boolean> {
    const { host, journal, destination } = this.#deps
    while (this.#outbox.length < FORMATS[destination.format].eventsMax && !this.#stopping.signal.aborted) {
      const startedAt = host.date()
      const { events, more, after } = await scan(host, journal, { after: this.#read, limit: READ_EVENTS })
      for (const event of events) if (event.PeerName === '') this.#debouncer.add(event)
      this.#read = after
      if (!more) this.#debouncer.settle(startedAt - COMMIT_MS)
      await host.scheduler.run(this.#enqueue(this.#debouncer.take()))
      if (!more) return false
    }
    return true
  }

  *#enqueue(notices: readonly Notice[]): Slices<void> {
    for (const notice of notices) {
      const { event } = notice
      const rows = () => [event, ...failuresEndedBy(event)].flatMap(filterRows)
      const isWanted = event.Type === 'gap' || !this.#filter || (yield* this.#filter.select(rows())).length > 0
      if (isWanted) this.#outbox.push(notice)
    }
  }

  async #send(): Promise<void> {
    const { host, log, datacenter, destination } = this.#deps
    const { signal } = this.#stopping
    const { eventsMax, intervalMs } = FORMATS[destination.format]
    const events = this.#outbox.slice(0, eventsMax).map(({ event }) => event)
    const failure = await post(host, destination, { datacenter, events, isTest: false, now: host.date() }, signal)
    if (signal.aborted) return
    if (failure === undefined) {
      if (this.#failures > 0) log.info('notifications are delivered again', { destination: destination.name })
      this.#outbox.splice(0, events.length)
      this.#failures = 0
      this.#lastError = ''
      this.#failingSince = undefined
      this.#lastDelivery = host.date()
      this.#hasDeliveredSinceSave = true
      await this.#saveCursor()
    } else this.#failed(failure.error)
    await sleep(host, Math.max(intervalMs, failure?.waitMs ?? 0, backoffMs(RETRY, this.#failures)), signal)
  }

  async #idle(): Promise<void> {
    const { host, journal } = this.#deps
    const { signal } = this.#stopping
    await this.#saveCursor()
    const settleMs = (this.#debouncer.dueAt() ?? Number.POSITIVE_INFINITY) + COMMIT_MS - host.date()
    const saveMs = this.cursor === this.#saved.cursor ? IDLE_MS : this.#nextSaveAt() - host.now()
    if (journal.changedIndex <= this.#read.Index) await journal.changed(Math.max(0, Math.min(settleMs, saveMs)), signal)
    await sleep(host, GATHER_MS, signal)
  }

  #nextSaveAt(): Instant {
    const isUrgent = this.#hasDeliveredSinceSave || this.#saved.cursor === undefined
    return this.#saved.at + (isUrgent ? SAVE_MS : IDLE_SAVE_MS)
  }

  /** A failure is not one of the delivery: it only means that a new leader would repeat more. */
  async #saveCursor(): Promise<void> {
    const { host, journal, saveCursor } = this.#deps
    const read = this.#read.Position === END_OF_INDEX ? this.#read.Index : this.#read.Index - 1
    const open = this.#outbox.reduce((oldest, { from }) => Math.min(oldest, from), this.#debouncer.oldestIndex())
    // Changes without an event leave the cursor alone, so that they cause no writes.
    this.cursor = Math.max(this.cursor, Math.min(read, open - 1, journal.changedIndex))
    const { cursor } = this
    if (cursor === this.#saved.cursor || host.now() < this.#nextSaveAt() || this.#stopping.signal.aborted) return
    this.#saved.at = host.now()
    try {
      await saveCursor(cursor)
      this.#saved.cursor = cursor
      this.#hasDeliveredSinceSave = false
    } catch (error) {
      this.#deps.log.debug('failed to store the cursor of a destination', { error: messageOf(error) })
    }
  }

  #failed(error: string): void {
    const { host, log, destination } = this.#deps
    if (error !== this.#lastError)
      log.warn('failed to deliver notifications, retrying', { destination: destination.name, error })
    this.#failures += 1
    this.#lastError = error
    this.#failingSince ??= host.date()
  }
}

/** Sends a sample, whatever the filter is. @returns why it was not accepted; "" if it was */
export async function sendSample(
  host: Pick<Host, 'date' | 'fetch'>,
  datacenter: string,
  destination: Destination,
): Promise<string> {
  const now = Math.floor(host.date())
  const event: StoredEvent = {
    ...NO_EVENT,
    Type: 'health',
    Time: now,
    Node: 'example-node',
    ServiceName: 'example',
    ServiceID: 'example-1',
    CheckID: 'example',
    CheckName: 'Example',
    Status: 'critical',
    Previous: 'passing',
    Output: 'This is a sample from "consul notify test". Nothing has failed.',
  }
  return (await post(host, destination, { datacenter, events: [event], isTest: true, now }))?.error ?? ''
}
