/** The landing page: what is broken, and since when. */

import { Archive, Boxes, Server, ShieldCheck } from 'lucide-preact'
import { lastBackupTime, severityOfPeering, type Verdict, worstVerdict } from '../../../src/api/overview/assess.ts'
import { availabilityOfService, severityOf } from '../../../src/api/overview/availability.ts'
import { conditionOf } from '../../../src/api/overview/health.ts'
import { Button, Loading, Notice, PageHeader, RelativeTime, Stat, useCommonTexts } from '../../components/kit/index.ts'
import { openLogin } from '../../login/prompt.ts'
import { linkTo, type Route } from '../../router.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { AbsentDrains } from '../catalog/drains.tsx'
import { PausedNotice } from '../catalog/monitors.tsx'
import { availabilityOrStarting } from '../catalog/starting.ts'
import { BackupsCard, CertificatesCard, PeeringsCard } from './cards.tsx'
import { Changes } from './changes.tsx'
import { FAILING_QUERY, Failing } from './failing.tsx'
import { type Federation, FederationNotices, useFederation } from './federation.tsx'
import { Maintenance } from './maintenance.tsx'
import { MissingServers } from './missing-servers.tsx'
import {
  type Backups,
  type Certificates,
  type Checks,
  type Peerings,
  type QuorumReads,
  useBackups,
  useCertificates,
  useChecks,
  usePeerings,
  useQuorum,
} from './reads.ts'
import { ReplicaNotices, type Replicas, useReplicas } from './replicas.tsx'
import { useTexts } from './texts.ts'

interface Parts {
  checks: Checks
  quorum: QuorumReads
  certificates: Certificates
  peerings: Peerings
  backups: Backups
  replicas: Replicas
  federation: Federation
}

export function Overview({ route: { datacenter } }: { route: Route }) {
  const texts = useTexts()
  const parts: Parts = {
    checks: useChecks(datacenter),
    quorum: useQuorum(datacenter),
    certificates: useCertificates(datacenter),
    peerings: usePeerings(datacenter),
    backups: useBackups(datacenter),
    replicas: useReplicas(datacenter),
    federation: useFederation(datacenter),
  }
  return (
    <>
      <PageHeader title={texts.overview} />
      <Headline parts={parts} />
      <MissingServers datacenter={datacenter} quorum={parts.quorum} />
      <ReplicaNotices datacenter={datacenter} replicas={parts.replicas} />
      <FederationNotices federation={parts.federation} />
      {parts.checks.failures.checks.length > 0 && <PausedNotice datacenter={datacenter} />}
      <Figures datacenter={datacenter} parts={parts} />
      <div class="columns-aside">
        <div class="stack">
          <Failing datacenter={datacenter} checks={parts.checks} />
          <Maintenance datacenter={datacenter} checks={parts.checks} />
          <AbsentDrains datacenter={datacenter} />
          <Changes datacenter={datacenter} history={parts.checks.history} />
        </div>
        <div class="stack">
          <CertificatesCard certificates={parts.certificates} />
          <PeeringsCard datacenter={datacenter} peerings={parts.peerings} />
          <BackupsCard backups={parts.backups} />
        </div>
      </div>
    </>
  )
}

const toneOf = (verdict: Verdict) => (verdict === 'critical' || verdict === 'warning' ? verdict : undefined)

function problemsOf({ checks, quorum, certificates, peerings, backups, replicas, federation }: Parts): string[] {
  const texts = useTexts.current()
  const unreachable = checks.nodes.filter((each) => conditionOf(each) === 'unreachable').length
  const down = checks.services.filter(({ service }) => availabilityOrStarting(service) === 'down').length
  const counted = (count: number, text: (count: number) => string) => count > 0 && text(count)
  // The services are known a moment after the checks.
  const unattributed = checks.nodes.length + checks.services.length === 0 ? checks.failures.checks.length : 0
  return [
    quorum.verdict === 'critical' && texts.quorum[quorum.state!],
    counted(quorum.autopilot.value?.Missing?.length ?? 0, texts.serversMissing),
    replicas.problem,
    federation.problem,
    counted(unreachable, texts.nodesUnreachable),
    counted(checks.nodes.length - unreachable, texts.nodesFailing),
    counted(
      checks.services.length,
      (count) => texts.servicesFailing(count) + (down > 0 ? texts.ofWhichDown(down) : ''),
    ),
    counted(unattributed, texts.checksFailing),
    quorum.verdict === 'warning' && texts.quorum[quorum.state!],
    counted(certificates.all.filter(({ severity }) => severity !== 'passing').length, texts.certificatesExpiring),
    counted(peerings.all.filter((each) => severityOfPeering(each) !== 'passing').length, texts.peeringsFailing),
    toneOf(backups.verdict) && texts.backupsFailing,
  ].filter((text) => typeof text === 'string')
}

