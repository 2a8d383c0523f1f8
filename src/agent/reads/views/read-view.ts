/**
 * The view of one query with one token: the newest result that its source or an RPC has returned. It is served only if:
 *
 * - its source is open, on a server that is alive, current and has a leader (core/servers/health.ts);
 * - that server, or an RPC, has recently confirmed that it lacks no change;
 * - an RPC has confirmed it since the last write through this agent;
 * - its index is at least the highest that an RPC has returned for the query;
 * - an RPC has recently returned the same result, if the server's watches can miss changes (`exactWatches`).
 *
 * Otherwise the read is sent as an RPC, whose reply confirms the result or opens a source.
 */

import { sizeOf } from '../../../base/cache/heap-size.ts'
import { type Index, type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Entry, Removal } from '../../../core/live/results.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import type { ResolvedToken } from '../../acl/resolved-token.ts'
import type { Result } from '../table/methods.ts'
import type { OwnWrites } from '../table/own-writes.ts'
import { type ResultTable, withAge } from '../table/table.ts'
import { Account } from './account.ts'
import { type Candidates, READS_MIN, REPEAT_MS } from './candidates.ts'
import type { StreamedInstances } from './health-streams.ts'
import {
  isServedLocally,
  largeInstances,
  matchInstances,
  mayFailOver,
  type Query,
  readWeight,
  sameResult,
} from './queries.ts'
import type { Holder } from './source.ts'
import type { Attachment, Sources } from './sources.ts'

/** A view is not served if it may be older than this. */
export const STALENESS_MS_MAX: Millis = 1_500
/** Pause before a new source is opened, if the last one ended without serving a read. */
export const REOPEN_MS: Millis = 5_000
/** If the server can miss changes, one read in this time is sent as an RPC, to compare the results. */
export const COMPARE_MS: Millis = 1_000
/** A query is no longer frequent if it has fewer than `READS_MIN` reads in this time. */
export const EVICTION_MS: Millis = 30_000

/** A stream tells neither. The view replaces both when it serves the result. */
const UNKNOWN_META = { LastContact: UNKNOWN_AGE, KnownLeader: false }

export interface ReadViewDeps {
  host: Pick<Host, 'now' | 'scheduler' | 'random'>
  results: ResultTable
  sources: Sources
  writes: OwnWrites
  candidates: Pick<Candidates, 'keepOccasional' | 'onFrequent' | 'onViewRead' | 'release'>
  /** Passes on `latest`: when the source is about to close, and now and then, so that nobody keeps an older copy. */
  report(view: ReadView): void
}

/** The state of a view when an RPC was sent. */
export interface Ticket {
  sentAt: Instant
  writes: number
  /** The index that a reply must not go back from. */
  index: Index
}

