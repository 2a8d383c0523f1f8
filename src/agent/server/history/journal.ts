/**
 * Keeps a server's timeline on its disk. Recording only changes memory: files are loaded and written in the background,
 * so neither the start nor the log waits for them. What a crash loses is recorded again when the log is replayed.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import { type Retention, type Segment, Timeline } from '../../../core/history/timeline.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { settledWithin, sleep } from '../../../host/sleep.ts'
import type { GapCause, StoredEvent } from '../../../model/catalog/history.ts'
import type { CancelSignal } from '../../../model/rpc.ts'
import { DISK_TIMEOUT_MS, diskHangs, type HistoryDisk, SegmentFiles } from './files.ts'

/** The delays of a write after an event, after a change of the catalog without one, and after a failure. */
const FLUSH_MS: Millis = 2000
const IDLE_FLUSH_MS: Millis = 30_000
const RETRY_MS: Millis = 5000
const TRIM_MS: Millis = 15 * 60_000
/** How long a shutdown waits for the last write. */
const STOP_WAIT_MS: Millis = 2000
/** A file that cannot be read in this many attempts to load the history counts as damaged. */
const LOAD_ATTEMPTS = 3
/** The number of events and commits that may wait for the files to be loaded. */
const WAITING_MAX = 200_000

export interface JournalDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler'>
  disk: HistoryDisk
  log: Log
  retention: Retention
  /** The index of the state, and of the end of the log, at the start. */
  applied: Index
  lastLogIndex: Index
  /** Identifies the catalog as it is now. Two states with the same mark have no event between them. */
  mark(): string
}

type Entry = { index: Index; events: readonly StoredEvent[] } | { index: Index; gap: GapCause }

export class Journal {
  readonly files: SegmentFiles
  /** Resolves once `timeline` is set, and never rejects. */
  readonly loaded: Promise<void>
  timeline: Timeline | undefined
  retention: Retention
  /** The index of the latest event or gap, or of the state at the start. */
  changedIndex: Index
  /** Why the files cannot be written; "" if they can. */
  diskError = ''
  readonly #deps: JournalDeps
  readonly #stopping = new AbortController()
  readonly #listeners = new Set<() => void>()
  #waiting: Entry[] = []
  #waitingCount = 0
  /** The numbers of the files to delete. */
  readonly #obsolete = new Set<number>()
  #isOpenChanged = false
  #flushing: Promise<void> | undefined
  #flushAt: Instant = Number.POSITIVE_INFINITY
  #cancelFlush: Cancel | undefined

  constructor(deps: JournalDeps) {
    this.#deps = deps
    this.files = new SegmentFiles(deps.disk, deps.host, deps.log)
    this.retention = deps.retention
    this.changedIndex = deps.applied
    this.loaded = this.#load(deps.mark())
  }

  /** Call for each commit that changes the catalog, also if it has no events. */
  record(index: Index, events: readonly StoredEvent[]): void {
    this.#enter({ index, events })
  }

  /** Records that the events up to this index are unknown. */
  skipTo(index: Index, gap: GapCause): void {
    this.#enter({ index, gap })
  }

  configure(retention: Retention): void {
    this.retention = retention
    this.#flushWithin(0)
  }

  /** Takes out a segment whose file has turned out to be damaged. */
  discard(segment: Segment): void {
    this.timeline?.remove(segment)
    this.#obsolete.add(segment.number)
    this.#flushWithin(FLUSH_MS)
  }

