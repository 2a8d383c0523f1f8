/**
 * Read consistency: decides whether this server may serve a read from its own state, must first confirm its leadership
 * with a quorum, or must forward it. Also sets the query metadata of responses.
 */

import { type Instant, NANOS_PER_MS, type Nanos } from '../../../base/text/units.ts'
import type { FoundOnce } from '../../../core/methods/table.ts'
import type { Host } from '../../../host/host.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import { type QueryMeta, type QueryOptions, UNKNOWN_AGE } from '../../../model/query.ts'
import type { Method, Reply } from '../../../model/rpc.ts'
import type { Replica } from '../../raft/replica.ts'

export interface Freshness {
  /** The request allows a stale read and this server can serve one. */
  canServeStale(method: Method, args: QueryOptions): boolean
  /** Leadership must be confirmed by a quorum before the read. */
  needsQuorum(args: QueryOptions): boolean
  /** See `stateFreshAt`. */
  freshAt(): Instant
  /** See `stateAge`. */
  age(): Nanos
  /**
   * Sets the query metadata of a response.
   * @param ageMin the age of the state when the read began, if that took time: this server may have caught up since
   */
  withMeta<M extends Method>(found: unknown, args: QueryOptions, ageMin?: Nanos): Reply<M>
  /** Sets the query metadata of a response that has no index. It gets the lowest one, as in Consul. */
  withContact<M extends Method>(found: FoundOnce<M>, args: QueryOptions): Reply<M>
  /**
   * Allows stale reads from the local state while no leader is known. That state may lack entries from before the
   * server's restart.
   */
  serveWithoutLeader(allowed: boolean): void
}

/** What a read needs to know about this server's Raft replica. */
export interface ReplicaStatus extends Pick<Replica, 'leaseHolds' | 'isCaughtUp' | 'freshUntil'> {
  isLeader(): boolean
  knowsLeader(): boolean
  /** Absent in worker threads, which serve nothing during a stall. */
  lacksOnlyData?(): boolean
}

export function statusOf(replica: Replica): ReplicaStatus {
  const { leaseHolds, isCaughtUp, freshUntil, lacksOnlyData, role } = replica
  return {
    leaseHolds,
    isCaughtUp,
    freshUntil,
    lacksOnlyData,
    isLeader: () => role().leading,
    knowsLeader: () => role().leader !== null,
  }
}

/** Whether a restarted or stalled server may serve the read from its state while there is no leader. */
export function acceptsUnknownAge(
  method: Method,
  { AllowStale, MaxStaleDuration }: QueryOptions,
  replica: Pick<ReplicaStatus, 'lacksOnlyData'>,
): boolean {
  if (AllowStale !== true) return false
  if (MaxStaleDuration) return MaxStaleDuration >= UNKNOWN_AGE
  return !traitsOf(method).isAuthoritative || replica.lacksOnlyData?.() === true
}

/** The state has every write that was acknowledged before this time, which is not in the future. */
export function stateFreshAt(
  host: Pick<Host, 'now'>,
  replica: Pick<ReplicaStatus, 'isCaughtUp' | 'freshUntil'>,
): Instant {
  const until = replica.isCaughtUp() ? replica.freshUntil() : null
  return Math.min(host.now(), until ?? Number.NEGATIVE_INFINITY)
}

/** An upper bound of the state's age (core/raft/state-age.ts); 0 on a leader with a lease. */
export function stateAge(host: Pick<Host, 'now'>, replica: Pick<ReplicaStatus, 'isCaughtUp' | 'freshUntil'>): Nanos {
  const until = replica.isCaughtUp() ? replica.freshUntil() : null
  return until === null ? UNKNOWN_AGE : Math.max(0, Math.round((host.now() - until) * NANOS_PER_MS))
}

export function makeFreshness(host: Pick<Host, 'now'>, replica: ReplicaStatus): Freshness {
  let leaderless = false

  /** A read that is not stale has had a lease or a quorum. */
  const lastContact = ({ AllowStale }: QueryOptions, ageMin: Nanos = 0) =>
    AllowStale ? Math.max(ageMin, stateAge(host, replica)) : 0

  function withMeta<M extends Method>(found: unknown, args: QueryOptions, ageMin?: Nanos): Reply<M> {
    if (typeof found !== 'object' || found === null || !('Index' in found)) return found as Reply<M>
    const meta = found as QueryMeta
    if (meta.Index < 1) meta.Index = 1
    meta.KnownLeader = knowsLeader()
    meta.LastContact = lastContact(args, ageMin)
    return found as Reply<M>
  }

  /** A stale read must not go back in time, so a restarted server first has to catch up with its own log. */
  function canServeStale(method: Method, args: QueryOptions): boolean {
    return (
      args.AllowStale === true && (replica.isCaughtUp() || (leaderless && acceptsUnknownAge(method, args, replica)))
    )
  }

  /** A response served from incomplete state reports no known leader. */
  function knowsLeader(): boolean {
    return replica.knowsLeader() && (!leaderless || replica.isCaughtUp())
  }

  /** A leader serves reads locally while its lease is valid. Otherwise, and for consistent reads, it needs a quorum. */
  function needsQuorum(args: QueryOptions): boolean {
    const isStale = args.AllowStale === true && (leaderless || replica.isCaughtUp())
    return args.RequireConsistent === true || !(isStale || replica.leaseHolds())
  }

  return {
    canServeStale,
    needsQuorum,
    freshAt: () => stateFreshAt(host, replica),
    age: () => stateAge(host, replica),
    withMeta,
    withContact: <M extends Method>(found: FoundOnce<M>, args: QueryOptions) =>
      ({
        ...(found as object),
        Index: 1,
        LastContact: lastContact(args),
        KnownLeader: knowsLeader(),
      }) as Reply<M>,
    serveWithoutLeader(allowed) {
      leaderless = allowed
    },
  }
}
