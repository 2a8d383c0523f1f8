/**
 * Judges a datacenter by the rules of the web UI's overview (api/overview). `-format=json` prints the result as it is.
 */

import type { AutopilotState } from '../../../api/endpoints/operator.ts'
import {
  type AgentMember,
  ApiError,
  type Consul,
  type KVReplication,
  type MissingServer,
  type ReadOptions,
} from '../../../api/index.ts'
import {
  assessQuorum,
  lastBackupTime,
  type Severity,
  severityOfBackup,
  severityOfPeering,
  type Verdict,
  worstVerdict,
} from '../../../api/overview/assess.ts'
import type { FailingService } from '../../../api/overview/attribute.ts'
import { availabilityOfService, type InstanceHealth, severityOf } from '../../../api/overview/availability.ts'
import type { FailingCheck } from '../../../api/overview/failures.ts'
import { assessFederation, stopsReplication } from '../../../api/overview/federation.ts'
import { causesOf, conditionOf } from '../../../api/overview/health.ts'
import { drainCheckId, drainIdOf } from '../../../model/catalog/drain-check.ts'
import { CLUSTER_TAG, DATA_TAG } from '../../../model/cluster/identity.ts'
import { isAlive, isServer } from '../facts.ts'
import type { Unchecked } from '../finding.ts'
import { readSelf } from '../gather.ts'
import { type Peer, type PeerState, pairPeers, peersOf } from '../peers.ts'
import { readCopies, severityOfCopies } from './copies.ts'
import { type NextExpiry, readNextExpiry } from './expiry.ts'
import { readIdleFailovers } from './failovers.ts'
import { readFaults, type ServerFault } from './faults.ts'
import { type FederationStatus, federationStatus, readFederation } from './federation.ts'
import { type Failing, isTimeout, Reads, readFailing } from './read.ts'
import { readUnsynced } from './unsynced.ts'
import { type ReleaseInUse, releasesInUse } from './versions.ts'

const READ_MS = 5_000
const LEADERLESS_READ_MS = 2_000
/** The leader waits for up to 4 s for another datacenter. */
const FEDERATION_READ_MS = 6_000

export interface FailedCheck {
  Node: string
  Name: string
  Status: string
  Output: string
  /** RFC 3339; absent if the servers do not record it. */
  Since?: string | undefined
}

export interface Status {
  /** `unchecked` if nothing is known to be wrong, but the servers or the checks could not be read. */
  Status: Severity | 'unchecked'
  /** The leader's name, or its address if the token may not read the servers; "" if there is none. */
  Leader: string
  /** Absent for another datacenter, and until the servers have them. */
  ClusterID?: string
  DataID?: string
  Servers?: {
    Status: Verdict
    Healthy: number
    Total: number
    FailureTolerance: number
    Unhealthy: { Name: string; Problem: string }[]
    /** Healthy servers that do not count towards the quorum yet. */
    NonVoters: string[]
    Missing: MissingServer[]
    /** The servers whose state differs from the others'. */
    Different: string[]
  }
  FailingServices?: { Name: string; Status: Severity; Instances?: InstanceHealth | undefined; Checks: FailedCheck[] }[]
  FailingNodes?: { Name: string; Status: Severity; Checks: FailedCheck[] }[]
  /** Set if more checks fail than the 1,000 that the servers list, so that further nodes may be failing or drained. */
  IsTruncated?: true
  /** The nodes and instances that are in maintenance or, with a `DrainID`, drained. `ServiceID` is "" for a node. */
  Drains?: { Node: string; ServiceID: string; Since?: string | undefined; DrainID?: string }[]
  /** The agents that say by gossip that they cannot sync. Absent if there is none, and for another datacenter. */
  Unsynced?: string[]
  /** Absent if no KV prefix is replicated. */
  ReplicatedKeys?: KVReplication[]
  Certificate?: NextExpiry | undefined
  /** `Time` is "" if no backup has succeeded. Absent if none are scheduled. */
  Backup?: { Status: Severity; Time: string; Error: string }
  FailingPeerings?: { Name: string; Status: Severity; State: string }[]
  /** Absent unless the datacenter is federated and has a leader. */
  Federation?: FederationStatus | undefined
  /** Of the agents that the token may read. Absent for another datacenter, or if it may read none. */
  Versions?: ReleaseInUse[]
  Unchecked: Unchecked[]
}

