/**
 * Servers of later versions in one quorum with this one. Their leader may write what is not known here: operators hear of
 * that when such a server comes, long before it happens; and when it has happened, for as long as it lasts, by the log, by
 * `consul members`, and by the leader's autopilot (dispatch/acts.ts).
 */
import type { Log } from '../base/log.ts'
import type { Millis } from '../base/units.ts'
import { KNOWN_CONSUL, laterVersion } from '../core/gossip/older-server.ts'
import type { SerfMember } from '../core/gossip/serf.ts'
import type { Cancel, Host } from '../host/host.ts'
import type { Pools } from './gossip/pools.ts'
import type { UnreadableEntry } from './raft/apply.ts'
import type { Replica } from './raft/replica.ts'
import { PROCONSUL_VERSION } from './version.ts'

/** So often it is said again: whoever looks at the last lines of the log shall see it. */
const REMIND_MS: Millis = 60_000
/** What `consul members` shows behind the version. */
export const STALLED = 'stalled'

export interface LaterVersionsParts {
  host: Pick<Host, 'now' | 'wake'>
  pools: Pick<Pools, 'lanMembers' | 'onMember' | 'showBuild'>
  replica: Pick<Replica, 'stalled' | 'onStalled'>
  log: Log
}

/** @returns what ends it */
export function watchLaterVersions({ host, pools, replica, log }: LaterVersionsParts): () => void {
  /** What each server was last warned of. */
  const known = new Map<string, string>()
  let cancel: Cancel = () => {}

  function meet(member: SerfMember): void {
    const { name, status } = member
    const version = status === 'left' ? undefined : laterVersion(member)
    if (version === undefined) known.delete(name)
    if (version === undefined || known.get(name) === version) return
    known.set(name, version)
    log.warn(
      `a server of a later version is in this datacenter. If it leads, it may write commands that this server does not know: this server would then stand aside. All commands of Consul up to ${KNOWN_CONSUL} are known`,
      { server: name, version },
    )
  }

  function remind(entry: UnreadableEntry): void {
    log.error(adviceOf(entry, [...new Set(known.values())]))
    cancel = host.wake(host.now() + REMIND_MS, () => remind(entry))
  }

  function stalled(entry: UnreadableEntry | undefined): void {
    cancel()
    cancel = () => {}
    pools.showBuild(entry === undefined ? null : STALLED)
    if (entry === undefined) log.info('the state follows the log again')
    else remind(entry)
  }

  pools.lanMembers().forEach(meet)
  pools.onMember('lan', (_, member) => meet(member))
  replica.onStalled(stalled)
  const already = replica.stalled()
  if (already !== undefined) stalled(already)
  return () => cancel()
}

/** @param later what runs on the servers that may have written it */
function adviceOf({ message }: UnreadableEntry, later: readonly string[]): string {
  const instead = later.length === 0 ? 'the version of Consul whose leader wrote it' : later.join(' or ')
  return [
    `this server (Proconsul ${PROCONSUL_VERSION}) stands aside: ${message}.`,
    'Nothing is lost. It goes on storing the log and voting for the others, leaves all questions to the leader, and never leads.',
    `Start a later version of Proconsul on this data directory, or ${instead} in its place on a new one, keeping this one`,
  ].join(' ')
}