function Headline({ parts }: { parts: Parts }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const isAnonymous = usePreference('token') === '' && settings.acl
  const names = Object.keys(parts) as (keyof Parts)[]
  const verdict = worstVerdict(names.map((name) => parts[name].verdict))
  const tone = toneOf(verdict)
  const { isStale, state: checked, problem } = parts.checks
  // What is left without the health checks proves nothing.
  const isUnknown = isStale || (checked === 'unchecked' && !problem?.forbidden)
  if (tone === undefined && isUnknown) return <Notice tone="warning" title={texts.stateUnknown} />
  if (verdict === 'loading') return <Loading />
  const unchecked = names.filter((name) => parts[name].coverage === 'unchecked')
  const { state, tolerance = 0, autopilot } = parts.quorum
  const servers = Object.values(autopilot.value?.Servers ?? {})
  const asksLogin = isAnonymous && unchecked.length > 0
  const title = tone ? problemsOf(parts).join(' · ') : unchecked.length === 0 ? texts.fine : texts.partly
  return (
    <Notice
      tone={tone ?? (verdict === 'passing' ? 'passing' : 'info')}
      title={tone === undefined && asksLogin ? common.loginNeeded : title}
      actions={asksLogin && <Button onClick={openLogin}>{common.logIn}</Button>}
    >
      {state === 'dev' && !tone && `${texts.quorum.dev}${texts.stop}${texts.quorumHelp.dev} `}
      {servers.map(
        ({ Name, Address, Problem }) =>
          Problem && `${texts.problemOf(Name || Address, texts.problems[Problem.Kind] ?? Problem.Detail)}${texts.stop}`,
      )}
      {state === 'degraded' && `${texts.tolerates(tolerance)} `}
      {(state === 'leaderless' || state === 'exhausted' || state === 'single') && `${texts.quorumHelp[state]} `}
      {unchecked.length > 0 && texts.unchecked(unchecked.map((name) => texts.sections[name]).join(texts.separator))}
    </Notice>
  )
}

const NO_FIGURE = '–'

function Figures({ datacenter, parts: { checks, quorum, backups } }: { datacenter: string; parts: Parts }) {
  const texts = useTexts()
  const failing = (state: Verdict, isCritical: readonly boolean[]) => {
    const critical = isCritical.filter(Boolean).length
    if (isCritical.length > 0) {
      const detail = texts.bySeverity(critical, isCritical.length - critical)
      return { value: isCritical.length, detail, tone: toneOf(critical > 0 ? 'critical' : 'warning') }
    }
    if (state !== 'passing') return { value: NO_FIGURE, detail: state === 'unchecked' && texts.notChecked }
    if (checks.isStale) return { value: NO_FIGURE, detail: texts.notChecked }
    return checks.isComplete ? { value: 0, detail: texts.noneFailing } : { value: NO_FIGURE, detail: texts.partial }
  }
  const servers = Object.values(quorum.autopilot.value?.Servers ?? {})
  const missing = quorum.autopilot.value?.Missing?.length ?? 0
  const tolerance = checks.isStale ? undefined : quorum.tolerance
  const lastBackup = lastBackupTime(backups.all)
  const noBackup =
    backups.all.length > 0 ? texts.never : backups.coverage === 'passing' ? texts.notScheduled : NO_FIGURE
  return (
    <div class="stat-grid">
      <Stat
        label={texts.failingServices}
        icon={Boxes}
        href={linkTo(datacenter, ['services'], checks.services.length > 0 ? FAILING_QUERY : {})}
        {...failing(
          checks.servicesState,
          checks.services.map(({ service }) => severityOf(availabilityOfService(service)) === 'critical'),
        )}
      />
      <Stat
        label={texts.failingNodes}
        icon={Server}
        href={linkTo(datacenter, ['nodes'])}
        {...failing(
          checks.state,
          checks.nodes.map((each) => conditionOf(each) !== 'warning'),
        )}
      />
      <Stat
        label={texts.tolerance}
        icon={ShieldCheck}
        href={linkTo(datacenter, ['overview', 'server-status'])}
        tone={toneOf(quorum.verdict)}
        value={quorum.state === 'leaderless' ? texts.quorum.leaderless : (tolerance ?? NO_FIGURE)}
        detail={
          tolerance === undefined
            ? (quorum.verdict === 'unchecked' || quorum.tolerance !== undefined) && texts.notChecked
            : texts.healthyOf(servers.filter(({ Healthy }) => Healthy).length, servers.length + missing)
        }
      />
      <Stat
        label={texts.lastBackup}
        icon={Archive}
        tone={toneOf(backups.verdict)}
        value={lastBackup === undefined ? noBackup : <RelativeTime time={lastBackup} />}
        detail={backups.coverage === 'unchecked' && texts.notChecked}
      />
    </div>
  )
}
