/**
 * The view of one query with one token: the newest result that its source or an RPC has returned. It is served only if:
 *
 * - its source is open, on a server that is alive, current and has a leader (heartbeat.ts);
 * - that server, or an RPC, has recently confirmed that it lacks no change;
 * - an RPC has confirmed it since the last write through this agent;
 * - its index is at least the highest that an RPC has returned for the query;
 * - an RPC has recently returned the same result, if the server's watches can miss changes (`exactWatches`).
 *
 * Otherwise the read is sent as an RPC, whose reply confirms the result or opens a source.
 */
import { sizeOf } from '../../base/cache/heap-size.ts'
import { type Index, type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { Retained } from '../../core/live/results.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { type QueryOptions, UNKNOWN_AGE } from '../../model/query.ts'
import type { CancelSignal } from '../../model/rpc.ts'
import type { WatchAge } from '../../model/watch-age.ts'
import type { ResolvedToken } from '../acl/resolved-token.ts'
import { type Watch, type Watcher, watchQuery } from '../live/watch.ts'
import type { StreamedInstances } from '../subscribe/health-streams.ts'
import { Account } from './account.ts'
import { type Candidates, READS_MIN, REPEAT_MS } from './candidates.ts'
import { STALENESS_MS_MAX } from './heartbeat.ts'
import { largeInstances, matchInstances, type Query, type Result, readWeight, sameResult } from './queries.ts'
import type { Source, Sources } from './sources.ts'
import type { Writes } from './writes.ts'

/** Pause before a new source is opened, if the last one ended without serving a read. */
export const REOPEN_MS: Millis = 5_000
/** If the server can miss changes, one read in this time is sent as an RPC, to compare the results. */
export const COMPARE_MS: Millis = 1_000
/** A query is no longer frequent if it has fewer than `READS_MIN` reads in this time. */
export const EVICTION_MS: Millis = 30_000

export interface ReadViewDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random'>
  sources: Sources
  writes: Readonly<Writes>
  candidates: Pick<Candidates, 'keepOccasional' | 'onFrequent'>
  /** Records the size of a view's result. @returns false if it does not fit */
  resize(view: ReadView, bytes: number): boolean
  drop(view: ReadView): void
  onClose(view: ReadView): void
  /** The view's source is about to close, so `latest` has its final result. */
  onLastResult(view: ReadView): void
}

/** The state of a view when an RPC was sent. */
export interface Ticket {
  sentAt: Instant
  writes: number
  /** The index that a reply must not go back from. */
  index: Index
}

export class ReadView implements Retained, Watcher<Result> {
  readonly key: string
  readonly query: Query
  /** The number of the last write to the query's key. */
  written = 0
  readonly #deps: ReadViewDeps
  readonly #token: ResolvedToken
  readonly #unwatchToken: Cancel
  /** It outlives its source, for `latestInsteadOf`. */
  #result: Result | undefined
  /** When an RPC last showed the result to be current. */
  #currentAt: Instant = 0
  #source: Source | undefined
  #watch: Watch | undefined
  /** A stream's state that has not been filtered yet. That waits for a read, since changes may be more frequent. */
  #unfiltered: (Result & StreamedInstances) | undefined
  #awaitsSnapshot = false
  #sourceUsed = false
  readonly #account = new Account()
  #mayStream = true
  #openAt: Instant = 0
  /** The number of writes before the last RPC that confirmed the result, and before the last that equaled it. */
  #confirmed = -1
  #verified = -1
  /** When the last RPC was sent, and the last one that equaled the result. */
  #sentAt: Instant = 0
  #equalAt: Instant = 0
  /** The highest index that a caller has got for the query. */
  #indexMin: Index = 0
  #reads = 0
  #countedFrom: Instant
  /** When it last served a read, or had one that paid off its debt. */
  #usefulAt: Instant
  #closed = false

