/**
 * Routes RPCs that need the leader: runs them locally on the leader, forwards them otherwise, and retries across an
 * election when that is safe. A change of leader sends reads and unsent writes to the new one. Without a leader, a call
 * waits for as long as its deadline allows (call.ts).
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
import { Call, type CallDeps } from './call.ts'
import type { Condition } from './condition.ts'
import { forwarded, THIS_SERVER } from './failures.ts'
import { CUT_OFF_HOLD_MS, type QueryTimes } from './hold.ts'
import { MovableCalls } from './movable-calls.ts'

type Target = { address: string }

export interface LeaderCallsDeps extends Pick<CallDeps, 'writes'> {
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
  const callDeps: CallDeps = { hop: 'leader', host, config, writes: deps.writes, quorumAt }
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

  /** A change of leader releases all blocking queries at once, so they go on in time slices. */
  async function inTurn(wait: Promise<void> | undefined, blocks: boolean): Promise<void> {
    await wait
    if (blocks) await host.scheduler.turn('watches')
  }

  async function send<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: RunLocal<M>,
    { holdMs, ifForwarded }: LeaderCallOptions = {},
  ): Promise<Reply<M>> {
    // 1. The call gets its deadline, and a write its identity. That waits for the fence of an earlier process.
    const call = new Call(callDeps, method, args, context, holdMs)
    const blocks = Boolean((args as QueryOptions).MinQueryIndex)
    // Consul's agents would retry a blocking query for ever. Ours move theirs by themselves.
    const mayGoElsewhere = context.isRemote === true && !blocks
    try {
      const fence = call.fence()
      if (fence !== undefined) await call.delayedBy(fence)

      for (;;) {
        // 2. A server that stops refuses it. It has had no effect, so its agent may send it elsewhere, a write too.
        if (mayGoElsewhere && (draining || stopped)) throw new ConsulError('no-leader')
        if (stopped || context.signal?.aborted) throw new ConsulError('shutting-down')

        // 3. It waits for a leader. A server that is cut off soon sends the call of another agent away.
        const isSentAway = mayGoElsewhere && condition?.isCutOff === true
        const target = isSentAway ? undefined : leaderTarget()
        if (target === undefined) {
          if (!holding) throw new ConsulError('no-leader')
          const until = isSentAway ? Math.min(call.deadline, call.arrivedAt + CUT_OFF_HOLD_MS) : call.deadline
          if (host.now() >= until) throw call.expired()
          await call.delayedBy(inTurn(leaderChange(until), blocks))
          continue
        }

        call.beginAttempt()
        try {
          // 4. It runs here, or is forwarded. A change of leader ends the attempt of a blocking query.
          const attempt = (within: CallContext) =>
            target === THIS_SERVER ? runLocal(call.args, within) : forward(target, call, within, ifForwarded)
          return await (blocks ? blocked.run(call.context, attempt) : attempt(call.context))
        } catch (error) {
          // 5. The retry rule says what follows. A new leader ends the backoff.
          const failed = call.onFailure(target, error)
          const lacksLeader = failed.isOfServer && failed.isRetryable
          const next = lacksLeader && !holding ? 'none' : call.next(failed, false)
          if (next === 'none') throw lacksLeader ? call.expired(error) : forwarded(error, target)
          if (next === 'after-backoff') await inTurn(backOff(call, target), blocks)
        }
      }
    } catch (error) {
      throw call.finalError(error)
    } finally {
      call.end()
    }
  }

  function forward<M extends Method>(
    { address }: Target,
    { method, args }: Call<M>,
    context: CallContext,
    ifForwarded: QueryOptions | undefined,
  ): Promise<Reply<M>> {
    const sent = ifForwarded === undefined ? args : { ...args, ...ifForwarded }
    return pool.call(address, method, inDatacenter(sent, config.datacenter), context)
  }

  /** @returns undefined if the target that has failed no longer leads */
  function backOff<M extends Method>(call: Call<M>, failed: Target): Promise<void> | undefined {
    const backoffMs = call.drawBackoffMs()
    const hasSameLeader = leaderTarget()?.address === failed.address && !stopped
    return hasSameLeader ? leaderChange(Math.min(call.deadline, host.now() + backoffMs)) : undefined
  }

  return {
    call: send,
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
