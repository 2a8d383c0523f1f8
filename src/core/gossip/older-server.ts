/**
 * Classifies servers by their tags: which would crash on log entries added after Consul 1.8.7, which expect those
 * entries, and which may write entries unknown to Proconsul.
 */
import { LOG_LEVEL, LOG_TAG } from './log-format.ts'
import { isServer } from './pools.ts'
import type { SerfMember } from './roster.ts'

/** First Consul version that understands every entry and operation that Proconsul writes. */
const COMPATIBLE_SINCE = [1, 16] as const

/**
 * Returns the name of a server, possibly a failed one, that is too old to read every Raft log entry that Proconsul
 * writes.
 */
export function olderServer(members: readonly SerfMember[]): string | undefined {
  return members.find(({ tags, status }) => status !== 'left' && isServer(tags) && !readsAll(tags))?.name
}

/**
 * Like `olderServer`, but includes servers that left: gossip retains them for a day, and the operator may bring them
 * back. Servers that left are ignored if the pool has Consul servers of 1.16 or later, since those ignore them too when
 * they lead.
 */
export function recentOlderServer(members: readonly SerfMember[]): string | undefined {
  const candidates = hasNewerServer(members) ? [] : members
  return olderServer(members) ?? candidates.find(({ tags }) => isServer(tags) && !readsAll(tags))?.name
}

/** Whether there is a Consul server, possibly failed, that is new enough to expect the newer entries. */
export function hasNewerServer(members: readonly SerfMember[]): boolean {
  return members.some(
    ({ tags, status }) => status !== 'left' && isServer(tags) && tags[LOG_TAG] === undefined && readsAll(tags),
  )
}

/** Whether any server runs Consul, of any version. */
export function hasConsulServer(members: readonly SerfMember[]): boolean {
  return members.some(({ tags, status }) => status !== 'left' && isServer(tags) && tags[LOG_TAG] === undefined)
}

/** Whether all servers of a datacenter advertise support for service-intentions entries. False if none is known. */
export function supportsIntentionEntries(members: readonly SerfMember[], datacenter: string): boolean {
  const servers = members.filter(({ tags, status }) => status !== 'left' && isServer(tags) && tags.dc === datacenter)
  return servers.length > 0 && servers.every(({ tags }) => tags.ft_si === '1')
}

/** The latest Consul version whose commands Proconsul fully understands. */
export const KNOWN_CONSUL = '1.16'

/** Returns the server's product and version if, as leader, it may write commands unknown to this version. */
export function laterVersion({ tags }: Pick<SerfMember, 'tags'>): string | undefined {
  if (!isServer(tags)) return undefined
  const { [LOG_TAG]: level, build = '' } = tags
  if (level !== undefined) return Number(level) > LOG_LEVEL ? 'a later Proconsul' : undefined
  const [major = 0, minor = 0] = build.split('.').map(Number)
  const [knownMajor = 0, knownMinor = 0] = KNOWN_CONSUL.split('.').map(Number)
  const isLater = major > knownMajor || (major === knownMajor && minor > knownMinor)
  return isLater ? `Consul ${build.split(':')[0]}` : undefined
}

/**
 * Returns the name of a Consul server no newer than `KNOWN_CONSUL`. It would crash on log entries that Proconsul does
 * not know either.
 */
export function serverCrashingOnUnknown(members: readonly SerfMember[]): string | undefined {
  return members.find((member) => hasConsulServer([member]) && laterVersion(member) === undefined)?.name
}

function readsAll({ [LOG_TAG]: level, build = '' }: Readonly<Record<string, string>>): boolean {
  if (level !== undefined) return Number(level) >= LOG_LEVEL
  const [major = 0, minor = 0] = build.split('.').map(Number)
  return major > COMPATIBLE_SINCE[0] || (major === COMPATIBLE_SINCE[0] && minor >= COMPATIBLE_SINCE[1])
}
