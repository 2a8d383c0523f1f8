/**
 * Builds the reports behind `/v1/agent/diagnostics`: this agent's, and by RPC those of the servers. It needs no leader,
 * changes nothing, and is loaded on first use.
 */

import type { RecentProblems } from '../../../base/logging/recent-problems.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Registry } from '../../../base/metrics/metrics.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { serverInfo } from '../../../core/gossip/servers.ts'
import type { Disk } from '../../../host/host.ts'
import { fileDescriptors } from '../../../host/process/usage.ts'
import { DOCTOR_REQUEST_ERROR } from '../../../model/acl/denials.ts'
import type {
  AgentReport,
  DiagnoseRequest,
  Diagnostician,
  OwnCertificate,
  Rivalry,
  ServerReport,
} from '../../../model/cluster/diagnostics.ts'
import { SET_ASIDE_FOLDER, setAsideName, setAsideNumbers } from '../../../model/cluster/set-aside.ts'
import { kindOf } from '../../../model/errors.ts'
import type { DenialsDeps } from '../../acl/denials/report.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { ExpiryMonitor } from '../../network/tls/expiry.ts'
import { type ConfigurationDeps, configurationComparer } from './configuration.ts'
import { recentDenials } from './denials.ts'
import { type LinksDeps, linkTester, otherServers } from './links.ts'
import { departedTester, memberViews } from './members.ts'
import { unreachedAddress } from './own-address.ts'
import { PROBE_MS, within } from './probes.ts'
import { examineTokens, NO_TOKENS, type TokensDeps } from './tokens.ts'

/** A server's report includes its own probes. */
const REPORT_MS: Millis = PROBE_MS + 3_000
/** A server that is down must not hold up `consul status`. */
const BRIEF_REPORT_MS: Millis = 500
const SHARED_IDS_MAX = 20

export interface DiagnosticsDeps extends LinksDeps, Omit<TokensDeps & ConfigurationDeps, 'host'> {
  disk: Pick<Disk, 'listFiles' | 'usage'>
  registry: Pick<Registry, 'gaugeValue'>
  problems: Pick<RecentProblems, 'list'>
  /** Calls one server, whether or not there is a leader. */
  servers: Pick<Pool, 'call'>
  /** The body of `/v1/agent/self`. */
  describe(): Record<string, unknown>
  expiry: Pick<ExpiryMonitor, 'current'>
  denialsDeps: DenialsDeps
  rivalryOf: ((id: string) => Rivalry | undefined) | undefined
}

export function makeDiagnostician(deps: DiagnosticsDeps): Diagnostician {
  const { config, host, resolveToken } = deps
  const testLinks = linkTester(deps)
  const testDeparted = departedTester(deps)
  const compareConfiguration = configurationComparer(deps)

  async function authorize(token: string) {
    const { authorizer } = await resolveToken(token)
    requirePermission(authorizer, 'agent', 'read', config.nodeName)
    return authorizer
  }

  async function report({ Token = '', Brief, From }: DiagnoseRequest): Promise<AgentReport> {
    const viewer = await authorize(Token)
    // If another agent asks, its call has arrived at that address.
    const addressTest =
      From === config.nodeName ? unreachedAddress(deps, 'lan', Brief ? BRIEF_REPORT_MS : PROBE_MS) : undefined
    const wanAddressTest = Brief ? undefined : unreachedAddress(deps, 'wan', PROBE_MS)
    const [tokens, Links, Disk, SetAside, Configuration, responding] = Brief
      ? [NO_TOKENS, [], undefined, [], undefined, []]
      : await Promise.all([
          examineTokens(deps, viewer),
          testLinks(From),
          diskOf(deps),
          setAsideOf(deps),
          compareConfiguration(viewer),
          From === config.nodeName ? testDeparted(viewer) : [],
        ])
    const [UnreachedAddress, UnreachedWanAddress] = await Promise.all([addressTest, wanAddressTest])
    const Files = fileDescriptors()
    const { selectionPolicies } = (deps.configFiles?.applied ?? config).dns
    return {
      Node: config.nodeName,
      Self: settingsOf(deps.describe()),
      ...tokens,
      ...(!Brief && sharedIdsOf(deps, viewer)),
      Certificates: certificatesOf(deps),
      ...(Disk && { Disk }),
      ...(SetAside.length > 0 && { SetAside }),
      ...memoryOf(deps),
      ...(Files && { Files }),
      ...(UnreachedAddress && { UnreachedAddress }),
      ...(UnreachedWanAddress && { UnreachedWanAddress }),
      ...(Configuration && { Configuration }),
      ...(selectionPolicies.length > 0 && { InstanceSelection: selectionPolicies }),
      Members: [...memberViews(deps, From), ...responding],
      Links,
      Log: logOf(deps),
      Denials: await recentDenials(deps, viewer),
      Time: host.date(),
    }
  }

  return {
    report,
    async withServers({ Token = '', Brief }) {
      await authorize(Token)
      const request = { Datacenter: config.datacenter, Token, Brief, From: config.nodeName }
      const servers = Promise.all(otherServers(deps).map((member) => serverReport(deps, member, request)))
      const [Agent, Servers] = await Promise.all([report(request), servers])
      return { Agent: { ...Agent, Time: host.date() }, Servers }
    },
  }
}

