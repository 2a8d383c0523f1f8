/**
 * Warns about newer servers in the same Raft cluster, whose leader may write commands that this version does not know.
 * A warning is logged when such a server joins, or a client agent that relies on its servers to filter by health. If
 * this server stalls, on such a command or a bug, that is shown in the log, in `consul members` and by the leader's
 * autopilot (agent/dispatch/handlers/handlers.ts) for as long as it lasts.
 */

import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { KNOWN_CONSUL, laterVersion } from '../../core/gossip/older-server.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { filtersHealthAtServers, HEALTH_FILTER_ADVICE } from '../../model/cluster/later-clients.ts'
import { PROCONSUL_VERSION } from '../config/version.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { ApplyError } from '../raft/apply.ts'
import type { Replica } from '../raft/replica.ts'

/** Interval at which the error about a stall is logged again, so that it stays near the end of the log. */
const REMIND_MS: Millis = 60_000
/** Appended to a stalled server's version in `consul members`. */
const suffixOf = ({ isUnknown, index }: ApplyError) => (isUnknown ? 'stalled' : `stalled-at-${index}`)

export interface LaterVersionsDeps {
  host: Pick<Host, 'now' | 'wake'>
  pools: Pick<Pools, 'lanMembers' | 'onMember' | 'setBuildSuffix'>
  replica: Pick<Replica, 'stalled' | 'onStalled'>
  log: Log
}

/** @returns a function that stops watching */
export function watchLaterVersions({ host, pools, replica, log }: LaterVersionsDeps): () => void {
  /** The version last warned about, by server name. */
  const warned = new Map<string, string>()
  const laterClients = new Set<string>()
  let cancel: Cancel = () => {}

  function checkMember(member: SerfMember): void {
    const { name, status, tags } = member
    if (status === 'left' || !filtersHealthAtServers(tags)) laterClients.delete(name)
    else if (!laterClients.has(name)) {
      laterClients.add(name)
      log.warn(HEALTH_FILTER_ADVICE, { agent: name, version: tags.build })
    }
    const version = status === 'left' ? undefined : laterVersion(member)
    if (version === undefined) warned.delete(name)
    if (version === undefined || warned.get(name) === version) return
    warned.set(name, version)
    log.warn(
      `a server in this datacenter runs a newer version. If it becomes leader, it may write commands that this server does not know, and this server would stall. All commands of Consul up to ${KNOWN_CONSUL} are supported`,
      { server: name, version },
    )
  }

  function remind(entry: ApplyError): void {
    const { subject = '', cause = '' } = entry
    if (entry.isUnknown) log.error(stallAdvice(entry, [...new Set(warned.values())]))
    else log.error(skipAdvice(entry), { subject, error: (cause instanceof Error && cause.stack) || messageOf(cause) })
    cancel = host.wake(host.now() + REMIND_MS, () => remind(entry))
  }

  function stalled(entry: ApplyError | undefined): void {
    cancel()
    cancel = () => {}
    if (entry?.isPause) return log.info('paused applying the Raft log, to rebuild the state')
    pools.setBuildSuffix(entry === undefined ? null : suffixOf(entry))
    if (entry === undefined) log.info('resumed applying the Raft log')
    else remind(entry)
  }

  pools.lanMembers().forEach(checkMember)
  pools.onMember('lan', (_, member) => checkMember(member))
  replica.onStalled(stalled)
  const already = replica.stalled()
  if (already !== undefined) stalled(already)
  return () => cancel()
}

function skipAdvice({ message, index }: ApplyError): string {
  return [
    `this server (Proconsul ${PROCONSUL_VERSION}) has stalled: ${message}.`,
    'No data is lost. It still stores the log, votes and serves stale reads, but never becomes leader.',
    `Stop what sent the write, run "consul operator raft skip-entry -index=${index}", and report this bug`,
  ].join(' ')
}

/** @param later the versions of the servers that may have written the entry */
function stallAdvice({ message }: ApplyError, later: readonly string[]): string {
  const instead = later.length === 0 ? 'the version of Consul whose leader wrote it' : later.join(' or ')
  return [
    `this server (Proconsul ${PROCONSUL_VERSION}) has stalled: ${message}.`,
    'No data is lost. It still stores the log and votes, but forwards all requests to the leader and never becomes leader.',
    `Start a later version of Proconsul on this data directory, or ${instead} in its place on a new one, keeping this one`,
  ].join(' ')
}
