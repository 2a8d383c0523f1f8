/**
 * Joins gossip pools: once on request, or with retries as configured. The admission rules are in core/gossip/pools.ts.
 */

import { formatGoDuration } from '../../base/go-duration.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/units.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { JoinConfig } from '../config/runtime.ts'
import { isDiscovery, redactAddress } from '../config/secrets.ts'
import type { GossipPool, PoolName } from './pool.ts'

export interface JoinsDeps {
  host: Pick<Host, 'now' | 'wake' | 'log' | 'ready'>
  lan: Pick<GossipPool, 'join'>
  /** Undefined on a client agent. */
  wan: Pick<GossipPool, 'join'> | undefined
  configs: Record<PoolName, JoinConfig>
  /** Whether the agent has lost all other servers of the pool. */
  isCutOff(pool: PoolName): boolean
  /** Called when the join retries are exhausted. */
  stopAgent(failure: Error): void
}

export interface Joins {
  /**
   * @returns the number of nodes joined
   * @throws ConsulError if there were none
   */
  join(addresses: readonly string[], pool: PoolName): Promise<number>
  /** Awaits one attempt at the `start_join` addresses, then keeps retrying in the background. */
  atStart(): Promise<void>
  stop(): void
}

export function makeJoins({ host, lan, wan, configs, isCutOff, stopAgent }: JoinsDeps): Joins {
  const retries = new Set<Cancel>()
  let stopped = false

  async function join(addresses: readonly string[], pool: PoolName): Promise<number> {
    const area = pool.toUpperCase()
    host.log.info(`(${area}) joining`, { [`${pool}_addresses`]: `[${addresses.map(redactAddress).join(' ')}]` })
    const target = pool === 'lan' ? lan : wan
    try {
      if (target === undefined) throw new Error('Must be a server to join WAN cluster')
      const joined = await target.join(addresses)
      host.log.info(`(${area}) joined`, { number_of_nodes: joined })
      if (pool === 'lan') host.ready?.()
      return joined
    } catch (error) {
      const reason = messageOf(error)
      host.log.warn(`(${area}) couldn't join`, { number_of_nodes: 0, error: reason })
      throw new ConsulError('refused', reason)
    }
  }

  /**
   * Retries until the join succeeds, and again whenever the agent is cut off from the pool.
   * @param now whether to attempt a join immediately; false if the agent has already joined
   */
  function retry(pool: PoolName, addresses: readonly string[], now: boolean): void {
    if (addresses.length === 0) return
    const { retryIntervalMs, attemptsMax } = configs[pool]
    const cluster = pool.toUpperCase()
    if (pool === 'wan' && wan === undefined) {
      host.log.warn("(WAN) couldn't join: Err: Must be a server to join WAN cluster")
      return
    }
    let joinedOnce = !now
    let attempts = 0

    const attempt = async () => {
      const known = addresses.filter((address) => isAddress(address, cluster))
      try {
        if (known.length === 0) throw new Error('No servers to join')
        const joined = await join(known, pool)
        host.log.info('Join cluster completed. Synced with initial agents', { cluster, num_agents: joined })
        joinedOnce = true
        later(watch)
      } catch (error) {
        if (stopped) return
        attempts += 1
        if (!joinedOnce && attemptsMax > 0 && attempts > attemptsMax) {
          const failure = new Error(`agent: max join ${cluster} retry exhausted, exiting`)
          host.log.error('Retry join failed', { error: failure.message })
          stopAgent(failure)
          return
        }
        host.log.warn('Join cluster failed, will retry', {
          cluster,
          retry_interval: formatGoDuration(retryIntervalMs * NANOS_PER_MS),
          error: messageOf(error),
        })
        later(joinedOnce ? watch : attempt)
      }
    }

    /**
     * Rejoins through the configured addresses when cut off: servers that were replaced at new addresses can only be
     * found through the configured names.
     */
    const watch = () => {
      if (!isCutOff(pool)) return later(watch)
      host.log.info('Lost contact with all servers, rejoining cluster...', { cluster })
      void attempt()
    }

    const later = (run: () => void) => {
      if (stopped) return
      const cancel = host.wake(host.now() + retryIntervalMs, () => {
        retries.delete(cancel)
        run()
      })
      retries.add(cancel)
    }

    if (!now) return later(watch)
    host.log.info('Joining cluster...', { cluster })
    void attempt()
  }

  function isAddress(address: string, cluster: string): boolean {
    if (!isDiscovery(address)) return true
    const error = 'cloud auto-join is not supported; use IP addresses or DNS names'
    host.log.error('Cannot discover address', { cluster, address: redactAddress(address), error })
    return false
  }

  return {
    join,
    async atStart() {
      for (const pool of ['lan', 'wan'] as const) {
        const { atStart, retry: others } = configs[pool]
        const joined = atStart.length > 0 && (await join(atStart, pool).catch(() => 0)) > 0
        // After a successful start join, the `retry_join` addresses must still be joined.
        if (joined && others.length > 0) retry(pool, others, true)
        else retry(pool, [...atStart, ...others], !joined)
      }
      // Signal readiness now if there are no join addresses (Consul never signals it in that case). Otherwise the first
      // successful LAN join signals it.
      if (configs.lan.atStart.length + configs.lan.retry.length === 0) host.ready?.()
    },
    stop() {
      stopped = true
      for (const cancel of retries) cancel()
    },
  }
}