async function serverReport(
  { host, servers }: DiagnosticsDeps,
  member: SerfMember,
  request: DiagnoseRequest,
): Promise<ServerReport> {
  const { name: Node, address, proconsul } = serverInfo(member)!
  const without = (reason: string): ServerReport => ({ Node, Error: reason, ClockOffsetMs: 0 })
  if (!proconsul) return without('it runs Consul, which does not report on itself')
  const timeoutMs = request.Brief ? BRIEF_REPORT_MS : REPORT_MS
  const sentAt = host.date()
  try {
    // The timeout of a call does not cover connecting.
    const reply = await within(host, servers.call(address, 'Operator.Diagnose', request, { timeoutMs }), timeoutMs)
    const Report = JSON.parse(reply.Report) as AgentReport
    // The server read its clock between these two times.
    const ClockOffsetMs = Report.Time - Math.min(Math.max(Report.Time, sentAt), host.date())
    return { Node, Error: '', Report, ClockOffsetMs }
  } catch (error) {
    return without(kindOf(error) === 'unknown-method' ? 'its version does not report on itself' : messageOf(error))
  }
}

/** Leaves out the definitions of services, checks and config entries, which may be many and hold 64-bit numbers. */
function settingsOf(self: Record<string, unknown>): AgentReport['Self'] {
  const { Config = {}, DebugConfig = {}, Stats = {} } = self as Partial<AgentReport['Self']>
  const { Services: _services, Checks: _checks, ConfigEntryBootstrap: _entries, ...settings } = DebugConfig
  return { Config, DebugConfig: settings, Stats }
}

export function sharedIdsOf(
  { services, rivalryOf }: DiagnosticsDeps,
  viewer: Authorizer,
): Pick<AgentReport, 'SharedIDs'> {
  const found = services().flatMap(({ service: { ID } }) => {
    const rivalry = rivalryOf?.(ID)
    const isVisible = rivalry?.instances.every(({ Service }) => viewer.allowed('service', 'read', Service))
    return rivalry && isVisible ? { ID, IsConfigured: rivalry.isConfigured, Instances: rivalry.instances } : []
  })
  return found.length === 0 ? {} : { SharedIDs: found.slice(0, SHARED_IDS_MAX) }
}

function certificatesOf({ expiry }: DiagnosticsDeps): OwnCertificate[] {
  return expiry.current().map(({ certificate, file = '', limitedBy }) => ({
    File: file,
    NotBefore: new Date(certificate.validFrom).toISOString(),
    NotAfter: new Date((limitedBy?.certificate ?? certificate).validTo).toISOString(),
    ...(limitedBy && { LimitedBy: { Subject: limitedBy.certificate.subject, File: limitedBy.file } }),
  }))
}

async function diskOf({ config: { dataDir: Path }, host, disk }: DiagnosticsDeps): Promise<AgentReport['Disk']> {
  if (disk.usage === undefined) return undefined
  return within(host, disk.usage()).then(
    (usage) => ({ Path, ...usage, Error: '' }),
    (error: unknown) => ({ Path, UsedPercent: 0, AvailableBytes: 0, Error: messageOf(error) }),
  )
}

async function setAsideOf({ config, host, disk }: DiagnosticsDeps): Promise<string[]> {
  const names = await within(host, disk.listFiles(SET_ASIDE_FOLDER)).catch(() => [])
  return setAsideNumbers(names).map((number) => `${config.dataDir}/${SET_ASIDE_FOLDER}/${setAsideName(number)}`)
}

function memoryOf({ registry }: DiagnosticsDeps): Pick<AgentReport, 'Memory'> {
  const LimitBytes = registry.gaugeValue('runtime.memory_limit_bytes')
  const UsedPercent = 100 * registry.gaugeValue('runtime.memory_utilization')
  return LimitBytes > 0 && UsedPercent >= 0 ? { Memory: { UsedPercent, LimitBytes } } : {}
}

function logOf({ problems, host }: DiagnosticsDeps): AgentReport['Log'] {
  const ofOthers = problems.list().filter(({ record }) => record.message !== DOCTOR_REQUEST_ERROR)
  return ofOthers.map(({ record: { level, name, message, fields }, count, at, series }) => ({
    Level: level,
    Logger: name,
    Message: message,
    Fields: Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, String(value ?? '')])),
    Count: count,
    AgeMs: Math.round(host.now() - at),
    Series: {
      Count: series.count,
      SpanMs: Math.round(at - series.startedAt),
      LongestPauseMs: Math.round(series.longestPauseMs),
    },
  }))
}