  constructor(key: string, query: Query, token: ResolvedToken, deps: ReadViewDeps) {
    this.key = key
    this.query = query
    this.#deps = deps
    this.#token = token
    this.#countedFrom = this.#usefulAt = deps.host.now()
    this.#unwatchToken = token.onRevoke(() => {
      this.#verified = -1
      deps.drop(this)
    })
  }

  /**
   * @param maxStale the caller's bound for `LastContact`, in nanoseconds; 0 for none
   * @returns undefined if the read must be sent as an RPC
   */
  serve(maxStale: number): Result | undefined {
    const result = this.#current()
    const source = this.#source
    if (source === undefined || result === undefined || this.#awaitsSnapshot) return undefined
    const { host, writes } = this.#deps
    const weight = readWeight(result)
    const serverAgeMs = source.heartbeat.stalenessMs(weight)
    if (serverAgeMs === undefined || result.Index < this.#indexMin) return undefined
    const now = host.now()
    const stalenessMs = Math.max(serverAgeMs, now - this.#freshAt())
    if (stalenessMs > STALENESS_MS_MAX) return undefined
    if (this.#confirmed < this.written || !this.#isVerified()) return undefined
    if (writes.mayHaveChanged(this.query, result, this.#confirmed)) return undefined
    this.#confirmed = writes.count
    const isDue = now - this.#sentAt >= COMPARE_MS || now - this.#equalAt > STALENESS_MS_MAX
    const LastContact = Math.ceil(stalenessMs * NANOS_PER_MS)
    if ((isDue && !source.server.exactWatches) || (maxStale > 0 && LastContact > maxStale)) return undefined
    this.#account.onServed()
    this.#reads += weight
    this.#usefulAt = now
    this.#sourceUsed = true
    this.#indexMin = result.Index
    return { ...result, LastContact, KnownLeader: true }
  }

  /** Call before a stale read is sent as an RPC. */
  begin(): Ticket {
    const result = this.#current()
    this.#reads += readWeight(result)
    this.#sentAt = this.#deps.host.now()
    const index = Math.max(this.#indexMin, result !== undefined && this.#isVerified() ? result.Index : 0)
    return { sentAt: this.#sentAt, writes: this.#deps.writes.count, index }
  }

  /** Reports the reply to the stale read that `ticket` was taken for. */
  finish(ticket: Ticket, reply: Result): void {
    if (this.#closed) return
    const result = this.#current()
    const source = this.#source
    if (source === undefined || result === undefined || !this.#deps.sources.isPreferred(source))
      this.#open(ticket, reply)
    else if (this.#awaitsSnapshot || (source.server.exactWatches && this.#isVerified())) {
      const hasAll = reply.Index <= result.Index
      if (hasAll && source.server.exactWatches) this.#date(ticket, reply)
      if (hasAll || this.#adopt(ticket, reply)) this.#confirm(ticket)
    } else if (sameResult(result, reply)) {
      // Indexes can move without the result, and a stream's snapshot can have a higher one than the RPC.
      this.#result = { ...result, Index: Math.max(reply.Index, this.#indexMin) }
      this.#verify(ticket)
      this.#date(ticket, reply)
    } else if (reply.Index === result.Index || ticket.sentAt - this.#equalAt > STALENESS_MS_MAX) {
      // The source has missed a change. With other indexes, it may just be a moment behind or ahead.
      if (!this.#sourceUsed && reply.Index === result.Index) this.#mayStream = false
      this.#open(ticket, reply)
    } else if (this.#isVerified()) this.#confirm(ticket)
    this.observe(reply.Index)
  }

  /** Reports the index that any RPC has returned for the query. */
  observe(index: Index): void {
    if (index > this.#indexMin) this.#indexMin = index
  }

  /** The result for a caller whose reply may be older than the view, when no leader can settle that. */
  latestInsteadOf(reply: Result): Result {
    const result = this.#current()
    if (result === undefined || !this.#isVerified()) return reply
    // Followers that have lost their leader can still be ahead of the view.
    if (reply.Index > result.Index && reply.LastContact < UNKNOWN_AGE) return reply
    return this.#aged(result)
  }

  /** The newest result that the agent knows, with its age; undefined if that is not the view's. */
  latest(): Result | undefined {
    const result = this.#current()
    const isNewest = this.#source !== undefined && result !== undefined && result.Index >= this.#indexMin
    return isNewest && this.#isVerified() ? this.#aged(result) : undefined
  }

  isIdle(now: Instant): boolean {
    if (now - this.#countedFrom < EVICTION_MS) return false
    const { candidates } = this.#deps
    const isFrequent = this.#reads >= READS_MIN
    this.#reads = 0
    this.#countedFrom = now
    if (isFrequent) candidates.onFrequent(this.key)
    return !isFrequent && (now - this.#usefulAt >= REPEAT_MS || !candidates.keepOccasional(this.key))
  }

  close(): void {
    this.#closed = true
    this.#closeSource()
    this.#result = undefined
    this.#unwatchToken()
    this.#deps.onClose(this)
  }

  read(options: QueryOptions, signal: CancelSignal, age: WatchAge): Promise<Result> {
    const { host, sources } = this.#deps
    const next = sources.read(this.#source!, this.query, options, { signal, age })
    if (!this.#awaitsSnapshot || largeInstances(this.#result) === undefined) return next
    return next.then(async (snapshot) => {
      const matching = matchInstances(largeInstances(snapshot) ?? [], largeInstances(this.#result) ?? [])
      await host.scheduler.run(matching, signal, 'streams')
      return snapshot
    })
  }

  onReply(reply: Result): void {
    const stream = this.#source!.streamed?.stream
    if (!this.#resize(stream?.view?.bytes ?? sizeOf(reply))) return
    if (stream !== undefined) this.#unfiltered = reply as Result & StreamedInstances
    else if (reply.Index >= this.#result!.Index) this.#result = reply
    if (!this.#account.onChange(readWeight(reply))) this.#closeSource()
  }

  onError(): void {
    this.#account.onLost(this.#deps.host.random.float())
  }

  onEnd(): void {
    this.#closeSource()
  }

  #current(): Result | undefined {
    const unfiltered = this.#unfiltered
    if (unfiltered === undefined) return this.#result
    this.#unfiltered = undefined
    const Nodes = this.#source!.streamed!.selection.selectNow(unfiltered.Nodes)
    if (Nodes === undefined) return this.#discard()
    const [held, next] = [this.#result!, { ...unfiltered, Nodes: Nodes.length > 0 ? Nodes : null }]
    if (this.#awaitsSnapshot) {
      // A stream is trusted once one of its states has equaled an RPC's reply.
      if (sameResult(next, held)) next.Index = held.Index
      else this.#verified = -1
    } else if (next.Index < held.Index) return held
    this.#awaitsSnapshot = false
    this.#result = next
    return next
  }

  #aged(result: Result): Result {
    const LastContact = Math.ceil((this.#deps.host.now() - this.#freshAt()) * NANOS_PER_MS)
    return { ...result, LastContact, KnownLeader: false }
  }

  /** A server that only reports its state may still have the source's query or its events in a queue. */
  #freshAt(): Instant {
    const isReported = this.#source?.heartbeat.reportsWatches === true && !this.#awaitsSnapshot
    return isReported ? Math.max(this.#currentAt, this.#watch?.age.freshAt() ?? this.#currentAt) : this.#currentAt
  }

  /** The result is at least as new as this reply. */
  #date({ sentAt }: Ticket, reply: Result): void {
    this.#currentAt = Math.max(this.#currentAt, sentAt - reply.LastContact / NANOS_PER_MS)
  }

  #isVerified(): boolean {
    return this.#verified >= this.#deps.writes.acl
  }

  #confirm({ writes }: Ticket): void {
    this.#confirmed = Math.max(this.#confirmed, writes)
  }

  #verify(ticket: Ticket): void {
    this.#confirm(ticket)
    this.#verified = Math.max(this.#verified, ticket.writes)
    this.#equalAt = Math.max(this.#equalAt, ticket.sentAt)
  }

  /** Makes an RPC's reply the result. @returns false if it does not fit */
  #adopt({ sentAt }: Ticket, reply: Result): boolean {
    if (!this.#resize(sizeOf(reply) + (this.#source?.streamed?.stream.view?.bytes ?? 0))) return false
    this.#result = reply
    this.#currentAt = sentAt - reply.LastContact / NANOS_PER_MS
    return true
  }

  /** Replaces the source with one that continues from this reply. */
  #open(ticket: Ticket, reply: Result): void {
    const { host, sources } = this.#deps
    // A later read has overtaken this one.
    if (reply.Index < this.#indexMin) return
    this.#closeSource()
    if (this.#account.isInDebt) this.#usefulAt = host.now()
    const mayOpen = this.#account.mayOpen(readWeight(reply)) && host.now() >= this.#openAt
    const source = mayOpen ? sources.open(this.query, this.#token, this.#mayStream) : undefined
    this.#source = source
    this.#sourceUsed = false
    if (source === undefined) return void this.#release()
    if (!this.#adopt(ticket, reply)) return
    this.#confirmed = this.#verified = ticket.writes
    this.#equalAt = ticket.sentAt
    this.#awaitsSnapshot = source.streamed !== undefined
    this.#account.onOpened(this.#awaitsSnapshot)
    this.#watch = watchQuery(host, POLICIES.view, this, this.#awaitsSnapshot ? 0 : Math.max(1, reply.Index))
  }

  #resize(bytes: number): boolean {
    if (this.#deps.resize(this, bytes)) return true
    this.#discard()
    return false
  }

  /** Gives up a result that exceeds the memory budget, or whose filter exceeds the match budget. */
  #discard(): undefined {
    this.#mayStream = false
    this.#unfiltered = undefined
    this.#closeSource()
    this.#release()
  }

  #release(): void {
    if (this.#result !== undefined) this.#deps.resize(this, 0)
    this.#result = undefined
  }

  #closeSource(): void {
    this.#current()
    if (this.#source === undefined) return
    this.#currentAt = this.#freshAt()
    this.#deps.onLastResult(this)
    this.#watch?.stop()
    this.#source.streamed?.stream.close()
    if (!this.#sourceUsed) this.#openAt = this.#deps.host.now() + REOPEN_MS
    this.#source = this.#watch = this.#unfiltered = undefined
  }
}
