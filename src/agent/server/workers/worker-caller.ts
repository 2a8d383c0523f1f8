/**
 * RPC dispatch in a worker: serves a read from the worker's copy of the state if that is as fresh as the read demands,
 * and passes every other call to the main thread.
 */

import type { Index, Millis } from '../../../base/text/units.ts'
import type { MethodTable } from '../../../core/methods/table.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { every } from '../../../host/sleep.ts'
import { ConsulError } from '../../../model/errors.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
import type { ResolveToken } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { type CallMeterDeps, callMeter } from '../../dispatch/gate/call-meter.ts'
import { makeGate } from '../../dispatch/gate/gate.ts'
import { isCutOff, makeFreshness, readRoute } from '../../dispatch/reads/freshness.ts'
import { LocalReads, type ReadDefinition } from '../../dispatch/reads/local-reads.ts'
import { mayWatchLock } from '../../dispatch/reads/lock-watches.ts'
import { remoteDatacenter } from '../../dispatch/routing.ts'
import { isWaitingRead, withRemainingWait } from '../../dispatch/servers/hold.ts'
import { MovableCalls } from '../../dispatch/servers/movable-calls.ts'
import { dispatchMeters } from '../../telemetry/meters.ts'
import type { SharedStatus } from './shared-status.ts'

/** How often a worker with waiting reads looks whether its server still leads. */
const LEADERSHIP_POLL_MS: Millis = 250

export interface WorkerCallerDeps {
  host: Host
  config: RuntimeConfig
  methods: MethodTable
  store: Store
  status: SharedStatus
  resolveToken: ResolveToken
  restoredAt(): Index | undefined
  /** Applies all entries that the main thread has applied. @returns false if this worker must not serve reads now */
  catchUp(): boolean
  main: Pick<Caller, 'call'> & { verifyLeader(): Promise<void> }
  onReload: CallMeterDeps['onReload']
}

export function workerCaller(deps: WorkerCallerDeps): Caller & { stop(): void } {
  const { host, config, methods, store, status, resolveToken, restoredAt, catchUp, main, onReload } = deps
  const freshness = makeFreshness(host, status)
  const calls = host.metrics.counter('client.rpc')
  const reads = new LocalReads({
    host,
    config,
    store,
    resolveToken,
    restoredAt,
    meters: dispatchMeters(host.metrics),
    freshness: { ...freshness, needsQuorum },
    async verifyLeader() {
      const leads = await main.verifyLeader().then(catchUp, () => false)
      if (!leads) throw new ConsulError('no-leader')
    },
    // Only the main thread knows the other datacenters, so it runs the whole query again.
    failOver: (_, method, args, context) => main.call(method, args, context),
    datacenters: () => [],
    // Only reads with `usesServerMemory` ask.
    lockDelayed: () => false,
  })
  const readOf = <M extends Method>(method: M) => methods[method] as ReadDefinition<M>
  const ofReads: Caller = {
    call: (method, args, context = {}) => reads.call(method, readOf(method), args, context),
    peek: (method, args) => reads.peek(method, readOf(method), args),
  }
  const server = { datacenter: config.datacenter, leads: status.isLeader }
  const meter = callMeter({ host, config, methods, onReload, leads: status.isLeader })
  const local = makeGate(ofReads, { host, resolveToken, server, meter })

  const waiting = new MovableCalls()
  let cancelPoll: Cancel | undefined

  function pollLeadership(): void {
    if (!status.isLeader()) waiting.abortAll()
    if (waiting.size > 0) return
    cancelPoll?.()
    cancelPoll = undefined
  }

  /** The order matters: the state must have every write that was acknowledged before the lease was seen to hold. */
  function needsQuorum(args: QueryOptions): boolean {
    return freshness.needsQuorum(args) || !catchUp()
  }

  function isLocal<M extends Method>(method: M, args: Args<M>): boolean {
    const definition = methods[method]
    if ((definition.kind !== 'read' && definition.kind !== 'once') || definition.usesServerMemory) return false
    if (traitsOf(method).datacenter !== 'requested' || remoteDatacenter(args, config.datacenter) !== undefined)
      return false
    // The main thread ends the watch of a lock in time, also after a change of leader.
    if (mayWatchLock(method, args) && isWaitingRead(args)) return false
    return status.isReady() || readRoute(method, args as QueryOptions, status) === 'local'
  }

  return {
    async call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
      if (!isLocal(method, args) || !catchUp()) return main.call(method, args, context)
      calls.add(1)
      const start = host.now()
      try {
        if (!isWaitingRead(args)) {
          const reply = await local.call(method, args, context)
          // The server may have been cut off during the wait. Only the main thread knows its own instances.
          const needsMain = (args as QueryOptions).MinQueryIndex && isCutOff(host, status)
          return needsMain ? main.call(method, { ...args, MinQueryIndex: 0 }, context) : reply
        }
        cancelPoll ??= every(host, LEADERSHIP_POLL_MS, pollLeadership)
        return await waiting.run(context ?? {}, (own) => local.call(method, args, own))
      } catch (error) {
        // The main thread waits for a leader, or forwards to it.
        if (!(error instanceof ConsulError && error.code === 'no-leader')) throw error
        return main.call(method, withRemainingWait(args, host.now() - start, config), context)
      }
    },

    peek(method, args) {
      if (!isLocal(method, args) || needsQuorum(args as QueryOptions)) return undefined
      const reply = local.peek(method, args)
      if (reply !== undefined) calls.add(1)
      return reply
    },

    stop() {
      cancelPoll?.()
      reads.stop()
    },
  }
}
