/**
 * Judges the parts of a datacenter's overview, for the web UI and `consul status`. What could not be read is
 * `unchecked`, and never counts as healthy.
 */

import type { AutopilotState } from '../endpoints/operator.ts'
import type { BackupStatus, CaRoots, CertificateReport, Peering } from '../index.ts'

/** Worst first. */
const VERDICTS = ['critical', 'warning', 'loading', 'unchecked', 'passing'] as const
export type Verdict = (typeof VERDICTS)[number]
export type Severity = 'critical' | 'warning' | 'passing'

export function worstVerdict(verdicts: readonly Verdict[]): Verdict {
  return VERDICTS.find((verdict) => verdicts.includes(verdict)) ?? 'passing'
}

export interface Read<T> {
  value: T | undefined
  missing: boolean
  failure: string | undefined
}

/**
 * A read keeps its last value when it fails. That may still show a problem, but no longer proves that there is none.
 */
export function stateOf({ value, missing, failure }: Read<unknown>): Verdict {
  if (failure !== undefined || missing) return 'unchecked'
  return value === undefined ? 'loading' : 'passing'
}

export type QuorumState = 'leaderless' | 'exhausted' | 'single' | 'dev' | 'degraded' | 'healthy'

export interface Quorum {
  verdict: Verdict
  /** Absent unless known. */
  state?: QuorumState
  tolerance?: number
}

const QUORUM_VERDICTS: Record<QuorumState, Verdict> = {
  leaderless: 'critical',
  exhausted: 'warning',
  single: 'warning',
  degraded: 'warning',
  dev: 'passing',
  healthy: 'passing',
}

/** @param isDev whether the datacenter's server runs in dev mode */
export function assessQuorum(leader: Read<string>, autopilot: Read<AutopilotState>, isDev: boolean): Quorum {
  if (leader.value === '') return { verdict: 'critical', state: 'leaderless' }
  const reads = worstVerdict([stateOf(leader), stateOf(autopilot)])
  if (autopilot.value === undefined || reads !== 'passing') return { verdict: reads }
  const { FailureTolerance: tolerance, Healthy, Missing = [] } = autopilot.value
  const servers = Object.values(autopilot.value.Servers)
  const isDegraded = !Healthy || Missing.length > 0 || servers.some((server) => !server.Healthy)
  let state: QuorumState = isDegraded ? 'degraded' : 'healthy'
  if (servers.length === 1 && Missing.length === 0) state = isDev ? 'dev' : 'single'
  else if (tolerance < 1) state = 'exhausted'
  return { verdict: state === 'exhausted' && isDegraded ? 'critical' : QUORUM_VERDICTS[state], state, tolerance }
}

export interface Certificate {
  subtype: 'root' | 'intermediate' | 'tls' | 'service'
  name: string
  notAfter: string
  isRenewed: boolean
  /** Why its renewal fails. */
  failure: string | undefined
  severity: Severity
}

const DAY_MS = 86_400_000
/** The defaults of `telemetry.certificate`, for a token that may not read the agent's. */
const THRESHOLDS = { critical_days: 7, warning_days: 30 }

/**
 * Soonest expiry first. A short life is no problem for a certificate whose renewal works.
 * @param others those of other agents
 */
export function assessCertificates(
  roots: CaRoots | undefined,
  report: CertificateReport | undefined,
  nowMs: number,
  others: readonly Omit<Certificate, 'severity'>[] = [],
): Certificate[] {
  const { critical_days, warning_days } = report?.thresholds ?? THRESHOLDS
  const active = roots?.Roots?.filter(({ Active }) => Active) ?? []
  const all: Omit<Certificate, 'severity'>[] = [
    ...active.map(({ Name, NotAfter }) => ({
      subtype: 'root' as const,
      name: Name,
      notAfter: NotAfter,
      isRenewed: false,
      failure: undefined,
    })),
    // The report lists the root too, and again if it signs.
    ...(report?.certificates ?? [])
      .filter(({ subtype, id }) => subtype !== 'root' || (active.length === 0 && id === 'ca-root-primary'))
      .map(({ subtype, name, not_after, auto_renewable, renewal_failure }) => ({
        subtype,
        name,
        notAfter: not_after,
        isRenewed: auto_renewable,
        failure: renewal_failure?.failure_reason,
      })),
    ...others,
  ]
  const severityOf = ({ notAfter, isRenewed, failure }: (typeof all)[number]): Severity => {
    const days = (Date.parse(notAfter) - nowMs) / DAY_MS
    if (days > 0 && isRenewed && failure === undefined) return 'passing'
    if (days < critical_days) return 'critical'
    return days < warning_days || failure !== undefined ? 'warning' : 'passing'
  }
  return all
    .map((each) => ({ ...each, severity: severityOf(each) }))
    .sort((a, b) => Date.parse(a.notAfter) - Date.parse(b.notAfter))
}

/** An active peering with an error has a stream, but fails to replicate something. */
export function healthOfPeering({ State, StreamStatus }: Peering): Severity | 'none' {
  if (State === 'FAILING') return 'critical'
  if (State === 'ACTIVE') return StreamStatus?.LastError ? 'warning' : 'passing'
  return State === 'TERMINATED' ? 'warning' : 'none'
}

/** A peering that waits for its peer, or is being deleted, is no problem. */
export function severityOfPeering(peering: Peering): Severity {
  const health = healthOfPeering(peering)
  return health === 'none' ? 'passing' : health
}

/** The newest good backup of any source. */
export function lastBackupTime(statuses: readonly BackupStatus[]): string | undefined {
  const times = statuses.flatMap(({ LastSuccess }) => LastSuccess?.Time ?? [])
  return times.sort((a, b) => Date.parse(b) - Date.parse(a))[0]
}

const UNIT_MS: Record<string, number> = { h: 3_600_000, m: 60_000, s: 1000 }
const CLOCK_SKEW_MS = 60_000

/** The status of the response, which is not sent again when backups merely become overdue: two intervals old. */
export function severityOfBackup({ Status, Interval, LastSuccess }: BackupStatus, nowMs: number): Severity {
  let intervalMs = 0
  for (const [, amount, unit] of Interval.matchAll(/([\d.]+)([a-zµ]*)/g))
    intervalMs += Number(amount) * (UNIT_MS[unit!] ?? 0)
  const isOverdue = LastSuccess !== null && nowMs - Date.parse(LastSuccess.Time) > 2 * intervalMs + CLOCK_SKEW_MS
  return isOverdue ? 'critical' : Status
}