export class ReadView implements Entry, Holder<Result | StreamedInstances> {
  readonly policy = 'view'
  readonly failsOver = false
  readonly key: string
  readonly query: Query
  /** It was added before its first read, which may be its last. So its first source is the cheapest to open. */
  isEarly = false
  readonly #deps: ReadViewDeps
  readonly #token: ResolvedToken
  readonly #unwatchToken: Cancel
  readonly #unfollowKey: Cancel | undefined
  /** It outlives its source, for `latestInsteadOf`. */
  #result: Result | undefined
  /** When an RPC last showed the result to be current. */
  #currentAt: Instant = 0
  #attached: Attachment | undefined
  /**
   * The source's result, if the view has not taken it yet. Filtering waits for a read, since changes may be more
   * frequent.
   */
  #pending: Result | StreamedInstances | undefined
  #awaitsSnapshot = false
  /** Cancels the comparison of a large snapshot. */
  #matching: Cancellation | undefined
  #sourceUsed = false
  readonly #account = new Account()
  #mayStream = true
  /** The lookup may have failed over, which no stream shows. It lasts until a local instance is healthy again. */
  #needsQuery = false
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
    this.#unwatchToken = token.onRevoke(() => deps.results.revoke(this))
    if (query.args.Key !== undefined) this.#unfollowKey = deps.writes.follow(query.args.Key)
  }

  /** Enters the table, or records the size of its result there. @returns false if it does not fit */
  put(resultBytes: number): boolean {
    return this.#deps.results.put(this, sizeOf(this.query) + resultBytes)
  }

  /**
   * @param maxStale the caller's bound for `LastContact`, in nanoseconds; 0 for none
   * @returns undefined if the read must be sent as an RPC
   */
  serve(maxStale: number): Result | undefined {
    const result = this.#current()
    const attached = this.#attached
    if (attached === undefined || result === undefined || this.#awaitsSnapshot) return undefined
    const { host, results, writes, candidates } = this.#deps
    const weight = readWeight(result)
    const serverAgeMs = this.#deps.sources.serverAgeMs(attached, weight)
    if (result.Index < this.#indexMin) return undefined
    const now = host.now()
    const stalenessMs = Math.max(serverAgeMs, results.ageMs(this.#freshAt()))
    if (stalenessMs > STALENESS_MS_MAX) return undefined
    const { method, args } = this.query
    if (!this.#isVerified() || writes.mayHaveChanged(method, args, result, this.#confirmed)) return undefined
    this.#confirmed = writes.count
    const isDue = now - this.#sentAt >= COMPARE_MS || now - this.#equalAt > STALENESS_MS_MAX
    if (isDue && !attached.server.exactWatches) return undefined
    if (maxStale > 0 && stalenessMs * NANOS_PER_MS > maxStale) return undefined
    this.#account.onServed()
    candidates.onViewRead(now)
    this.#reads += weight
    this.#usefulAt = now
    this.#sourceUsed = true
    this.#indexMin = result.Index
    return withAge(result, stalenessMs, true)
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
    const attached = this.#attached
    if (attached === undefined || result === undefined || this.#deps.sources.isMisplaced(attached))
      this.#open(ticket, reply)
    else if (this.#awaitsSnapshot || (attached.server.exactWatches && this.#isVerified())) {
      const hasAll = reply.Index <= result.Index
      if (hasAll && attached.server.exactWatches) this.#date(ticket, reply)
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
    return withAge(result, this.#deps.results.ageMs(this.#freshAt()), false)
  }

  /** The newest result that the agent knows, with its age; undefined if that is not the view's. */
  latest(): Result | undefined {
    const result = this.#current()
    const isNewest = this.#attached !== undefined && result !== undefined && result.Index >= this.#indexMin
    // The receiver turns the age back into an instant, so steps of the wall clock must not count yet.
    return isNewest && this.#isVerified() ? withAge(result, this.#deps.host.now() - this.#freshAt(), false) : undefined
  }

  sweep(now: Instant): 'keep' | 'drop' {
    if (now - this.#countedFrom < EVICTION_MS) return 'keep'
    const { candidates, report } = this.#deps
    report(this)
    const isFrequent = this.#reads >= READS_MIN
    this.#reads = 0
    this.#countedFrom = now
    if (isFrequent) candidates.onFrequent(this.key)
    return isFrequent || (now - this.#usefulAt < REPEAT_MS && candidates.keepOccasional(this.key)) ? 'keep' : 'drop'
  }

  close(removal: Removal): void {
    this.#closed = true
    // So that its last result is not passed on.
    if (removal === 'revoked') this.#verified = -1
    this.#closeSource()
    this.#result = undefined
    this.#unwatchToken()
    this.#unfollowKey?.()
    this.#deps.candidates.release(this.key)
  }

  onResult(result: Result | StreamedInstances): void {
    const attached = this.#attached!
    const { source } = attached
    if (!this.#resize(source.bytes)) return
    const isFirst = this.#awaitsSnapshot && this.#pending === undefined
    if (isFirst && largeInstances(this.#result) !== undefined) this.#matchSnapshot(result as Result)
    else this.#pending = result
    const isWorthwhile = source.isWatched || this.#account.onChange(readWeight(result as Result))
    const hasReturned = this.#needsQuery && !attached.selection && isServedLocally(result as Result, this.query.args)
    if (!isWorthwhile || hasReturned || this.#deps.sources.isStreamDue(attached, this.query, result as Result))
      this.#closeSource()
  }

  onReleased(hasFailed: boolean): void {
    if (hasFailed) this.#account.onLost(this.#deps.host.random.float())
    this.#closeSource()
  }

  /**
   * Compares a large snapshot with the RPC's reply in time slices, and then goes on from the source's latest result.
   */
  #matchSnapshot(snapshot: Result): void {
    if (this.#matching !== undefined) return
    const signal = new Cancellation()
    this.#matching = signal
    const matching = matchInstances(largeInstances(snapshot) ?? [], largeInstances(this.#result)!)
    const onMatched = () => {
      if (!signal.aborted) this.#pending = this.#attached!.source.result
    }
    Promise.resolve(this.#deps.host.scheduler.run(matching, signal, 'streams')).then(onMatched, onMatched)
  }

  #current(): Result | undefined {
    const pending = this.#pending
    const held = this.#result
    if (pending === undefined || held === undefined) return held
    this.#pending = undefined
    const next = this.#filtered(pending)
    if (next === undefined) return this.#discard()
    if (mayFailOver(pending as StreamedInstances, this.query.args)) return this.#leaveStream(held, next)
    if (this.#awaitsSnapshot) {
      // A stream is trusted once one of its states has equaled an RPC's reply.
      if (sameResult(next, held)) next.Index = held.Index
      else this.#verified = -1
    } else if (next.Index < held.Index) return held
    this.#awaitsSnapshot = false
    this.#result = next
    return next
  }

  /** @param local what the stream has. It is passed on, so that no last known answer keeps the failed instances */
  #leaveStream(held: Result, local: Result): undefined {
    this.#needsQuery = true
    if (held.Datacenter === undefined && local.Index >= held.Index && !this.#awaitsSnapshot) this.#result = local
    this.#closeSource()
    this.#release()
  }

  /** @returns undefined if the filter exceeds the match budget */
  #filtered(state: Result | StreamedInstances): Result | undefined {
    const { selection } = this.#attached!
    if (selection === undefined) return state as Result
    const Nodes = selection.selectNow((state as StreamedInstances).Nodes)
    return Nodes && ({ Index: state.Index, Nodes: Nodes.length > 0 ? Nodes : null, ...UNKNOWN_META } as Result)
  }

  /** A server that only reports its state may still have the source's query or its events in a queue. */
  #freshAt(): Instant {
    const attached = this.#attached
    const isReported = attached !== undefined && this.#deps.sources.reportsWatches(attached) && !this.#awaitsSnapshot
    return isReported ? Math.max(this.#currentAt, attached.source.watch.age.freshAt()) : this.#currentAt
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
    if (!this.#resize(sizeOf(reply) + (this.#attached?.selection ? this.#attached.source.bytes : 0))) return false
    this.#result = reply
    this.#currentAt = sentAt - reply.LastContact / NANOS_PER_MS
    return true
  }

  /** Replaces the source with one that continues from this reply. */
  #open(ticket: Ticket, reply: Result): void {
    const { host, sources } = this.#deps
    // A later read has overtaken this one.
    if (reply.Index < this.#indexMin) return
    const unsuitable = this.#attached?.source
    this.#closeSource()
    // Other holders may keep it open, and it has missed the change or is on the wrong server for them too.
    unsuitable?.renew()
    if (this.#account.isInDebt) this.#usefulAt = host.now()
    const mayOpen = this.#account.mayOpen(readWeight(reply)) && host.now() >= this.#openAt
    this.#needsQuery = reply.Datacenter !== undefined || (this.#needsQuery && !isServedLocally(reply, this.query.args))
    const traits = { mayStream: this.#mayStream && !this.#needsQuery, isEarly: this.isEarly }
    this.isEarly = false
    const attached = mayOpen ? sources.forView(this.query, this.#token, reply, traits) : undefined
    this.#attached = attached
    this.#sourceUsed = false
    if (attached === undefined) return void this.#release()
    const { source } = attached
    this.#awaitsSnapshot = attached.selection !== undefined
    source.hold(this)
    if (!this.#adopt(ticket, reply) || this.#closed) return
    this.#confirmed = this.#verified = ticket.writes
    this.#equalAt = ticket.sentAt
    this.#account.onOpened(this.#awaitsSnapshot)
    // To this view, the state of a stream that is already open is a snapshot like any other.
    if (source.isCurrent && source.result !== undefined) this.onResult(source.result)
  }

  #resize(bytes: number): boolean {
    if (this.put(bytes)) return true
    this.#discard()
    return false
  }

  /** Gives up a result that exceeds the memory budget, or whose filter exceeds the match budget. */
  #discard(): undefined {
    this.#mayStream = false
    this.#pending = undefined
    this.#closeSource()
    this.#release()
  }

  #release(): void {
    if (this.#result !== undefined) this.put(0)
    this.#result = undefined
  }

  #closeSource(): void {
    this.#current()
    const attached = this.#attached
    if (attached === undefined) return
    this.#currentAt = this.#freshAt()
    this.#deps.report(this)
    this.#matching?.abort()
    if (!this.#sourceUsed) this.#openAt = this.#deps.host.now() + REOPEN_MS
    this.#attached = this.#matching = this.#pending = undefined
    attached.source.letGo(this)
  }
}
