/**
 * Reads everything that the checks need from an agent's HTTP API. Each read has a deadline, and none needs a leader.
 */

import { ApiError, type Consul, type RequestOptions } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { emptyNameRules, unknownRuleWords } from '../../model/acl/rule-words.ts'
import type { AgentReport } from '../../model/cluster/diagnostics.ts'
import { isOutdatedVersion } from '../../model/cluster/release.ts'
import { errorFromText } from '../../model/errors.ts'
import type { Clock } from './clock.ts'
import type { AgentSelf, Examined, Facts } from './facts.ts'
import { oneLine } from './finding.ts'
import {
  readCatalog,
  readContainerSync,
  readEvents,
  readIntentions,
  readRegistered,
  readUpstreams,
} from './gather-catalog.ts'
import { readCopies } from './status/copies.ts'
import { readFederation, readWithoutToken } from './status/federation.ts'
import { isDenial, isTimeout, Reads, readFailing } from './status/read.ts'

/** The first contact, and then each of the two chains of reads, end within these times. */
const CONTACT_MS: Millis = 4_000
const READS_MS: Millis = 6_000
export const DIAGNOSTICS_MS: Millis = 8_500
/** The rules of each policy take a request of their own. */
const POLICIES_MAX = 500

type Contact = Pick<Facts, 'connectionError' | 'tokenError' | 'leader' | 'leaderError' | 'isLeaderLate' | 'peers'> & {
  self?: AgentSelf
  selfError?: unknown
}

/** The client leaves the contents of `DebugConfig` and `Stats` untyped. */
export const readSelf = async (consul: Consul, options: RequestOptions): Promise<AgentSelf> =>
  (await consul.agent.self(options)) as unknown as AgentSelf

/** Finds out whether an agent responds, whether it reaches a server, and whether it accepts the token. */
export async function contactAgent(consul: Consul, clock: Clock): Promise<Contact> {
  const options = { signal: clock.timeout(CONTACT_MS) }
  const [version, self, leader, peers] = await Promise.allSettled([
    // It needs neither a token nor a server. Consul has it since 1.16, and earlier versions respond with 404.
    consul.agent.version(options),
    readSelf(consul, options),
    consul.status.leader(options),
    consul.status.peers(options),
  ])
  const isFromAgent = (error: unknown) => error instanceof ApiError && [403, 500].includes(error.status)
  const isAgent =
    (version.status === 'fulfilled' && typeof version.value?.HumanVersion === 'string') ||
    (leader.status === 'fulfilled' ? typeof leader.value === 'string' : isFromAgent(leader.reason))
  if (!isAgent) {
    const connectionError = leader.status === 'rejected' ? leader.reason : new Error("the response is not an agent's")
    return { connectionError }
  }
  const selfError = self.status === 'rejected' ? self.reason : undefined
  const isDenied = isDenial(selfError)
  return {
    ...(leader.status === 'fulfilled'
      ? { leader: leader.value }
      : { leaderError: reasonOf(leader.reason), isLeaderLate: isTimeout(leader.reason) }),
    ...(peers.status === 'fulfilled' && { peers: peers.value ?? [] }),
    ...(self.status === 'fulfilled' ? { self: self.value } : { selfError }),
    ...(selfError !== undefined && !isDenied && { tokenError: reasonOf(selfError) }),
  }
}

const reasonOf = (error: unknown) => (error instanceof ApiError ? error.body.trim() : messageOf(error))

