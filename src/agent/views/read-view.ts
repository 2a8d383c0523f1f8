/**
 * The view of one query with one token. It decides whether the result of its source may be served, which requires that:
 *
 * - an RPC has confirmed the source since it was opened, and since the last write through this agent;
 * - an RPC has recently returned the same result, because a source can miss changes: some do not raise the index of a
 *   blocking query, and Consul's streams omit others;
 * - its index is at least the highest that an RPC has returned for the query;
 * - the token is unchanged;
 * - the source's server is alive and in contact with the leader (heartbeat.ts).
 *
 * Otherwise the read is sent as an RPC, whose reply opens or confirms a source. The view never acts between reads.
 */
import { type Index, type Instant, type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { UNKNOWN_AGE } from '../../model/query.ts'
import type { ResolvedToken, ResolveToken } from '../acl/resolved-token.ts'
import { STALENESS_MS_MAX } from './heartbeat.ts'
import type { Query, Result } from './queries.ts'
import type { Source } from './sources.ts'

/** Pause before a new source is opened, if the last one ended without serving a read. */
export const REOPEN_MS: Millis = 5_000
/** A source that stays unconfirmed or behind the RPCs for this long is replaced. */
export const CATCH_UP_MS: Millis = 15_000
/** This often, one read is sent as an RPC, to compare its result with the source's. */
export const COMPARE_MS: Millis = 1_000

export interface ReadViewDeps {
  host: Pick<Host, 'now'>
  resolveToken: ResolveToken
  /**
   * @param seed the query's current result
   * @param mayStream false if a stream has proved unsuitable for this query
   * @returns undefined if no source can be opened now
   */
  open(query: Query, token: ResolvedToken, seed: Result, mayStream: boolean): Source | undefined
  /** Whether RPCs go to the source's server. */
  isPreferred(source: Source): boolean
}

/** The state of a view when an RPC was sent. */
export interface Ticket {
  sentAt: Instant
  epoch: number
  source: Source | undefined
  /** The source's index; infinite if it had no result. */
  sourceIndex: Index
  /** The highest index that the view had served. */
  servedIndex: Index
  /** The index that a reply must not go back from. */
  latestIndex: Index
  indexMin: Index
}

export class ReadView {
  readonly query: Query
  readonly #deps: ReadViewDeps
  /** Undefined until the token is resolved, and after it is revoked. */
  #token: ResolvedToken | undefined
  #resolving = false
  #unwatchToken: Cancel | undefined
  #source: Source | undefined
  /** Whether the source has served a read, and whether one of its results is known to equal an RPC's. */
  #sourceUsed = false
  #sourceVerified = false
  /** When the latest RPC was sent, and the latest one whose result was equal to the source's. */
  #sentAt: Instant = 0
  #equalAt: Instant = 0
  #mayStream = true
  #openAt: Instant = 0
  /** Incremented by every event that makes the replies to earlier RPCs unfit to confirm a source. */
  #epoch = 0
  #confirmed = false
  /** The highest index that an RPC has returned since the source was opened. */
  #indexMin: Index = 0
  #servedIndex: Index = 0
  /** The last result that a caller got while there was a source, and the time at which it was current. */
  #latest: { result: Result; at: Instant } | undefined
  /** A result of the source that RPCs return under another index. */
  #reindexed: { result: Result; index: Index } | undefined
  #behindSince: Instant | undefined
  #stopped = false

  constructor(query: Query, deps: ReadViewDeps) {
    this.query = query
    this.#deps = deps
  }

  /**
   * @param maxStale the caller's bound for `LastContact`, in nanoseconds; 0 for none
   * @returns undefined if the read must be sent as an RPC
   */
  read(maxStale: number): Result | undefined {
    const source = this.#source
    const result = source?.current()
    if (source === undefined || result === undefined) return undefined
    const stalenessMs = source.heartbeat.stalenessMs()
    const Index = this.#indexOf(result)
    if (stalenessMs === undefined || !this.#confirmed || Index < this.#indexMin) return undefined
    const now = this.#deps.host.now()
    if (now - this.#sentAt >= COMPARE_MS || now - this.#equalAt > STALENESS_MS_MAX) return undefined
    const LastContact = Math.ceil(stalenessMs * NANOS_PER_MS)
    if (maxStale > 0 && LastContact > maxStale) return undefined
    source.used()
    this.#sourceUsed = true
    this.#behindSince = undefined
    this.#servedIndex = Index
    const served = { ...result, Index, LastContact, KnownLeader: true }
    this.#latest = { result: served, at: now - stalenessMs }
    return served
  }

  /** The result for a caller whose reply may be older than the view, when no leader can settle that. */
  latestInsteadOf(reply: Result): Result {
    if (this.#latest === undefined) return reply
    const { result, at } = this.#latest
    // Followers that have lost their leader can still be ahead of the view.
    if (reply.Index > result.Index && reply.LastContact < UNKNOWN_AGE) return reply
    return { ...result, LastContact: Math.ceil((this.#deps.host.now() - at) * NANOS_PER_MS), KnownLeader: false }
  }

  /** Call before a stale read is sent as an RPC. */
  begin(): Ticket {
    if (this.#token === undefined && !this.#resolving) void this.#watchToken()
    const result = this.#source?.current()
    const sourceIndex = result === undefined ? Number.POSITIVE_INFINITY : this.#indexOf(result)
    const [servedIndex, indexMin] = [this.#servedIndex, this.#indexMin]
    this.#sentAt = this.#deps.host.now()
    const latestIndex = Math.max(servedIndex, this.#latest?.result.Index ?? 0)
    const [sentAt, epoch, source] = [this.#sentAt, this.#epoch, this.#source]
    return { sentAt, epoch, source, sourceIndex, servedIndex, latestIndex, indexMin }
  }

  /** Reports the reply to the stale read that `ticket` was taken for. */
  finish(ticket: Ticket, reply: Result): void {
    if (this.#source?.ended || (this.#source !== undefined && !this.#deps.isPreferred(this.#source))) this.#close()
    // An index from before a restore must not hold back the next source.
    if (this.#source === undefined && this.#indexMin === ticket.indexMin) this.#indexMin = 0
    this.observe(reply.Index)
    if (ticket.epoch !== this.#epoch || this.#token === undefined) return
    if (this.#source === undefined) this.#open(this.#token, ticket, reply)
    else if (ticket.source === this.#source) this.#confirm(this.#source, ticket, reply)
    this.#remember(ticket, reply)
  }

  /** Reports the index that any RPC has returned for the query. */
  observe(index: Index): void {
    if (index > this.#indexMin) this.#indexMin = index
  }

  /** Sends reads as RPCs until one has confirmed the source. */
  invalidate(): void {
    this.#epoch += 1
    this.#confirmed = false
  }

  /** Like `invalidate`, after a change that may alter the result but not its index: the RPC's result must be equal. */
  distrust(): void {
    this.invalidate()
    this.#sourceVerified = false
    this.#latest = undefined
  }

  /** Discards the source, because its result may be wrong whatever its index. */
  reset(): void {
    this.invalidate()
    this.#close()
    this.#latest = undefined
  }

  /** Like `reset`, after a restore: indexes may be lower. */
  rewind(): void {
    this.reset()
    this.#servedIndex = 0
  }

  /** Accounts for the growth of a result that is not being read, and frees one whose source has ended. */
  trim(): void {
    this.#source?.current()
    if (this.#source?.ended) this.#close()
  }

  stop(): void {
    this.#stopped = true
    this.#unwatchToken?.()
    this.#token = undefined
    this.reset()
  }

  /** Without a source, the memory budget does not cover the result. */
  #remember({ sentAt, latestIndex }: Ticket, reply: Result): void {
    const latest = this.#latest?.result.Index ?? 0
    if (this.#source === undefined) this.#latest = undefined
    // A later read may have overtaken this one.
    else if (reply.Index >= latest || latest === latestIndex) {
      this.#latest = { result: reply, at: sentAt - reply.LastContact / NANOS_PER_MS }
    }
  }

  #indexOf(result: Result): Index {
    return result === this.#reindexed?.result ? this.#reindexed.index : result.Index
  }

  async #watchToken(): Promise<void> {
    const { host, resolveToken } = this.#deps
    if (this.#stopped || host.now() < this.#openAt) return
    this.#resolving = true
    try {
      const token = await resolveToken(this.query.args.Token ?? '')
      if (this.#stopped) return
      this.#token = token
      this.#unwatchToken = token.onRevoke(() => {
        this.#token = undefined
        this.reset()
      })
      // An RPC that is in flight may have been authorized with older permissions.
      this.invalidate()
    } catch {
      // The servers report the token's error to the caller.
      this.#openAt = host.now() + REOPEN_MS
    } finally {
      this.#resolving = false
    }
  }

  #open(token: ResolvedToken, ticket: Ticket, seed: Result): void {
    const now = this.#deps.host.now()
    if (now < this.#openAt || seed.Index < this.#servedIndex) return
    const source = this.#deps.open(this.query, token, seed, this.#mayStream)
    if (source === undefined) return
    this.#source = source
    this.#sourceUsed = false
    this.#sourceVerified = source.seeded
    this.#confirmed = source.seeded
    this.#equalAt = ticket.sentAt
    this.#behindSince = undefined
  }

  #confirm(source: Source, ticket: Ticket, reply: Result): void {
    const result = source.current()
    if (result !== undefined) {
      const index = this.#indexOf(result)
      const compares = !this.#sourceVerified || index !== reply.Index || ticket.sentAt - this.#equalAt >= COMPARE_MS / 2
      if (compares && source.matches(reply)) {
        // Indexes can move without the result, and a stream's snapshot can have a higher one than the RPC.
        this.#reindexed = { result, index: Math.max(reply.Index, this.#servedIndex) }
        this.#sourceVerified = true
        this.#confirmed = true
        this.#equalAt = Math.max(this.#equalAt, ticket.sentAt)
      } else if (compares && index === reply.Index) {
        if (!this.#sourceUsed) this.#mayStream = false
        this.#close()
        return
      } else if (this.#sourceVerified) this.#confirmed ||= reply.Index >= ticket.sourceIndex
      const isRecent = ticket.sentAt - this.#equalAt <= STALENESS_MS_MAX
      if (this.#confirmed && isRecent && this.#indexOf(result) >= this.#indexMin) {
        this.#behindSince = undefined
        return
      }
    }
    const now = this.#deps.host.now()
    this.#behindSince ??= now
    if (now - this.#behindSince >= CATCH_UP_MS) this.#close()
  }

  #close(): void {
    const source = this.#source
    if (source === undefined) return
    source.stop()
    if (source.oversized) this.#mayStream = false
    if (!this.#sourceUsed) this.#openAt = this.#deps.host.now() + REOPEN_MS
    this.#source = undefined
    this.#reindexed = undefined
    this.#confirmed = false
  }
}