/** Rejects if the agent does not respond. @param isLocal whether the datacenter is the agent's own */
export async function readStatus(
  consul: Consul,
  isLocal: boolean,
  nowMs: number,
  { federation = true } = {},
): Promise<Status> {
  const options = { timeoutMs: READ_MS }
  const [status, Unsynced] = await Promise.all([
    readOfServers(consul, isLocal, nowMs, federation),
    isLocal ? readUnsynced(consul, options) : [],
  ])
  if (Unsynced.length === 0) return status
  return { ...status, Status: status.Status === 'critical' ? 'critical' : 'warning', Unsynced }
}

async function readOfServers(
  consul: Consul,
  isLocal: boolean,
  nowMs: number,
  withFederation: boolean,
): Promise<Status> {
  const options = { timeoutMs: READ_MS }
  const reads = new Reads()
  const leader = await consul.status.leader(options).catch(async (error: unknown) => {
    // An agent that responds, but reaches no server, is a finding and not an error.
    const reachesNoServer =
      error instanceof ApiError ? error.status === 500 : isTimeout(error) && (await responds(consul))
    if (!isLocal || !reachesNoServer) throw error
    reads.failed('the datacenter', error, '')
    return undefined
  })
  if (leader === undefined) return { Status: 'critical', Leader: '', Unchecked: reads.unchecked }
  // Without a leader, a server either responds to a stale read at once, or holds it until there is one.
  const stale = { timeoutMs: leader === '' ? LEADERLESS_READ_MS : READ_MS, stale: true }
  const ofLeader = <T>(subject: string, permission: string, read: () => Promise<T>) =>
    leader === '' ? undefined : reads.attempt(subject, permission, read())
  if (leader === '') reads.skipped('current health and peerings', 'there is no leader, so the catalog is not updated')
  const readingCopies = leader === '' ? undefined : readCopies(consul, reads, options, withFederation)
  const brief = isLocal
    ? reads.attempt("the agents' certificates", 'agent:read', consul.agent.diagnostics({ ...stale, brief: true }))
    : undefined
  const [autopilot, replicas, failing, certificate, backups, peerings, agents, peers, federation] = await Promise.all([
    ofLeader('the servers', 'operator:read', () => consul.operator.autopilotState(options)),
    ofLeader('the comparison of replicas', 'operator:read', () => consul.operator.replicas(options)),
    readFailing(consul, reads, stale),
    readNextExpiry(consul, reads, brief, { hasLeader: leader !== '', nowMs }, stale),
    reads.attempt('backups', 'operator:read', consul.operator.backups(stale)),
    ofLeader('peerings', 'peering:read', () => consul.peering.list(options)),
    isLocal ? consul.agent.members(options).catch(() => []) : [],
    leader === '' && isLocal ? readPeers(consul, stale) : undefined,
    leader !== '' && withFederation ? readOfFederation(consul, reads, isLocal) : undefined,
  ])
  // The token may be valid, and not have been replicated.
  if (reads.unknownToken !== undefined && !federation?.isStale) throw reads.unknownToken
  const [members, Versions] = [agents.filter(isServer), releasesInUse(agents)]
  const asRead = <T>(value: T | undefined) => ({ value, missing: value === undefined, failure: undefined })
  const quorum = assessQuorum(asRead(leader), asRead(autopilot), false)
  // An exit code that never changes would tell a script nothing.
  const isSingleByChoice = quorum.state === 'single'
  const Different = replicas?.Servers.filter(({ Status }) => Status === 'different').map(({ Name }) => Name) ?? []
  const outsiders = autopilot ? pairPeers(Object.values(autopilot.Servers), members).outsiders : []
  const healthy = Object.values(autopilot?.Servers ?? {}).flatMap(({ Name, Healthy }) => (Healthy ? Name : []))
  const diagnostics = await brief
  const faults = diagnostics ? await readFaults(consul, diagnostics, healthy) : []
  const serversVerdict = worstVerdict([
    Different.length > 0 ? 'critical' : isSingleByChoice ? 'passing' : quorum.verdict,
    outsiders.length + faults.length > 0 ? 'warning' : 'passing',
  ])
  const copies = await readingCopies
  const backupStatuses = backups?.value ?? []
  const status = {
    Leader: autopilot?.Servers[autopilot.Leader]?.Name ?? leader,
    ...(autopilot && { Servers: { Status: serversVerdict, ...serversOf(autopilot, outsiders, faults), Different } }),
    ...identityOf(members),
    ...(peers && members.length > 0 && { Servers: serversByGossip(peers, members) }),
    ...(failing && failuresOf(failing)),
    ...(failing?.isWhole === false && { IsTruncated: true as const }),
    ...(copies && { ReplicatedKeys: copies }),
    Certificate: certificate,
    ...(backupStatuses.length > 0 && {
      Backup: {
        Status: worstVerdict(backupStatuses.map((each) => severityOfBackup(each, nowMs))) as Severity,
        Time: lastBackupTime(backupStatuses) ?? '',
        Error: backupStatuses.find(({ Failures }) => Failures > 0)?.LastFailure?.Error ?? '',
      },
    }),
    FailingPeerings: peerings
      ?.map((each) => ({ Name: each.Name, Status: severityOfPeering(each), State: each.State }))
      .filter(({ Status }) => Status !== 'passing'),
    Federation: federation?.status,
    ...(Versions.length > 0 && { Versions }),
  }
  const verdict = worstVerdict([
    serversVerdict,
    failing === undefined ? 'unchecked' : failing.verdict,
    severityOfCopies(copies, nowMs),
    failing?.isComplete ? 'passing' : 'unchecked',
    certificate?.Status ?? 'passing',
    status.Backup?.Status ?? 'passing',
    status.Federation?.Status ?? 'passing',
    ...(status.FailingPeerings ?? []).map(({ Status }) => Status),
  ])
  return { Status: verdict as Status['Status'], ...status, Unchecked: reads.unchecked }
}

