/**
 * Routes RPCs that need the leader: runs them locally on the leader, forwards them otherwise, and retries across an
 * election when that is safe. Without a leader, a call waits up to the RPC hold timeout, as in Consul.
 */
import type { Instant, Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Replica } from '../raft/replica.ts'
import { ConnectionLost, type Pool } from '../rpc/pool.ts'
import { forwarded, Hold, inDatacenter, mayRetry, RETRY_FRACTION } from './remote.ts'

const LOCAL = 'here'

export interface LeaderCallsDeps {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  config: Pick<RuntimeConfig, 'datacenter' | 'rpcHoldTimeout'>
  replica: Pick<Replica, 'role' | 'onRole'>
  pool: Pick<Pool, 'call'>
}

export interface LeaderCalls {
  /** This server is the leader and is ready to serve requests. */
  readonly ready: boolean
  setReady(ready: boolean): void
  /** @param runLocal handles the call if this server is the leader */
  call<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Reply<M> | Promise<Reply<M>>,
    holdMs?: Millis,
  ): Promise<Reply<M>>
  /** Makes calls fail at once from now on instead of waiting for a leader. */
  stopHolding(): void
  /** Releases all waiting calls. */
  stop(): void
}

export function makeLeaderCalls({ host, config, replica, pool }: LeaderCallsDeps): LeaderCalls {
  let ready = false
  let stopped = false
  let holding = true
  const waiting = new Set<() => void>()
  replica.onRole(wakeAll)

  function wakeAll(): void {
    for (const settle of [...waiting]) settle()
  }

  /** `LOCAL`, the leader's address, or undefined if no leader is ready. */
  function leaderTarget(): string | undefined {
    if (ready) return LOCAL
    const { leading, leader } = replica.role()
    return leading || leader === null ? undefined : leader.address
  }

  /** Resolves at the next leadership change, or at `until`. */
  function leaderChange(until: Instant): Promise<void> {
    return new Promise((resolve) => {
      const settle = () => {
        cancel()
        waiting.delete(settle)
        resolve()
      }
      const cancel = host.wake(until, settle)
      waiting.add(settle)
    })
  }

  async function call<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Reply<M> | Promise<Reply<M>>,
    holdMs = config.rpcHoldTimeout,
  ): Promise<Reply<M>> {
    const hold = new Hold(host.now(), holdMs, args)
    for (;;) {
      if (stopped) throw new ConsulError('shutting-down')
      const target = leaderTarget()
      if (target === undefined) {
        if (!holding || host.now() >= hold.until) throw new ConsulError('no-leader')
        await leaderChange(hold.until)
        continue
      }
      const start = host.now()
      try {
        return await (target === LOCAL
          ? runLocal()
          : pool.call(target, method, inDatacenter(args, config.datacenter), context))
      } catch (error) {
        const failure = target === LOCAL ? error : forwarded(error)
        if (stopped || context.signal?.aborted || !mayRetry(method, error, 'retry-later')) throw failure
        if (error instanceof ConnectionLost) hold.lost(error, target, start, host.now())
        if (!holding || host.now() >= hold.until) throw new ConsulError('no-leader', undefined, { cause: error })
      }
      await leaderChange(
        Math.min(hold.until, host.now() + host.random.float() * config.rpcHoldTimeout * RETRY_FRACTION),
      )
    }
  }

  return {
    call,
    get ready() {
      return ready
    },
    setReady(value) {
      ready = value
      wakeAll()
    },
    stopHolding() {
      holding = false
      wakeAll()
    },
    stop() {
      stopped = true
      ready = false
      wakeAll()
    },
  }
}
