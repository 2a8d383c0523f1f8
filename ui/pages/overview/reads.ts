/** The live reads behind the overview, each with its verdict. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import type {
  BackupStatus,
  CaRoots,
  CertificateReport,
  HealthCheck,
  Peering,
  UiService,
} from '../../../src/api/index.ts'
import type { AutopilotState } from '../../../src/api/operator.ts'
import { type Live, useConnected, useLive } from '../../live.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { type FailingCheck, Failures, isProxy, proxyFinder, untimed } from '../catalog/failures.ts'
import { conditionOf, countsOfService, healthOfCheck, healthOfService, rankOf } from '../catalog/health.ts'
import { useHealthHistory, useLeader, useOptionalRead, useRead } from '../catalog/reads.ts'
import {
  assessCertificates,
  assessQuorum,
  severityOfBackup,
  severityOfPeering,
  stateOf,
  type Verdict,
  worstVerdict,
} from './assess.ts'

/** Selects instances, including those that fail only by a check of their node. */
const FAILING_INSTANCES = 'Checks.Status == "critical" or Checks.Status == "warning"'

export interface FailingService {
  service: UiService
  checks: readonly FailingCheck[]
}

/** While nothing fails, this is one small read, whatever the size of the catalog. */
export function useChecks(datacenter: string) {
  const history = useHealthHistory(datacenter)
  const critical = useRead<HealthCheck[]>(datacenter, history.unsupported ? 'health/state/critical' : undefined)
  const warning = useRead<HealthCheck[]>(datacenter, history.unsupported ? 'health/state/warning' : undefined)
  const failures = useMemo(
    () =>
      history.value === undefined
        ? new Failures([...(critical.value ?? []), ...(warning.value ?? [])].map(untimed))
        : new Failures(history.value.Failing, history.value.Failing.length === history.value.FailingCount),
    [history.value, critical.value, warning.value],
  )
  const isFailing = failures.checks.length > 0
  const summaries = useRead<UiService[]>(datacenter, isFailing ? 'internal/ui/services' : undefined, {
    filter: FAILING_INSTANCES,
  })
  const services = useMemo(() => failingServices(summaries.value ?? [], failures), [summaries.value, failures])
  const nodes = useMemo(() => {
    const rank = (checks: FailingCheck[]) =>
      ['unreachable', 'critical', 'warning', 'maintenance'].indexOf(conditionOf(checks))
    return failures.nodes().sort((a, b) => rank(a) - rank(b))
  }, [failures])

  const reads: Live<unknown>[] = history.unsupported ? [critical, warning] : [history]
  // The agent reports filtered results only to callers with a token.
  const isAnonymous = usePreference('token') === '' && settings.acl
  const isComplete = history.value?.Complete ?? !(isAnonymous || reads.some(({ filtered }) => filtered))
  const state = worstVerdict(reads.map(stateOf))
  const found = failures.checks.map((check) => healthOfCheck(check) as Verdict)
  // Without a leader, no failure reaches the catalog, not even that of a dead server.
  const isLeaderless = useLeader(datacenter).value === ''
  const isStale = !useConnected() || isLeaderless
  const coverage = worstVerdict([state, isComplete && !isStale ? 'passing' : 'unchecked'])
  return {
    ...{ history, failures, services, nodes, isComplete, isStale, state },
    /** The state of `services`, which takes a second read. */
    servicesState: isFailing ? worstVerdict([state, stateOf(summaries)]) : state,
    problem: [...reads, summaries].find(({ failure }) => failure !== undefined),
    coverage,
    verdict: worstVerdict([coverage, ...found]),
  }
}

/** Critical before warning; within each, those with a failing check of their own before those on a failing node. */
function failingServices(summaries: readonly UiService[], failures: Failures): FailingService[] {
  const proxiesOf = proxyFinder(summaries)
  const rank = ({ service, checks }: FailingService) =>
    (healthOfService(service) === 'critical' ? 0 : 2) + (checks[0]?.ServiceID ? 0 : 1)
  return summaries
    .filter((service) => !isProxy(service))
    .map((service) => ({ service, checks: failures.ofService(service, proxiesOf(service)) }))
    .sort((a, b) => rank(a) - rank(b) || rankOf(countsOfService(a.service)) - rankOf(countsOfService(b.service)))
}

export function useQuorum(datacenter: string) {
  const leader = useLeader(datacenter)
  const autopilot = useRead<AutopilotState>(datacenter, leader.value === '' ? undefined : 'operator/autopilot/state')
  const isDev = settings.dev && datacenter === settings.datacenter
  const problem = [leader, autopilot].find(({ failure }) => failure !== undefined)
  const quorum = assessQuorum(leader, autopilot, isDev)
  const coverage: Verdict = quorum.state === undefined ? quorum.verdict : 'passing'
  return { ...quorum, coverage, leader, autopilot, problem }
}

const CLOCK_TICK_MS = 20_000

/** The time, for what becomes a problem without any write. */
function useClock(): number {
  const [nowMs, setNow] = useState(Date.now)
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), CLOCK_TICK_MS)
    return () => clearInterval(timer)
  }, [])
  return nowMs
}

export function useCertificates(datacenter: string) {
  const isLocal = datacenter === settings.datacenter
  const roots = useOptionalRead<CaRoots>(datacenter, 'connect/ca/roots')
  const report = useLive<CertificateReport>(isLocal ? '/v1/agent/metrics/certificates' : undefined)
  const nowMs = useClock()
  const all = assessCertificates(roots.value, report.value, nowMs)
  const reads: Live<unknown>[] = [...(roots.unsupported ? [] : [roots]), ...(isLocal ? [report] : [])]
  const coverage = worstVerdict(reads.map(stateOf))
  return { all, roots, report, coverage, verdict: worstVerdict([coverage, ...all.map(({ severity }) => severity)]) }
}

export function usePeerings(datacenter: string) {
  // The streams run on the leader.
  const isLeaderless = useLeader(datacenter).value === ''
  const live = useOptionalRead<Peering[]>(datacenter, isLeaderless ? undefined : 'peerings')
  const all = live.value ?? []
  const coverage: Verdict = live.unsupported ? 'passing' : isLeaderless ? 'unchecked' : stateOf(live)
  return { all, live, isLeaderless, coverage, verdict: worstVerdict([coverage, ...all.map(severityOfPeering)]) }
}

export function useBackups(datacenter: string) {
  const nowMs = useClock()
  const live = useOptionalRead<BackupStatus[]>(datacenter, 'operator/backups')
  const all = (live.value ?? []).map((status) => ({ ...status, Status: severityOfBackup(status, nowMs) }))
  const coverage: Verdict = live.unsupported ? 'unchecked' : stateOf(live)
  return { all, live, coverage, verdict: worstVerdict([coverage, ...all.map(({ Status }) => Status)]) }
}

export type Checks = ReturnType<typeof useChecks>
export type QuorumReads = ReturnType<typeof useQuorum>
export type Certificates = ReturnType<typeof useCertificates>
export type Peerings = ReturnType<typeof usePeerings>
export type Backups = ReturnType<typeof useBackups>