async function readOfFederation(consul: Consul, reads: Reads, isLocal: boolean) {
  const self = isLocal ? await readSelf(consul, { timeoutMs: LEADERLESS_READ_MS }).catch(() => undefined) : undefined
  const own = self?.Config
  const report = await readFederation(consul, reads, { isLocal, own }, { timeoutMs: FEDERATION_READ_MS })
  if (report === undefined) return undefined
  const status = federationStatus(report, own)
  if (status?.Status === 'passing') {
    const options = { timeoutMs: READ_MS }
    const members = isLocal ? () => consul.agent.members(options).catch(() => []) : undefined
    const idle = await readIdleFailovers(consul, report, members, options)
    if (idle !== undefined) Object.assign(status, { Status: 'warning', Problems: [idle, ...status.Problems] })
  }
  return { status, isStale: assessFederation(report).some(stopsReplication) }
}

function identityOf(servers: readonly AgentMember[]): Pick<Status, 'ClusterID' | 'DataID'> {
  const announced = (tag: string) => servers.find((server) => isAlive(server) && server.Tags[tag])?.Tags[tag]
  const [ClusterID, DataID] = [announced(CLUSTER_TAG), announced(DATA_TAG)]
  return { ...(ClusterID && { ClusterID }), ...(DataID && { DataID }) }
}

const PEER_PROBLEMS: Partial<Record<PeerState, string>> = {
  down: 'gossip has marked it as failed or left',
  unknown: 'it is in the Raft configuration, but not among the visible members',
  replaced: 'it has another node ID than in the Raft configuration',
}
const outsider = ({ Name }: AgentMember) => ({ Name, Problem: 'it is not in the Raft configuration' })

