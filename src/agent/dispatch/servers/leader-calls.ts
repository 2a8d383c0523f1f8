/**
 * Routes RPCs that need the leader: runs them locally on the leader, forwards them otherwise, and retries across an
 * election when that is safe. A change of leader sends reads and unsent writes to the new one. Without a leader, a call
 * waits for as long as hold.ts allows.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../../model/rpc.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'
import { inDatacenter } from '../routing.ts'
import type { Condition } from './condition.ts'
import { CUT_OFF_HOLD_MS, type Hold, type QueryTimes } from './hold.ts'
import { MovableCalls } from './movable-calls.ts'
import { callWithRetries, forwarded, type RetryDeps, type Route, THIS_SERVER } from './retry.ts'

type Target = { address: string }

export interface LeaderCallsDeps extends Pick<RetryDeps, 'writes'> {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random'>
  config: Pick<RuntimeConfig, 'datacenter' | 'rpcHoldTimeout'> & QueryTimes
  replica: Pick<Replica, 'role' | 'onRole' | 'quorumAt'>
  pool: Pick<Pool, 'call' | 'evict'>
  condition?: Pick<Condition, 'isCutOff' | 'quorumAt' | 'onCutOff'> | undefined
}

/** Handles one attempt of a call on this server. */
export type RunLocal<M extends Method> = (args: Args<M>, context: CallContext) => Reply<M> | Promise<Reply<M>>

interface LeaderCallOptions {
  /** Replaces the RPC hold timeout. */
  holdMs?: Millis
  /** Replaces these options of a read that goes to another server. They do not change how long it is held. */
  ifForwarded?: QueryOptions | undefined
}

export interface LeaderCalls {
  /** This server is the leader and is ready to serve requests. */
  readonly ready: boolean
  setReady(ready: boolean): void
  call<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: RunLocal<M>,
    options?: LeaderCallOptions,
  ): Promise<Reply<M>>
  /** Makes calls fail at once from now on instead of waiting for a leader. */
  stopHolding(): void
  /** Sends the further calls of other agents away, so that none is in flight when this server stops. */
  drain(): void
  /** Releases all waiting calls. */
  stop(): void
}

export function makeLeaderCalls(deps: LeaderCallsDeps): LeaderCalls {
  const { host, config, replica, pool, condition } = deps
  let ready = false
  let stopped = false
  let holding = true
  let draining = false
  const waiting = new Set<() => void>()
  const blocked = new MovableCalls()
  const quorumAt = () => (condition ?? replica).quorumAt() ?? Number.NEGATIVE_INFINITY
  let leaderAddress = replica.role().leader?.address
  replica.onRole(({ leader }) => {
    blocked.abortAll()
    if (leaderAddress !== undefined && leaderAddress !== leader?.address) pool.evict(leaderAddress)
    leaderAddress = leader?.address
    wakeAll()
  })
  condition?.onCutOff(wakeAll)

  function wakeAll(): void {
    for (const settle of [...waiting]) settle()
  }

  /** @returns undefined if no leader is ready */
  function leaderTarget(): Target | undefined {
    const { leading, leader } = replica.role()
    if (leading) return ready ? THIS_SERVER : undefined
    return leader ?? undefined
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

  /** Returns the leader, and waits for one if the call may. */
  function choose(hold: Hold, context: CallContext, blocks: boolean): Target | Promise<Target> {
    // Consul's agents would retry a blocking query for ever. Ours move theirs by themselves.
    const mayGoElsewhere = context.isRemote === true && !blocks
    // The call has had no effect, so its agent may send it to another server, a write too.
    if (mayGoElsewhere && (draining || stopped)) throw new ConsulError('no-leader')
    if (stopped || context.signal?.aborted) throw new ConsulError('shutting-down')
    const isSentAway = mayGoElsewhere && condition?.isCutOff === true
    const target = isSentAway ? undefined : leaderTarget()
    if (target !== undefined) return target
    if (!holding) throw new ConsulError('no-leader')
    const until = isSentAway ? Math.min(hold.until, hold.arrivedAt + CUT_OFF_HOLD_MS) : hold.until
    if (host.now() >= until) throw hold.expired()
    return inTurn(leaderChange(until), blocks).then(() => choose(hold, context, blocks))
  }

  /** A change of leader releases all blocking queries at once, so they go on in time slices. */
  async function inTurn(wait: Promise<void> | undefined, blocks: boolean): Promise<void> {
    await wait
    if (blocks) await host.scheduler.turn('watches')
  }

  function call<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: RunLocal<M>,
    { holdMs, ifForwarded }: LeaderCallOptions = {},
  ): Promise<Reply<M>> {
    const blocks = Boolean((args as QueryOptions).MinQueryIndex)
    let failedAddress: string | undefined
    const route: Route<M, Target> = {
      hop: 'leader',
      holdMs,
      quorumAt,
      choose: (hold) => choose(hold, context, blocks),
      send(target, request, own) {
        const sent = ifForwarded === undefined ? request : { ...request, ...ifForwarded }
        const attempt = (within: CallContext) =>
          target === THIS_SERVER
            ? runLocal(request, within)
            : pool.call(target.address, method, inDatacenter(sent, config.datacenter), within)
        return blocks ? blocked.run(own, attempt) : attempt(own)
      },
      onFailure(target, { error, isRetryable }, hold) {
        failedAddress = target.address
        if (!isRetryable) return forwarded(error, target)
        if (!holding) throw hold.expired(error)
        return hold.expired(error)
      },
      hasUntriedServer: () => false,
      backOff(ms, hold) {
        const hasSameLeader = leaderTarget()?.address === failedAddress && !stopped
        return inTurn(hasSameLeader ? leaderChange(Math.min(hold.until, host.now() + ms)) : undefined, blocks)
      },
    }
    return callWithRetries(deps, route, method, args, context)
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
    drain() {
      draining = true
      wakeAll()
    },
    stop() {
      stopped = true
      ready = false
      wakeAll()
    },
  }
}
