/**
 * Transfers leadership for the faults that Raft does not see (core/raft/handover.ts has the others): the leader's disk
 * is full or failing, or its followers cannot reach it. Without a better voter it stays leader: it still serves reads,
 * and the deletes that free space.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { ServerSample } from '../../../core/leader/health.ts'
import { majority } from '../../../core/raft/quorum.ts'
import type { Replica } from '../../raft/replica.ts'
import type { StatsOf } from './server-health.ts'

export interface HandoverDeps {
  replica: Pick<Replica, 'status' | 'diskError' | 'transfer'>
  statsOf: StatsOf
  log: Log
}

/**
 * @param trailingLogsMax a voter that lags by more log entries than this is not a candidate, because writes would pause
 *   until it has caught up
 */
export async function handOverOnDiskError(
  { replica, statsOf, log }: HandoverDeps,
  trailingLogsMax: number,
): Promise<void> {
  const error = replica.diskError()
  if (error === undefined) return
  const { configuration, leader, lastIndex } = replica.status()
  const voters = configuration.servers.filter(({ id, suffrage }) => suffrage === 'voter' && id !== leader?.id)
  // Pick the first eligible voter that responds, so that a dead one causes no delay.
  const to = await Promise.any(
    voters.map(async ({ id, address }) => {
      const stats = await statsOf(id, address)
      const isFit =
        stats !== undefined &&
        !(stats instanceof Error) &&
        !stats.DiskError &&
        stats.LastIndex + trailingLogsMax >= lastIndex
      return isFit ? id : Promise.reject(new Error(`server ${id} cannot take over`))
    }),
  ).catch(() => undefined)
  if (to === undefined) return
  log.warn('transferring leadership because the raft log cannot be written', { to, error })
  await transfer({ replica, log }, to)
}

/**
 * The leader opens the Raft connections, so it stays in office behind a firewall that lets no request in. One that is
 * cut off from gossip would soon declare every node failed.
 */
export async function handOverIfUnreachable(
  deps: Omit<HandoverDeps, 'statsOf'>,
  samples: readonly ServerSample[],
): Promise<void> {
  const voters = samples.filter(({ peer }) => peer.suffrage === 'voter')
  const cutOff = voters.filter(({ stats }) => stats?.Condition?.LeaderUnreachable)
  if (cutOff.length < majority(voters.length)) return
  deps.log.warn('transferring leadership because the followers cannot reach this server by RPC or gossip')
  await transfer(deps, null)
}

function transfer({ replica, log }: Omit<HandoverDeps, 'statsOf'>, to: string | null): Promise<void> {
  return replica.transfer(to).catch((cause: unknown) => {
    log.error('failed to transfer leadership, will retry', { ...(to !== null && { to }), error: messageOf(cause) })
  })
}
