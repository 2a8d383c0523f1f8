/**
 * Admission rules of Consul's pools: the LAN takes agents of one datacenter with unique node IDs, the WAN only servers.
 * The messages are Consul's, because a rejected peer prints them (agent/consul/merge.go).
 */
import { fold } from '../../base/text/text.ts'
import type { Candidate, SerfMember } from './serf.ts'

export interface LanRules {
  nodeName: string
  nodeId: string
  datacenter: string
  segment: string
  /** This agent's advertised address. */
  address?: Endpoint
}

type Endpoint = Pick<Candidate, 'addr' | 'port'>

/** Agents have unique node IDs since 0.8.5; older ones may share one. */
const UNIQUE_IDS_SINCE = [0, 8, 5] as const
const BUILD = /(?:^|\D)(\d+)\.(\d+)\.(\d+)/
const INTEGER = /^[+-]?\d+$/

/**
 * Returns a function that gives the reason to reject candidates, or undefined to admit them. One with the node ID of a
 * live member is rejected too, since the leader would take it for a rename, and delete that member's services.
 */
export function lanAdmissionCheck(
  rules: LanRules,
): (candidates: readonly Candidate[], members?: readonly SerfMember[]) => string | undefined {
  return (candidates, members = []) => {
    const byId = new Map<string, Candidate>()
    for (const candidate of candidates) {
      const { name, tags, left } = candidate
      const { id = '' } = tags
      if (id !== '') {
        if (left) continue
        // Names that differ only in case are the same node, restarted with a different spelling.
        if (id === rules.nodeId && fold(name) !== fold(rules.nodeName) && !isAt(candidate, rules.address)) {
          return `Member '${name}' has conflicting node ID '${id}' with this agent's ID`
        }
        const other = byId.get(id) ?? liveHolder(members, id)
        if (other !== undefined && fold(other.name) !== fold(name) && !isAt(candidate, other))
          return `Member '${name}' has conflicting node ID '${id}' with member '${other.name}'`
        if (hasUniqueId(tags.build ?? '')) byId.set(id, candidate)
      }
      if ((tags.role === 'node' || isServer(tags)) && tags.dc !== rules.datacenter) {
        return `Member '${name}' part of wrong datacenter '${tags.dc ?? ''}'`
      }
      const { segment = '' } = tags
      if (segment !== rules.segment) {
        return `Member '${name}' part of wrong segment '${segment}' (expected '${rules.segment}')`
      }
    }
    return undefined
  }
}

function liveHolder(members: readonly SerfMember[], id: string): SerfMember | undefined {
  return members.find(({ tags, status }) => tags.id === id && status === 'alive' && hasUniqueId(tags.build ?? ''))
}

/** An address has one process, so two names with one ID at one address are an agent that was renamed. */
function isAt({ addr, port }: Endpoint, other: Endpoint | undefined): boolean {
  return addr === other?.addr && port === other.port
}

export function wanAdmissionCheck(candidates: readonly Candidate[]): string | undefined {
  const nonServer = candidates.find(({ tags }) => !isServer(tags))
  return nonServer && `Member '${nonServer.name}' is not a server`
}

/**
 * Whether an agent has no live server to talk to. A server needs no others, so it is cut off only if some have failed,
 * or if it expects peers and knows none: a lookup may have returned only its own address.
 * In the WAN, servers of its own datacenter do not count.
 */
export function isCutOff(
  members: readonly Pick<SerfMember, 'name' | 'tags' | 'status'>[],
  self: { name: string; server: boolean; expectsPeers?: boolean; datacenter?: string },
): boolean {
  const others = members.filter(
    ({ name, tags }) =>
      name !== self.name && isServer(tags) && (self.datacenter === undefined || tags.dc !== self.datacenter),
  )
  if (self.expectsPeers && others.length === 0) return true
  return (
    !others.some(({ status }) => status === 'alive') &&
    (!self.server || others.some(({ status }) => status === 'failed'))
  )
}

/** Whether the tags are a valid set of server tags. */
export function isServer(tags: Readonly<Record<string, string>>): boolean {
  if (tags.role !== 'consul' || !BUILD.test(tags.build ?? '')) return false
  const optional = [tags.expect, tags.raft_vsn, tags.wan_join_port].map((text) => text ?? '0')
  return [tags.port ?? '', tags.vsn ?? '', ...optional].every((text) => INTEGER.test(text))
}

function hasUniqueId(build: string): boolean {
  const found = BUILD.exec(build)
  if (found === null) return false
  for (const [i, least] of UNIQUE_IDS_SINCE.entries()) {
    const part = Number(found[i + 1])
    if (part !== least) return part > least
  }
  return true
}
