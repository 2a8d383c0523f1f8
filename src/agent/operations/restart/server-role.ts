/** When a server may restart, and when it is healthy again. The rule is in core/servers/restart-turn.ts. */
import { attempt } from '../../../base/attempt.ts'
import type { CarryOver } from '../../../base/carry-over.ts'
import type { Disposables } from '../../../base/disposables.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Server } from '../../../core/raft/messages.ts'
import { isCurrent, type OtherServer, turnObstacle } from '../../../core/servers/restart-turn.ts'
import type { Host } from '../../../host/host.ts'
import { every, settledWithin, sleep } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Condition } from '../../dispatch/servers/condition.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { hasOtherVoter } from '../../raft/leave.ts'
import type { RaftState } from '../../raft/open.ts'
import type { RestartRole, Restarts } from './restarts.ts'

const STATS_TIMEOUT_MS: Millis = 2_000
/** A restarted server keeps the turn until it has been current for this long, which autopilot needs to notice it. */
const SETTLE_MS: Millis = 2_500
/** After this long it gives up the turn anyway. The others still do not count on it. */
const RECOVERY_MS_MAX: Millis = 60_000
const POLL_MS: Millis = 100
/** The time for the calls of other agents that are in flight. */
const RPC_DRAIN_MS: Millis = 100

export interface ServerRoleDeps {
  host: Pick<Host, 'now' | 'wake'>
  carryOver: Pick<CarryOver, 'isRestart'>
  restarts: Pick<Restarts, 'add'>
  disposables: Disposables
}

interface ServerParts {
  raft: Pick<RaftState, 'id' | 'replica'>
  pools: Pick<Pools, 'lanServers'>
  pool: Pick<Pool, 'call'>
  rpc: { condition: Pick<Condition, 'stats' | 'isRestarting'>; dispatch: { drain(): void } }
}

export function serverRestartRole(deps: ServerRoleDeps, { raft, pools, pool, rpc }: ServerParts): RestartRole {
  const { host, carryOver, restarts, disposables } = deps
  const { replica } = raft
  const { condition, dispatch } = rpc
  const turn = { isClaimed: false, isRecovering: false }

  function updateTurn(change: Partial<typeof turn>): void {
    Object.assign(turn, change)
    condition.isRestarting = turn.isClaimed || turn.isRecovering
  }

  const isHealthy = () => attempt(() => isCurrent(condition.stats())) === true

  function recover(): void {
    const startedAt = host.now()
    let unhealthyAt = startedAt
    updateTurn({ isRecovering: true })
    const cancel = every(host, POLL_MS, () => {
      if (!isHealthy()) unhealthyAt = host.now()
      if (host.now() < Math.min(unhealthyAt + SETTLE_MS, startedAt + RECOVERY_MS_MAX)) return
      updateTurn({ isRecovering: false })
      cancel()
    })
    disposables.defer(cancel)
  }

  /** Sends a request of its own: a shared probe may have left before this server claimed the turn. */
  async function inspect({ id, address, suffrage }: Server): Promise<OtherServer> {
    const reply = pool
      .call(address, 'Status.RaftStats', {}, { timeoutMs: STATS_TIMEOUT_MS })
      .catch((error: unknown) => (error instanceof ConsulError ? ('error' as const) : ('silent' as const)))
    const stats = (await settledWithin(host, STATS_TIMEOUT_MS, reply)) ? await reply : 'silent'
    const member = pools.lanServers().find(({ tags }) => tags.id === id)
    return { name: member?.name ?? address, isVoter: suffrage === 'voter', isAlive: member?.status === 'alive', stats }
  }

  if (carryOver.isRestart && hasOtherVoter(raft)) recover()
  restarts.add({
    drain() {
      dispatch.drain()
      return sleep(host, RPC_DRAIN_MS)
    },
  })

  return {
    async claimTurn() {
      updateTurn({ isClaimed: true })
      const { configuration, lastIndex } = replica.status()
      const isVoter = configuration.servers.some(({ id, suffrage }) => id === raft.id && suffrage === 'voter')
      const others = await Promise.all(configuration.servers.filter(({ id }) => id !== raft.id).map(inspect))
      return turnObstacle({ isVoter, lastIndex }, others)
    },
    releaseTurn: () => updateTurn({ isClaimed: false }),
    async resign() {
      if (!replica.role().leading || !hasOtherVoter(raft)) return undefined
      try {
        await replica.transfer()
        return undefined
      } catch (error) {
        return `failed to transfer leadership: ${messageOf(error)}`
      }
    },
    async problem() {
      const stall = replica.stalled()
      if (stall !== undefined) return `it is stalled: ${stall.message}`
      if (replica.role().leader === null) return 'it knows no leader'
      return isHealthy() && !turn.isRecovering ? undefined : 'it is catching up with the leader'
    },
  }
}
