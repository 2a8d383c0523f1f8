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
import { isCurrent } from '../../../serve/own-instances.ts'
import type { Replica } from '../../raft/replica.ts'

export interface Freshness {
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
}

/** What a read needs to know about this server's Raft replica. */
export interface ReplicaStatus extends Pick<Replica, 'leaseHolds' | 'isCaughtUp' | 'freshUntil'> {
  isLeader(): boolean
  knowsLeader(): boolean
  /** Absent in worker threads, which serve nothing during a stall. */
  lacksOnlyData?(): boolean
  /** Needed only by a server that can forward reads. */
  hasServedState?: Replica['hasServedState']
  /** A stale read has waited in vain for a leader, and neither one nor a majority of the voters has appeared since. */
  hasWaitedInVain?(): boolean
}

export function statusOf(replica: Replica): ReplicaStatus {
  const { leaseHolds, isCaughtUp, freshUntil, lacksOnlyData, hasServedState, role } = replica
  return {
    leaseHolds,
    isCaughtUp,
    freshUntil,
    lacksOnlyData,
    hasServedState,
    isLeader: () => role().leading,
    knowsLeader: () => role().leader !== null,
  }
}

/**
 * Where a server sends a read. A stale one must not go back in time, so a restarted server first has to catch up with
 * its own log. If no leader comes, it serves the state that it had before the restart, or nothing.
 * @returns `leader-or-local` if the read waits briefly for a leader, and is served locally if none is expected
 */
export function readRoute(
  method: Method,
  args: QueryOptions,
  replica: Pick<ReplicaStatus, 'isCaughtUp' | 'lacksOnlyData' | 'hasServedState' | 'hasWaitedInVain'>,
): 'local' | 'leader-or-local' | 'leader' {
  if (args.AllowStale !== true) return 'leader'
  if (replica.isCaughtUp()) return 'local'
  if (!acceptsUnknownAge(method, args, replica)) return 'leader'
  if (replica.hasWaitedInVain?.()) return 'local'
  return replica.hasServedState?.() === undefined ? 'leader' : 'leader-or-local'
}

/** Whether a restarted or stalled server may serve the read from its state while there is no leader. */
function acceptsUnknownAge(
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

/** Whether this server knows no leader, or its state has not been current for some seconds. */
export function isCutOff(host: Pick<Host, 'now'>, replica: ReplicaStatus): boolean {
  return !isCurrent({ KnownLeader: replica.knowsLeader(), LastContact: stateAge(host, replica) })
}

export function makeFreshness(host: Pick<Host, 'now'>, replica: ReplicaStatus): Freshness {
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

  /** A response served from incomplete state reports no known leader. */
  function knowsLeader(): boolean {
    return replica.knowsLeader() && (!replica.hasWaitedInVain?.() || replica.isCaughtUp())
  }

  /** A leader serves reads locally while its lease is valid. Otherwise, and for consistent reads, it needs a quorum. */
  function needsQuorum(args: QueryOptions): boolean {
    const isStale = args.AllowStale === true && (replica.isCaughtUp() || replica.hasWaitedInVain?.())
    return args.RequireConsistent === true || !(isStale || replica.leaseHolds())
  }

  return {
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
  }
}
