/**
 * Keeps one destination informed while this server leads. The history is its queue, and the replicated progress says
 * how much of it is done and what the receiver has heard, so a new leader continues where this one stopped. The cursor
 * moves only after a delivery, which makes that happen at least once. Loaded only if configured.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import { presentOutput } from '../../../core/history/comparison.ts'
import { SHARDS } from '../../../core/history/ledger.ts'
import { Reporter } from '../../../core/history/reporter.ts'
import type { EventContext } from '../../../core/store/catalog/history-events.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { settledWithin, sleep } from '../../../host/sleep.ts'
import {
  type DestinationStatus,
  END_OF_INDEX,
  type EventPosition,
  endOf,
  NO_EVENT,
  type StoredEvent,
} from '../../../model/catalog/history.ts'
import type { Destination } from '../../../model/catalog/notify.ts'
import type { Journal } from './journal.ts'
import { post } from './post.ts'
import type { Progress } from './progress.ts'
import { scan } from './scan.ts'
import { Sender, type SenderDeps } from './sender.ts'

/** An event is committed a moment after its time, and may yet undo a change that looks stable. */
const COMMIT_MS: Millis = 1000
/** Events that arrive within this time share a message. */
const GATHER_MS: Millis = 500
/** The least time between two writes of the cursor alone, after a delivery and otherwise. */
const SAVE_MS: Millis = 1000
const IDLE_SAVE_MS: Millis = 60_000
/** A cluster that cannot write must still report its failures. */
const SAVE_WAIT_MS: Millis = 2000
/** The cursor also passes changes without an event, or else their deletion would look like a gap. */
const IDLE_MS: Millis = 3_600_000
const READ_EVENTS = 1000
/** A longer backlog stays in the history. */
const OUTBOX_MAX = 5000

export interface DeliveryDeps extends SenderDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler' | 'fetch' | 'metrics'>
  store: Pick<Store, 'snapshot' | 'read'>
  journal: Journal
  progress: Progress
}

export class Delivery {
  readonly destination: Destination
  readonly #deps: DeliveryDeps
  readonly #context: EventContext
  readonly #reporter: Reporter
  readonly #sender: Sender
  #stopping = new AbortController()
  #running = Promise.resolve()
  #isLedgerLoaded = false
  #read: EventPosition
  #savedCursor: Index | undefined
  #savedAt: Instant = Number.NEGATIVE_INFINITY
  #isSaveUrgent = true
  #sendAt: Instant = 0

