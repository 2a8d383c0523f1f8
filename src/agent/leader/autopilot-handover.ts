/**
 * A leader whose disk is full or failing transfers leadership to a voter whose disk works. When there is none it stays
 * leader: it still serves reads, and the deletes that free space.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { ServerStats } from '../../model/cluster/status.ts'
import type { Replica } from '../raft/replica.ts'

export interface HandoverDeps {
  replica: Pick<Replica, 'status' | 'diskError' | 'transfer'>
  /** Resolves with undefined when the server does not respond. */
  statsOf(id: string, address: string): Promise<ServerStats | undefined>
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
      const isFit = stats !== undefined && !stats.DiskError && stats.LastIndex + trailingLogsMax >= lastIndex
      return isFit ? id : Promise.reject(new Error(`server ${id} cannot take over`))
    }),
  ).catch(() => undefined)
  if (to === undefined) return
  log.warn('transferring leadership because the raft log cannot be written', { to, error })
  await replica.transfer(to).catch((cause: unknown) => {
    log.error('failed to transfer leadership, will retry', { to, error: messageOf(cause) })
  })
}