/** What could not be read is in `reads.unchecked`. */
export async function gatherFacts(
  consul: Consul,
  contact: Contact,
  reads: Reads,
  clock: Clock,
): Promise<Partial<Facts>> {
  const { self, selfError, tokenError, leader, leaderError } = contact
  if (tokenError !== undefined) {
    // A broken federation may be why the token cannot be checked.
    const reading = leader ? readWithoutToken(consul, undefined, { signal: clock.timeout(READS_MS) }) : undefined
    return { federation: await reading?.catch(() => undefined) }
  }
  if (self === undefined) reads.failed("the agent's settings, tokens, ports and resources", selfError, 'agent:read')
  const options = { signal: clock.timeout(READS_MS), stale: true }
  const { agent, operator } = consul
  const registered = readRegistered(consul, reads, options)
  const diagnostics = { signal: clock.timeout(DIAGNOSTICS_MS) }
  const examined = self && examineAgents(consul, self, reads, diagnostics)
  const [agents, members, ofServers, ofLeader, catalog, events, intentions, upstreams] = await Promise.all([
    examined,
    reads.attempt('the members', 'node:read', agent.members(options)),
    leaderError === undefined && {
      raft: reads.attempt('the Raft configuration', 'operator:read', operator.raftServers(options)),
      wanMembers:
        self?.Config.Server && reads.attempt('federation', 'node:read', agent.members({ ...options, wan: true })),
    },
    leader ? readFromLeader(consul, self, reads, options) : {},
    leader ? readCatalog(consul, self, reads, options) : {},
    leader ? readEvents(consul, reads, options) : {},
    leader ? readIntentions(consul, reads, options) : {},
    leader ? registered.then((found) => readUpstreams(consul, found?.services ?? [], reads, options)) : {},
  ])
  if (!leader)
    reads.skipped("the servers' health, backups, policies, peerings and services", 'there is no leader to ask')
  const { raft, wanMembers } = ofServers || {}
  const isAnonymous = selfError instanceof ApiError && selfError.body.includes('anonymous token')
  return {
    ...agents,
    members,
    raft: await raft,
    wanMembers: (await wanMembers) || undefined,
    isAnonymous,
    registered: await registered,
    ...(await readContainerSync(consul, await registered, reads, diagnostics)),
    ...ofLeader,
    ...catalog,
    ...events,
    ...intentions,
    ...upstreams,
  }
}

/** Reads what the comparisons use once more. Whatever cannot be read now stays as it was. */
export async function gatherAgain(consul: Consul, facts: Facts, signal: AbortSignal): Promise<Facts> {
  const [own] = facts.agents
  const reads = new Reads()
  const options = { signal, stale: true }
  const [examined, members, wanMembers, raft, registered, catalog] = await Promise.all([
    own && examineAgents(consul, own, reads, { signal, brief: true }),
    consul.agent.members(options).catch(() => facts.members),
    facts.wanMembers && consul.agent.members({ ...options, wan: true }).catch(() => facts.wanMembers),
    consul.operator.raftServers(options).catch(() => facts.raft),
    readRegistered(consul, reads, options),
    facts.leader ? readCatalog(consul, own, reads, options) : {},
  ])
  const agents = facts.agents.map((agent) => examined?.agents?.find(({ name }) => name === agent.name) ?? agent)
  return { ...facts, ...catalog, agents, members, wanMembers, raft, registered: registered ?? facts.registered }
}

/** An outdated agent's report lacks fields that the checks read, so it counts as none, as with Consul. */
export const isOutdatedReport = ({ Self }: AgentReport): boolean =>
  isOutdatedVersion((Self as Partial<AgentSelf>).Stats?.build?.proconsul)

const OUTDATED = 'it runs an outdated release'

/** Whether a server's report is missing because it runs Consul or an outdated release. */
export const isNeverReported = (reason: string): boolean => reason.includes('does not report on itself')