  /** Resolves at the next event, after the given time, or when the signal is aborted or the journal stops. */
  changed(waitMs: Millis, signal?: CancelSignal): Promise<void> {
    if (signal?.aborted || this.#stopping.signal.aborted) return Promise.resolve()
    const { host } = this.#deps
    return new Promise((resolve) => {
      const done = () => {
        cancel()
        this.#listeners.delete(done)
        signal?.removeEventListener('abort', done)
        resolve()
      }
      const cancel = host.wake(host.now() + waitMs, done)
      this.#listeners.add(done)
      signal?.addEventListener('abort', done)
    })
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#cancelFlush?.()
    for (const listener of this.#listeners) listener()
    const flushed = this.loaded.then(() => this.#flushing).then(() => this.#flush())
    await settledWithin(this.#deps.host, STOP_WAIT_MS, flushed)
  }

  #enter(entry: Entry): void {
    const { timeline } = this
    if (timeline === undefined) return this.#wait(entry)
    const { open } = timeline
    const isGap = 'gap' in entry
    const isNew = isGap
      ? timeline.skipTo(entry.index, entry.gap, this.#deps.host.date())
      : timeline.append(entry.index, entry.events)
    const hasNews = isGap || entry.events.length > 0
    if (hasNews) this.changedIndex = Math.max(this.changedIndex, entry.index)
    if (!isNew) return
    this.#isOpenChanged = true
    if (hasNews) for (const listener of this.#listeners) listener()
    if (timeline.open !== open) for (const { number } of timeline.dropUnwritten()) this.#obsolete.add(number)
    // After a crash, the log brings back any other event, but a snapshot has replaced the log.
    if (isGap && entry.gap === 'snapshot') return this.#flushWithin(0)
    this.#flushWithin(hasNews ? FLUSH_MS : IDLE_FLUSH_MS)
  }

  #wait(entry: Entry): void {
    this.#waitingCount += 1 + ('events' in entry ? entry.events.length : 0)
    if (this.#waitingCount <= WAITING_MAX) return void this.#waiting.push(entry)
    this.#waiting = [{ index: entry.index, gap: 'lost' }]
    this.#waitingCount = 0
  }

  async #load(markAtStart: string): Promise<void> {
    const { host, applied } = this.#deps
    const { signal } = this.#stopping
    for (let attempt = 1; this.timeline === undefined; attempt++) {
      try {
        this.timeline = await this.#readTimeline(attempt >= LOAD_ATTEMPTS)
      } catch (error) {
        this.#setDiskError(messageOf(error))
        await sleep(host, RETRY_MS, signal)
        if (signal.aborted) return
      }
    }
    const isSameCatalog = this.timeline.open.mark === markAtStart
    this.#enter(isSameCatalog ? { index: applied, events: [] } : { index: applied, gap: 'not-recorded' })
    for (const entry of this.#waiting.splice(0)) this.#enter(entry)
    this.#flushWithin(FLUSH_MS)
  }

  async #readTimeline(isLastAttempt: boolean): Promise<Timeline> {
    const { host, log, lastLogIndex } = this.#deps
    const numbers = await this.files.list()
    let segments: Segment[] = []
    for (const number of numbers) {
      const segment = await this.files.readHeader(number).catch((error: unknown) => {
        if (!isLastAttempt || messageOf(error) === diskHangs().message) throw error
      })
      if (!segment) continue
      // A file that could not be deleted may overlap with what was recorded again.
      while (segments.length > 0 && segments.at(-1)!.through > segment.after) segments.pop()
      segments.push(segment)
    }
    if ((segments.at(-1)?.through ?? 0) > lastLogIndex) {
      log.warn('the history is ahead of the Raft log, which must have been replaced: deleting the part that is ahead')
      segments = segments.filter(({ through }) => through <= lastLogIndex)
    }
    const kept = new Set(segments.map(({ number }) => number))
    for (const number of numbers) if (!kept.has(number)) this.#obsolete.add(number)
    if (segments[0] !== undefined && segments[0].number !== numbers[0]) segments[0].gap ||= 'lost'
    return new Timeline(segments, (numbers.at(-1) ?? 0) + 1, host.date())
  }

  #flushWithin(delayMs: Millis): void {
    const { host } = this.#deps
    const at = host.now() + delayMs
    if (at >= this.#flushAt || this.#stopping.signal.aborted) return
    this.#flushAt = at
    this.#cancelFlush?.()
    this.#cancelFlush = host.wake(at, () => {
      // A flush that is running starts the next one itself.
      this.#flushing ??= this.#flushAndRepeat()
    })
  }

  async #flushAndRepeat(): Promise<void> {
    this.#flushAt = Number.POSITIVE_INFINITY
    await this.#flush()
    const delayMs = this.diskError === '' ? Math.min(this.#flushAt - this.#deps.host.now(), TRIM_MS) : RETRY_MS
    this.#flushing = undefined
    this.#flushAt = Number.POSITIVE_INFINITY
    this.#flushWithin(Math.max(delayMs, 0))
  }

  /** Deletes first, which makes room on a full disk. */
  async #flush(): Promise<void> {
    const { timeline, files } = this
    if (timeline === undefined) return
    try {
      const { open } = timeline
      for (const { number } of timeline.trim(this.retention, this.#deps.host.date())) this.#obsolete.add(number)
      this.#isOpenChanged ||= timeline.open !== open
      for (const number of [...this.#obsolete]) {
        await this.#watched(files.remove(number))
        this.#obsolete.delete(number)
      }
      for (const ended of timeline.unwritten())
        Object.assign(ended, await this.#watched(files.write(ended)), { events: undefined })
      // In order, so that a crash leaves no hole. A segment that has ended meanwhile has asked for another flush.
      if (this.#isOpenChanged && timeline.unwritten().length === 0) await this.#writeOpen(timeline.open)
      this.#setDiskError('')
    } catch (error) {
      this.#isOpenChanged = true
      this.#setDiskError(messageOf(error))
    }
  }

  async #writeOpen(open: Segment): Promise<void> {
    this.#isOpenChanged = false
    open.mark = this.#deps.mark()
    await this.#watched(this.files.write(open))
  }

  /** Reports a change that hangs, and keeps waiting for it. */
  async #watched<T>(change: Promise<T>): Promise<T> {
    if (this.#stopping.signal.aborted) return change
    if (!(await settledWithin(this.#deps.host, DISK_TIMEOUT_MS, change))) this.#setDiskError(diskHangs().message)
    return change
  }

  #setDiskError(error: string): void {
    const { log } = this.#deps
    if (error !== '' && this.diskError === '') log.error('failed to store the history, keeping it in memory', { error })
    if (error === '' && this.diskError !== '') log.info('the history is stored again')
    this.diskError = error
  }
}
