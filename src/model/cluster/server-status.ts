/** Interprets a server's reply to `Status.RaftStats`, which needs no token and is never forwarded, in Consul too. */
import { parseGoDuration } from '../../base/go/duration.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import type { ServerCondition, ServerStats } from './status.ts'

/** A server that reports only its last contact is taken to have lost its leader after the default lease. */
const CONTACT_MS_MAX: Millis = 2_500

/** The times are lower bounds on the caller's clock, and negative infinity if they are unknown. */
export interface ServerStatus {
  sentAt: Instant
  /** The server's state has every write that was acknowledged before this time. */
  freshAt: Instant
  /** When it last knew and reached a leader with a quorum. */
  quorumAt: Instant
  knownLeader: boolean
  leads: boolean
  degraded: ServerCondition['Degraded']
  /** Whether it tells the age of each blocking query and stream. Consul does not. */
  reportsWatches: boolean
}

export function serverStatus({ LastContact, Condition, WatchAges }: ServerStats, sentAt: Instant): ServerStatus {
  const common = { sentAt, leads: LastContact === '0', reportsWatches: WatchAges !== undefined }
  const before = (ms: Millis | null) => sentAt - (ms ?? Number.POSITIVE_INFINITY)
  if (Condition !== undefined) {
    const { AgeMs, QuorumAgeMs, KnownLeader: knownLeader, Degraded: degraded } = Condition
    return { ...common, freshAt: before(AgeMs), quorumAt: before(QuorumAgeMs), knownLeader, degraded }
  }
  // "never" is not a duration.
  const contactMs = (parseGoDuration(LastContact) ?? Number.POSITIVE_INFINITY) / NANOS_PER_MS
  const contactAt = before(contactMs)
  return { ...common, freshAt: contactAt, quorumAt: contactAt, knownLeader: contactMs <= CONTACT_MS_MAX, degraded: '' }
}

/** A stalled server refuses the call. It still forwards others, and ends them by its own deadline. */
export function refusedStatus(sentAt: Instant): ServerStatus {
  const freshAt = Number.NEGATIVE_INFINITY
  return { sentAt, freshAt, quorumAt: sentAt, knownLeader: false, leads: false, degraded: 'lag', reportsWatches: false }
}