/** A server that has restarted holds a read of its Raft configuration, but shows it among its statistics. */
async function readPeers(consul: Consul, options: ReadOptions): Promise<Peer[] | undefined> {
  const addresses = async () => ((await consul.status.peers(options)) ?? []).map((Address) => ({ ID: '', Address }))
  const own = await readSelf(consul, options).then(peersOf, () => undefined)
  return (
    own ??
    consul.operator
      .raftServers(options)
      .catch(addresses)
      .catch(() => undefined)
  )
}

/** Without a leader, nobody judges the servers' health. */
function serversByGossip(peers: readonly Peer[], members: readonly AgentMember[]): Status['Servers'] {
  const { paired, outsiders } = pairPeers(peers, members)
  const absent = paired.flatMap(({ state, member, Address }) => {
    const Problem = PEER_PROBLEMS[state]
    return Problem === undefined ? [] : { Name: member?.Name ?? Address, Problem }
  })
  const expected = members.reduce((most, { Tags }) => Math.max(most, Number(Tags.expect) || 0), outsiders.length)
  return {
    Status: 'critical',
    Healthy: paired.length - absent.length,
    Total: paired.length || expected,
    FailureTolerance: 0,
    Unhealthy: [...absent, ...outsiders.map(outsider)],
    NonVoters: [],
    Missing: [],
    Different: [],
  }
}

function responds(consul: Consul): Promise<boolean> {
  return consul.agent.version({ timeoutMs: 1_000 }).then(
    () => true,
    (error: unknown) => error instanceof ApiError,
  )
}

function serversOf(
  { Servers, FailureTolerance, Missing = [] }: AutopilotState,
  outsiders: readonly AgentMember[],
  faults: readonly ServerFault[],
) {
  const others = outsiders.filter(({ Name }) => !Missing.some((each) => each.Name === Name)).map(outsider)
  const all = Object.values(Servers)
  const unhealthy = all.filter(({ Healthy }) => !Healthy)
  const NonVoters = all.filter(({ Healthy, Status }) => Healthy && Status === 'non-voter').map(({ Name }) => Name)
  return {
    Healthy: all.length - unhealthy.length - faults.length,
    Total: all.length + Missing.length + others.length,
    FailureTolerance,
    Unhealthy: unhealthy
      .map(({ Name, Problem, NodeStatus }) => ({
        Name,
        Problem: Problem?.Detail ?? `its gossip status is ${NodeStatus}`,
      }))
      .concat(faults, others),
    NonVoters,
    Missing,
  }
}

/** For one service or node. The others are mostly the same check on further instances. */
const CHECKS_MAX = 10

function failuresOf({
  services,
  nodes,
  maintenance,
}: Failing): Pick<Status, 'FailingServices' | 'FailingNodes' | 'Drains'> {
  const checksOf = (checks: readonly FailingCheck[]): FailedCheck[] =>
    checks
      .slice(0, CHECKS_MAX)
      .map(({ Node, Name, Status, Output, Time }) => ({ Node, Name, Status, Output, Since: Time }))
  const ofService = ({ service, checks }: FailingService) => ({
    Name: service.PeerName ? `${service.Name} of the peer ${service.PeerName}` : service.Name,
    Status: severityOf(availabilityOfService(service)) ?? 'warning',
    Instances: service.InstanceHealth,
    Checks: checksOf(checks),
  })
  return {
    FailingServices: services.map(ofService),
    FailingNodes: nodes.map((checks) => ({
      Name: checks[0]!.Node,
      Status: conditionOf(checks) === 'warning' ? 'warning' : 'critical',
      Checks: checksOf(causesOf(checks)),
    })),
    Drains: maintenance.planned.checks.flatMap(({ Node, CheckID, ServiceID, Time }) => {
      const DrainID = drainIdOf(CheckID)
      const isOfSidecar = DrainID !== undefined && CheckID !== drainCheckId(DrainID)
      return isOfSidecar ? [] : { Node, ServiceID, Since: Time, ...(DrainID && { DrainID }) }
    }),
  }
}