async function examineAgents(
  consul: Consul,
  self: AgentSelf,
  reads: Reads,
  options: RequestOptions & { brief?: boolean },
): Promise<Partial<Facts>> {
  const own: Examined = { ...self, name: self.Config.NodeName }
  const subject = "the agents' tokens, ports, clocks, certificates, disks and memory"
  const found = await reads.attempt(subject, 'agent:read', consul.agent.diagnostics(options))
  if (found === undefined) return { agents: [own] }
  if (isOutdatedReport(found.Agent)) {
    reads.skipped(subject, OUTDATED)
    return { agents: [own] }
  }
  if (found.Agent.Configuration === undefined)
    reads.skipped("the agent's own configuration files", 'it has not read them in time')
  const servers = found.Servers.flatMap(({ Node, Report, Error: reason }): Examined | [] => {
    // Another server has taken its address.
    if (Report !== undefined && Report.Node !== Node) return []
    const isOutdated = Report !== undefined && isOutdatedReport(Report)
    if (Report !== undefined && !isOutdated)
      return { ...(Report.Self as unknown as AgentSelf), name: Node, report: Report }
    const subject = `the tokens, clock, certificates, disk and memory of ${Node}`
    // The checks of the links judge a server that is down, which may have been replaced long ago.
    const isDown = found.Agent.Links.some((link) => link.Node === Node && link.Rpc + link.GossipUdp !== '')
    if (isOutdated) reads.skipped(subject, OUTDATED)
    else if (isDown || isNeverReported(reason)) reads.skipped(subject, oneLine(reason))
    else reads.failed(subject, errorFromText(reason), 'agent:read')
    return []
  })
  const { Stats } = found.Agent.Self as unknown as AgentSelf
  return { agents: [{ ...own, Stats, report: found.Agent }, ...servers], serverReports: found.Servers }
}

async function readFromLeader(consul: Consul, self: AgentSelf | undefined, reads: Reads, options: RequestOptions) {
  const { operator } = consul
  const hasAcls = self?.DebugConfig.ACLsEnabled !== false
  const isEncrypted = self?.Stats.serf_lan?.encrypted !== 'false'
  const copies = readCopies(consul, reads, options)
  const result = <T>({ value }: { value: T }) => value
  const autopilotSettings = reads.attempt("autopilot's settings", 'operator:read', operator.autopilot(options))
  const [autopilot, replicas, backups, keyring, roots, peerings, federation, policies, failing, history] =
    await Promise.all([
      reads.attempt("the servers' health", 'operator:read', operator.autopilotState(options)),
      reads.attempt('the comparison of replicas', 'operator:read', operator.replicas(options)),
      reads.attempt('backups', 'operator:read', operator.backups(options).then(result)),
      isEncrypted
        ? reads.attempt('the gossip keys', 'keyring:read', consul.keyring.list({ ...options, localOnly: true }))
        : undefined,
      reads.attempt("the mesh's CA", '', consul.connect.roots(options).then(result)),
      reads.attempt('peerings', 'peering:read', consul.peering.list(options)),
      readFederation(consul, reads, { isLocal: true, own: self?.Config }, { signal: options.signal }),
      hasAcls ? reads.attempt('policies', 'acl:read', readPolicies(consul, reads, options)) : undefined,
      readFailing(consul, reads, options),
      reads.attempt('notifications', 'operator:read', consul.history.status(options)),
    ])
  return {
    autopilot,
    autopilotSettings: await autopilotSettings,
    copies: await copies,
    replicas,
    backups,
    keyring,
    roots,
    peerings,
    federation,
    policies,
    failing,
    history,
  }
}

/** One at a time, so that they take no more than one connection. */
async function readPolicies(consul: Consul, reads: Reads, options: RequestOptions): Promise<Facts['policies']> {
  const { value: listed } = await consul.acl.policies.list(options)
  // The latest changes are the likeliest cause of a trouble.
  const newest = listed.toSorted((a, b) => b.ModifyIndex - a.ModifyIndex).slice(0, POLICIES_MAX)
  const policies = []
  for (const { ID, Name } of newest) {
    const policy = await consul.acl.policies.read(ID, options).catch(() => undefined)
    if (options.signal?.aborted) break
    const rules = policy?.Rules ?? ''
    policies.push({ ID, Name, words: unknownRuleWords(rules), emptyNames: emptyNameRules(rules) })
  }
  const rest = listed.length - policies.length
  if (rest > 0)
    reads.skipped(`the ${rest} policies that were changed longest ago`, 'there are too many to read in time')
  return policies
}
