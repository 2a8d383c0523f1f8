/**
 * Builds this agent's member entry and Serf tags, matching those of Consul 1.16.4's servers and client agents
 * (docs/internals/serf.md).
 */

import type { Member } from '../../model/cluster/member.ts'
import { RELEASE_TAG } from '../../model/cluster/release.ts'
import { DENIES_TAG, FEATURE_LEVEL, FEATURE_TAG, LEASES_TAG, PRIMARY_TAG } from '../../model/features.ts'
import { LOG_LEVEL, LOG_TAG } from './log-format.ts'
import type { SerfMember } from './roster.ts'

export interface MemberIdentity {
  /** False for a client agent. */
  server: boolean
  nodeName: string
  nodeId: string
  datacenter: string
  /** Proconsul's own version. */
  release?: string
  advertiseAddr: string
  advertiseAddrWan: string
  bootstrap: boolean
  bootstrapExpect: number
  /** Whether ACLs are enabled. */
  acls?: boolean
  /** Defaults to 3. */
  raftProtocol?: number
  /** Whether the server accepts TLS, advertised as `use_tls`. */
  speaksTls?: boolean
  /** Whether it holds leases when it leads. */
  hasLeases?: boolean
  /** Whether its `default_intention_policy` is `deny`. */
  deniesByDefault?: boolean
  /** The `primary_datacenter` of its configuration, if any. */
  configuredPrimary?: string
  ports: { server: number; serfLan: number; serfWan: number; grpc?: number; grpcTls?: number }
}

const STATUS_NUMBERS = { alive: 1, leaving: 2, left: 3, failed: 4 } as const

/** Converts a member to the shape used by the API and by Serf's conflict responses, with Serf's numeric status. */
export function poolMember({ name, addr, port, tags, status, vsn }: SerfMember): Member {
  return {
    Name: name,
    Addr: addr,
    Port: port,
    Tags: tags,
    Status: STATUS_NUMBERS[status],
    ProtocolMin: vsn[0] ?? 0,
    ProtocolMax: vsn[1] ?? 0,
    ProtocolCur: vsn[2] ?? 0,
    DelegateMin: vsn[3] ?? 0,
    DelegateMax: vsn[4] ?? 0,
    DelegateCur: vsn[5] ?? 0,
  }
}

const ALIVE = STATUS_NUMBERS.alive
const VERSIONS = { ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 4 }

/** @param build the Consul version to advertise, e.g. "1.16.4" */
export function lanMember(self: MemberIdentity, build: string): Member {
  const tags = self.server ? serverTags(self, build) : clientTags(self, build)
  if (self.server && self.ports.serfWan > 0) tags.wan_join_port = String(self.ports.serfWan)
  if (self.server && self.deniesByDefault) tags[DENIES_TAG] = '1'
  return {
    Name: self.nodeName,
    Addr: self.advertiseAddr,
    Port: self.ports.serfLan,
    Tags: tags,
    Status: ALIVE,
    ...VERSIONS,
  }
}

/** Only for servers whose WAN port is enabled (not negative). */
export function wanMember(self: MemberIdentity, build: string): Member {
  return {
    Name: `${self.nodeName}.${self.datacenter}`,
    Addr: self.advertiseAddrWan,
    Port: self.ports.serfWan,
    Tags: serverTags(self, build),
    Status: ALIVE,
    ...VERSIONS,
  }
}

function clientTags(self: MemberIdentity, build: string): Record<string, string> {
  return {
    build: `${build}:`,
    dc: self.datacenter,
    id: self.nodeId,
    [FEATURE_TAG]: String(FEATURE_LEVEL),
    ...(self.release && { [RELEASE_TAG]: self.release }),
    role: 'node',
    // The default segment; `consul members` shows it as "<all>" for servers, "<default>" for clients.
    segment: '',
    vsn: '2',
    vsn_max: '3',
    vsn_min: '2',
  }
}

function serverTags(self: MemberIdentity, build: string): Record<string, string> {
  const tags: Record<string, string> = {
    ...clientTags(self, build),
    [LOG_TAG]: String(LOG_LEVEL),
    // Servers before 1.11 use legacy ACLs until all servers advertise the new system.
    acls: self.acls ? '1' : '0',
    // Consul leaders check these feature flags before writing federation states and service-intentions entries.
    ft_fs: '1',
    ft_si: '1',
    port: String(self.ports.server),
    raft_vsn: String(self.raftProtocol ?? 3),
    role: 'consul',
  }
  const { grpc = -1, grpcTls = -1 } = self.ports
  if (grpc > 0) tags.grpc_port = String(grpc)
  if (grpcTls > 0) tags.grpc_tls_port = String(grpcTls)
  if (self.configuredPrimary) tags[PRIMARY_TAG] = self.configuredPrimary
  if (self.bootstrap) tags.bootstrap = '1'
  if (self.hasLeases) tags[LEASES_TAG] = '1'
  if (self.speaksTls) tags.use_tls = '1'
  if (self.bootstrapExpect > 0) tags.expect = String(self.bootstrapExpect)
  return tags
}
