/** Decides what `consul doctor` looks at: the agent's API, and if that is not enough, its configuration files. */

import { existsSync, readdirSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import type { Consul } from '../../api/index.ts'
import { attempt } from '../../base/attempt.ts'
import { silentLog } from '../../base/logging/log.ts'
import { withoutPassword } from '../../base/text/without-password.ts'
import { messagesIn } from '../../cli/manual/messages.ts'
import { readManual } from '../../cli/manual/pages.ts'
import { sectionsOf } from '../../cli/manual/sections.ts'
import { nodeHost } from '../../host/node.ts'
import { REAL_CLOCK } from './clock.ts'
import { conclude } from './conclude.ts'
import { connectToServers } from './connect-test.ts'
import type { Facts } from './facts.ts'
import type { Finding, Unchecked } from './finding.ts'
import { contactAgent, gatherFacts, readSelf } from './gather.ts'
import { otherListeners } from './listeners.ts'
import type { LocalConfig } from './local.ts'
import { checkDnsPort } from './name/host.ts'
import { Reads } from './status/read.ts'

/** Where the package, and Consul's, keep the configuration. */
const USUAL_DIRECTORY = '/etc/consul.d'
const TROUBLESHOOTING = 'guides/troubleshooting.md'
const DNS_MS = 6_000
const UNIT_FILES = ['/etc', '/lib', '/usr/lib'].map((root) => `${root}/systemd/system/consul.service`)

export interface Target {
  /** The address from the flag or the environment, if any. */
  address: string | undefined
  /** The agent's configuration files and directories. */
  paths: readonly string[]
  /** Further flags of the agent. */
  agentFlags: readonly string[]
  /** @param overrides replace the caller's settings */
  connect(overrides: { address: string; token?: string }): Consul
}

export interface Examination {
  /** What was examined, as a phrase. */
  subject: string
  /** Set if the address came from the configuration. */
  address?: string
  findings: Finding[]
  unchecked: Unchecked[]
}

/** The secrets of the configuration are registered with `silentLog.secrets`. */
export async function examine(target: Target): Promise<Examination> {
  const startedAt = REAL_CLOCK.now()
  const host = nodeHost(silentLog)
  const load = async (paths: readonly string[]): Promise<LocalConfig> => {
    const args = [...paths.map((path) => `-config-file=${path}`), ...target.agentFlags]
    return (await import('./local.ts')).loadLocal(host, paths, args)
  }
  let local = target.paths.length + target.agentFlags.length > 0 ? await load(target.paths) : undefined
  const configured =
    !target.address && local?.config ? (await import('./local.ts')).httpAddressOf(local.config) : undefined
  const address = target.address || configured || '127.0.0.1:8500'
  let consul = target.connect({ address })
  let contact = await contactAgent(consul, REAL_CLOCK)

  const isInTrouble = !contact.leader
  const isOnThisMachine = /^(?:unix:|(?:https?:\/\/)?(?:127\.|localhost\b|\[::1\]))/.test(address)
  const hasUsualDirectory = () =>
    attempt(() => readdirSync(USUAL_DIRECTORY))?.some((name) => /\.(hcl|json)$/.test(name))
  // On other ports it is another agent than that of the usual directory.
  if (local === undefined && isInTrouble && isOnThisMachine && /:850[01]$/.test(address) && hasUsualDirectory())
    local = await load([USUAL_DIRECTORY])

  const reads = new Reads()
  const hasUnit = UNIT_FILES.some((file) => existsSync(file))
  const responds = contact.connectionError === undefined
  const machine =
    local && isInTrouble ? (await import('./local.ts')).examineMachine(host, local, responds, hasUnit) : local?.facts
  // An agent without servers can check only this token. A user who can read the configuration has it anyway.
  const recoveryToken = local?.config?.acl.tokens.agent_recovery
  if (responds && isInTrouble && contact.self === undefined && recoveryToken) {
    consul = target.connect({ address, token: recoveryToken })
    const self = await readSelf(consul, { timeoutMs: 1_000 }).catch(() => undefined)
    if (self !== undefined) contact = { ...contact, self, selfError: undefined, tokenError: undefined }
  }
  const ownAddresses = [
    '127.0.0.1',
    ...Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address)),
  ]
  const advertised = contact.self?.DebugConfig.AdvertiseAddrLAN
  const runsHere = advertised === undefined ? isOnThisMachine : ownAddresses.includes(advertised)
  const reportsOnItself = contact.self?.Stats.build?.proconsul !== undefined
  const [gathered, machineLinks, closedDnsPort] = await Promise.all([
    responds ? gatherFacts(consul, contact, reads, REAL_CLOCK) : {},
    responds && runsHere && !reportsOnItself ? connectToServers(host, consul, contact.peers ?? []) : undefined,
    contact.self && checkDnsPort(contact.self.DebugConfig, AbortSignal.timeout(DNS_MS)),
  ])
  if (!responds) reads.skipped('the running agent and its datacenter', 'the agent does not respond')
  else if (contact.tokenError !== undefined)
    reads.skipped(
      'the agent and its datacenter',
      contact.leader
        ? 'the agent does not accept the token'
        : 'without servers or a leader, the agent may accept only acl.tokens.agent_recovery',
    )
  const facts: Facts = {
    nowMs: Date.now(),
    address: withoutPassword(address),
    ownAddresses,
    otherListeners: !responds && isOnThisMachine ? otherListeners(address) : [],
    machineLinks,
    closedDnsPort,
    hasUnit,
    agents: [],
    serverReports: [],
    ...contact,
    ...gathered,
    local: await machine,
    failedReads: reads.failures,
    knownMessages: knownMessages(),
  }
  const findings = await conclude(consul, facts, REAL_CLOCK, startedAt)
  return { subject: subjectOf(facts), address: configured, findings, unchecked: reads.unchecked }
}

function knownMessages(): Facts['knownMessages'] {
  return sectionsOf(readManual().get(TROUBLESHOOTING) ?? '').flatMap(({ anchor, text }) =>
    messagesIn(text).map((message) => ({ ...message, manual: `${TROUBLESHOOTING}#${anchor}` })),
  )
}

function subjectOf({ agents: [own], address, local }: Facts): string {
  const kind = own?.Config.Server ? 'server' : 'client agent'
  const agent =
    own === undefined
      ? `the agent at ${address}`
      : `the ${kind} ${own.name} and its datacenter ${own.Config.Datacenter}`
  return local?.paths.length ? `${agent}, with the configuration in ${local.paths.join(', ')}` : agent
}
