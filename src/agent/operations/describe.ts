/**
 * The agent's self-description: `/v1/agent/self` and the sections of `consul info`. Names and formats match Consul's,
 * because dashboards read them.
 */
import type { Configuration } from '../../core/raft/messages.ts'
import type { RaftStatus } from '../../core/raft/raft.ts'
import type { Coordinate } from '../../model/catalog/coordinate.ts'
import type { Member } from '../../serve/backend.ts'
import { debugConfig } from '../config/debug/debug-config.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { BUILD_DATE, CONSUL_API_VERSION, PROCONSUL_VERSION } from '../config/version.ts'

export type Sections = Record<string, Record<string, string>>

export interface AgentInfo {
  config: RuntimeConfig
  /** The configuration as of the last reload. */
  reloadedConfig: RuntimeConfig
  nodeId: string
  role: RoleInfo
  members: { lan: Member[]; wan: Member[] }
  /** Statistics of each gossip pool. */
  serf: { lan: Record<string, string>; wan: Record<string, string> }
  coordinate: Coordinate
  /** Current node metadata. */
  meta: Record<string, string>
  local: { services: number; checks: number; ttls: number }
  /** The `runtime` section of `consul info`. */
  runtime: { arch: string; os: string; cpus: number; version: string }
}

/** Information specific to servers or to client agents. */
export type RoleInfo = { kind: 'server'; raft: RaftStatus; datacenters: number } | { kind: 'client'; servers: number }

/**
 * The Envoy releases that are tested, and those that Consul 1.16.4 lists, newest first. Nomad pulls the image of the
 * first one. The list is not a limit: every later release is accepted too.
 */
const ENVOY_VERSIONS = ['1.40.2', '1.36.2', '1.26.6', '1.25.11', '1.24.12', '1.23.12']

const accessControl = ({ acl }: RuntimeConfig) => (acl.enabled ? 'enabled' : 'disabled')

const ROLE_NAMES = { follower: 'Follower', candidate: 'Candidate', leader: 'Leader', shutdown: 'Shutdown' } as const

function describeServers(configuration: Configuration): string {
  const suffrages = { voter: 'Voter', nonvoter: 'Nonvoter', staging: 'Staging' } as const
  const servers = configuration.servers.map(
    ({ suffrage, id, address }) => `{Suffrage:${suffrages[suffrage]} ID:${id} Address:${address}}`,
  )
  return `[${servers.join(' ')}]`
}

export function infoSections(info: AgentInfo): Sections {
  const { config, role, local, runtime, serf } = info
  return {
    agent: {
      check_monitors: '0',
      check_ttls: String(local.ttls),
      checks: String(local.checks),
      services: String(local.services),
    },
    build: {
      prerelease: '',
      revision: '',
      version: CONSUL_API_VERSION,
      version_metadata: '',
      proconsul: PROCONSUL_VERSION,
    },
    ...(role.kind === 'server'
      ? { consul: serverSection(config, role), raft: raftSection(role.raft) }
      : { consul: { acl: accessControl(config), known_servers: String(role.servers), server: 'false' } }),
    runtime: {
      arch: runtime.arch,
      cpu_count: String(runtime.cpus),
      max_procs: String(runtime.cpus),
      os: runtime.os,
      version: runtime.version,
    },
    serf_lan: serf.lan,
    ...(role.kind === 'server' && { serf_wan: serf.wan }),
  }
}

function serverSection(config: RuntimeConfig, role: Extract<RoleInfo, { kind: 'server' }>): Record<string, string> {
  const { raft, datacenters } = role
  return {
    acl: accessControl(config),
    bootstrap: String(config.bootstrap),
    known_datacenters: String(datacenters),
    leader: String(raft.role === 'leader'),
    leader_addr: raft.leader?.address ?? '',
    server: 'true',
  }
}

function raftSection(raft: RaftStatus): Record<string, string> {
  return {
    applied_index: String(raft.appliedIndex),
    commit_index: String(raft.commitIndex),
    fsm_pending: '0',
    last_contact: raft.role === 'leader' ? '0' : raft.lastContact === null ? 'never' : 'unknown',
    last_log_index: String(raft.lastIndex),
    last_log_term: String(raft.lastTerm),
    last_snapshot_index: String(raft.snapshotIndex),
    last_snapshot_term: String(raft.snapshotTerm),
    latest_configuration: describeServers(raft.configuration),
    latest_configuration_index: '0',
    num_peers: String(Math.max(0, raft.configuration.servers.filter((s) => s.suffrage === 'voter').length - 1)),
    protocol_version: '3',
    protocol_version_max: '3',
    protocol_version_min: '0',
    snapshot_version_max: '1',
    snapshot_version_min: '0',
    state: ROLE_NAMES[raft.role],
    term: String(raft.term),
  }
}

/** The body of `/v1/agent/self`. */
export function describeSelf(info: AgentInfo): Record<string, unknown> {
  const { config, reloadedConfig, nodeId, coordinate } = info
  return {
    Config: describeConfig(config, nodeId),
    DebugConfig: debugConfig(reloadedConfig, nodeId),
    Coord: config.gossip.coordinates ? coordinate : null,
    Member: info.members.lan.find(({ Name }) => Name === config.nodeName),
    Stats: infoSections(info),
    Meta: info.meta,
    ...xdsSection(config.ports),
  }
}

export function describeConfig(config: RuntimeConfig, nodeId: string): Record<string, unknown> {
  return {
    Datacenter: config.datacenter,
    PrimaryDatacenter: config.primaryDatacenter,
    NodeName: config.nodeName,
    NodeID: nodeId,
    Revision: '',
    Server: config.server,
    Version: CONSUL_API_VERSION,
    BuildDate: BUILD_DATE,
  }
}

/** Tells `consul connect envoy` where to connect. Absent without a gRPC port. */
function xdsSection({ grpc, grpcTls }: RuntimeConfig['ports']): { xDS?: object } {
  if (grpc < 0 && grpcTls < 0) return {}
  return {
    xDS: {
      SupportedProxies: { envoy: ENVOY_VERSIONS },
      Port: grpcTls > 0 ? grpcTls : grpc,
      Ports: { Plaintext: grpc, TLS: grpcTls },
    },
  }
}
