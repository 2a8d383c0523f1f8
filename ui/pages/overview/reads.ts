/** The live reads behind the overview, each with its verdict. */
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { AutopilotState } from '../../../src/api/endpoints/operator.ts'
import type {
  BackupStatus,
  CaRoots,
  CertificateReport,
  HealthCheck,
  Peering,
  UiService,
} from '../../../src/api/index.ts'
import {
  assessCertificates,
  assessQuorum,
  severityOfBackup,
  severityOfPeering,
  stateOf,
  type Verdict,
  worstVerdict,
} from '../../../src/api/overview/assess.ts'
import { attribute, FAILING_INSTANCES } from '../../../src/api/overview/attribute.ts'
import { WITH_INSTANCE_HEALTH } from '../../../src/api/overview/availability.ts'
import { untimed } from '../../../src/api/overview/failures.ts'
import { withoutMirrors } from '../../../src/model/catalog/drain-check.ts'
import { useStale } from '../../components/kit/index.ts'
import { type Live, useLive } from '../../live.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { knowsPeerings, useHealthHistory, useLeader, useOptionalRead, useRead } from '../catalog/reads.ts'

/** While nothing fails, this is one small read, whatever the size of the catalog. */
export function useChecks(datacenter: string) {
  const history = useHealthHistory(datacenter)
  const critical = useRead<HealthCheck[]>(datacenter, history.unsupported ? 'health/state/critical' : undefined)
  const warning = useRead<HealthCheck[]>(datacenter, history.unsupported ? 'health/state/warning' : undefined)
  const reported = useMemo(
    () => history.value?.Failing ?? [...withoutMirrors(critical.value ?? []), ...(warning.value ?? [])].map(untimed),
    [history.value, critical.value, warning.value],
  )
  const isWhole = history.value === undefined || history.value.Failing.length === history.value.FailingCount
  const isFailing = reported.length > 0
  const summaries = useSummaries(datacenter, isFailing)
  const { failures, services, nodes, maintenance, verdict } = useMemo(
    () => attribute(reported, isWhole, summaries.value ?? []),
    [reported, isWhole, summaries.value],
  )

  const reads: Live<unknown>[] = history.unsupported ? [critical, warning] : [history]
  // The agent reports filtered results only to callers with a token.
  const isAnonymous = usePreference('token') === '' && settings.acl
  const isComplete = history.value?.Complete ?? !(isAnonymous || reads.some(({ filtered }) => filtered))
  const state = worstVerdict(reads.map(stateOf))
  const isStale = useStale()
  const coverage = worstVerdict([state, isComplete && !isStale ? 'passing' : 'unchecked'])
  return {
    history,
    failures,
    services,
    nodes,
    maintenance,
    isComplete,
    isStale,
    state,
    /** The state of `services`, which takes a second read. */
    servicesState: isFailing ? worstVerdict([state, stateOf(summaries)]) : state,
    problem: [...reads, summaries].find(({ failure }) => failure !== undefined),
    coverage,
    verdict: worstVerdict([coverage, verdict]),
  }
}

/**
 * If all summaries are too large for live updates, those of the failing instances do, without a count of healthy ones.
 */
function useSummaries(datacenter: string, isWanted: boolean): Live<UiService[]> {
  const path = 'internal/ui/services'
  const all = useRead<UiService[]>(datacenter, isWanted ? path : undefined, WITH_INSTANCE_HEALTH)
  const failing = useRead<UiService[]>(datacenter, all.refresh ? path : undefined, {
    filter: FAILING_INSTANCES,
    brief: 'true',
  })
  return all.refresh ? failing : all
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
  return {
    all,
    roots,
    report,
    isLocal,
    coverage,
    verdict: worstVerdict([coverage, ...all.map(({ severity }) => severity)]),
  }
}

export function usePeerings(datacenter: string) {
  // The streams run on the leader.
  const isLeaderless = useLeader(datacenter).value === ''
  const isRemote = !knowsPeerings(datacenter)
  const live = useOptionalRead<Peering[]>(datacenter, isLeaderless || isRemote ? undefined : 'peerings')
  const all = live.value ?? []
  const coverage: Verdict = isLeaderless || isRemote ? 'unchecked' : live.unsupported ? 'passing' : stateOf(live)
  return {
    all,
    live,
    isLeaderless,
    isRemote,
    coverage,
    verdict: worstVerdict([coverage, ...all.map(severityOfPeering)]),
  }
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