  constructor(deps: DeliveryDeps) {
    const { host, log, store, destination, progress } = deps
    this.#context = { date: () => host.date(), redact: log.secrets.redact }
    this.#deps = deps
    this.destination = destination
    this.#read = endOf(progress.resume())
    this.#reporter = new Reporter(destination, progress.get('begun') !== '', (event) =>
      store.read((txn) => presentOutput(txn, event, this.#context)),
    )
    this.#sender = new Sender(deps, this.#reporter.outbox)
  }

  get pending(): number {
    return this.#reporter.outbox.length
  }

  status(): DestinationStatus {
    return { ...this.#sender.status }
  }

  /** It may start again after `stop`, unless another server has led in between. */
  start(): void {
    this.stop()
    this.#deps.progress.resume()
    this.#stopping = new AbortController()
    const { signal } = this.#stopping
    this.#running = this.#running.then(() => this.#run(signal))
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { host, log } = this.#deps
    await host.scheduler.run(this.#loadLedger()).catch((error: unknown) => {
      const fields = { destination: this.destination.name, error: messageOf(error) }
      log.warn('failed to read what a destination has heard, so failures may be reported again', fields)
    })
    await this.#save(signal)
    while (!signal.aborted) {
      try {
        await this.#step(signal)
      } catch (error) {
        if (!signal.aborted) await sleep(host, this.#sender.failed(messageOf(error)), signal)
      }
    }
  }

  async #step(signal: AbortSignal): Promise<void> {
    const { host } = this.#deps
    const { outbox } = this.#reporter
    for (let hasMore = true; hasMore && outbox.length < OUTBOX_MAX && !signal.aborted;) hasMore = await this.#readPage()
    const sends = outbox.length > 0 && host.now() >= this.#sendAt
    if (sends) this.#sender.prepare()
    // Before the message, so that the next leader knows of each failure that the receiver may have heard of.
    if (host.now() >= this.#nextSaveAt()) await this.#save(signal)
    if (signal.aborted) return
    if (!sends) return this.#wait(signal)
    const { length } = outbox
    const pauseMs = await this.#sender.send(signal)
    this.#sendAt = host.now() + pauseMs
    this.#isSaveUrgent ||= outbox.length < length
  }

  /** @returns whether there may be further events */
  async #readPage(): Promise<boolean> {
    const { host, store, journal } = this.#deps
    const reporter = this.#reporter
    const startedAt = host.now()
    const state = reporter.needsComparison ? store.snapshot() : undefined
    try {
      const before = state && { Index: state.applied + 1, Position: 0 }
      const { events, more, after } = await scan(host, journal, { after: this.#read, before, limit: READ_EVENTS })
      await host.scheduler.run(reporter.read(events, host.now(), host.date()))
      this.#read = after
      if (more) return true
      await host.scheduler.run(reporter.settle(startedAt - COMMIT_MS))
      if (state === undefined) return reporter.needsComparison
      await host.scheduler.run(reporter.compare(state, startedAt, this.#context))
      this.#isSaveUrgent = true
      return true
    } finally {
      state?.rows.release()
    }
  }

  /** Events are read during a backoff too, before the history folds or trims them. */
  async #wait(signal: AbortSignal): Promise<void> {
    const { host, journal } = this.#deps
    const sendAt = this.pending > 0 ? this.#sendAt : host.now() + IDLE_MS
    const until = (...times: Instant[]) => Math.max(0, Math.ceil(Math.min(sendAt, ...times) - host.now()))
    if (this.pending >= OUTBOX_MAX) return sleep(host, until(), signal)
    if (journal.changedIndex <= this.#read.Index)
      await journal.changed(until(this.#reporter.dueAt() + COMMIT_MS, this.#nextSaveAt()), signal)
    await sleep(host, until(host.now() + GATHER_MS), signal)
  }

  #cursor(): Index {
    const { progress } = this.#deps
    const read = this.#read.Position === END_OF_INDEX ? this.#read.Index : this.#read.Index - 1
    return Math.max(progress.cursor ?? 0, Math.min(read, this.#reporter.oldestIndex() - 1))
  }

  #nextSaveAt(): Instant {
    if (this.#reporter.outbox.ledger.changed.size > 0) return Number.NEGATIVE_INFINITY
    if (this.#isSaveUrgent) return this.#savedAt + SAVE_MS
    return this.#cursor() === this.#savedCursor ? Number.POSITIVE_INFINITY : this.#savedAt + IDLE_SAVE_MS
  }

  /** A failure is not one of the delivery: it only means that a new leader would know less. */
  async #save(signal: AbortSignal): Promise<void> {
    const { host, log, progress } = this.#deps
    await host.scheduler.run(this.#encodeLedger(signal))
    if (signal.aborted) return
    if (this.#reporter.hasLedger) progress.set('begun', 'true')
    const cursor = this.#cursor()
    progress.cursor = cursor
    this.#savedAt = host.now()
    this.#isSaveUrgent = false
    const saved = progress.save().then(
      () => {
        this.#savedCursor = cursor
      },
      (error: unknown) => {
        this.#isSaveUrgent = true
        log.debug('failed to store the progress of a destination', { error: messageOf(error) })
      },
    )
    await settledWithin(host, SAVE_WAIT_MS, saved)
  }

  *#loadLedger(): Slices<void> {
    const { progress } = this.#deps
    const { ledger } = this.#reporter.outbox
    const isFirstStart = !this.#isLedgerLoaded
    this.#isLedgerLoaded = true
    for (let shard = 0; shard < SHARDS; shard++) {
      if (progress.get(shard) === '') continue
      ledger.changed.add(shard)
      if (isFirstStart) ledger.load(progress.get(shard))
      ledger.merge(progress.getStored(shard))
      yield
    }
  }

  *#encodeLedger(signal: AbortSignal): Slices<void> {
    const { ledger } = this.#reporter.outbox
    for (const shard of ledger.changed) {
      // The progress may belong to a successor by now.
      if (signal.aborted) return
      this.#deps.progress.set(shard, ledger.encode(shard, this.#savedCursor ?? 0))
      yield
    }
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
