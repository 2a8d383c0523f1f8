/**
 * A server that restarts under a new name keeps its node ID, and is a member twice for days. Raft knows it by that ID
 * alone, so the failure or departure of the former name must not be taken for that of the server.
 */
import { isGone, type MemberStatus, type SerfMember } from './roster.ts'

const PRECEDENCE: Record<MemberStatus, number> = { alive: 2, leaving: 2, failed: 1, left: 0 }

function isFormerName(member: SerfMember, servers: readonly SerfMember[]): boolean {
  const { id, dc } = member.tags
  if (!id || !isGone(member)) return false
  return servers.some(
    ({ tags, status }) => tags.id === id && tags.dc === dc && PRECEDENCE[status] > PRECEDENCE[member.status],
  )
}

export function failedFormerNames(servers: readonly SerfMember[]): string[] {
  return servers.filter((server) => server.status === 'failed' && isFormerName(server, servers)).map(({ name }) => name)
}

export function withoutFormerNames(servers: readonly SerfMember[]): SerfMember[] {
  return servers.filter((server) => !isFormerName(server, servers))
}
