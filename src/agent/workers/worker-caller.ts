/**
 * RPC dispatch in a worker: serves a read from the worker's copy of the state if that is as fresh as the read demands,
 * and passes every other call to the main thread.
 */
import type { Index } from '../../base/units.ts'
import type { MethodTable } from '../../core/methods/table.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { ResolveToken } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { makeFreshness } from '../dispatch/freshness.ts'
import { makeLocalReads, type ReadDefinition } from '../dispatch/local-reads.ts'
import { type MeasuredCallerDeps, measuredCaller } from '../dispatch/measured-calls.ts'
import { datacenterOf } from '../dispatch/routing.ts'
import { dispatchMeters } from '../telemetry/meters.ts'
import type { SharedStatus } from './shared-status.ts'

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
  onReload: MeasuredCallerDeps['onReload']
}

/** Thrown by a read that turns out to need the main thread. Not an `Error`, because it is only control flow. */
const NEEDS_MAIN = Symbol('needs the main thread')

function needsMain(): never {
  throw NEEDS_MAIN
}

export function workerCaller(deps: WorkerCallerDeps): Caller & { stop(): void } {
  const { host, config, methods, store, status, resolveToken, restoredAt, catchUp, main, onReload } = deps
  const freshness = makeFreshness(host, status)
  const calls = host.metrics.counter('client.rpc')
  const reads = makeLocalReads({
    host,
    config,
    store,
    resolveToken,
    restoredAt,
    meters: dispatchMeters(host.metrics),
    freshness: { ...freshness, needsQuorum },
    async verifyLeader() {
      await main.verifyLeader().catch(needsMain)
      if (!catchUp()) needsMain()
    },
    call: main.call,
    datacenters: needsMain,
    lockDelayed: needsMain,
  })
  const readOf = <M extends Method>(method: M) => methods[method] as ReadDefinition<M>
  const local = measuredCaller(
    {
      call: (method, args, context = {}) => reads.call(method, readOf(method), args, context),
      peek: (method, args) => reads.peek(method, readOf(method), args),
    },
    { host, config, methods, onReload, leads: status.isLeader },
  )

  /** The order matters: the state must have every write that was acknowledged before the lease was seen to hold. */
  function needsQuorum(args: QueryOptions): boolean {
    if (freshness.needsQuorum(args)) return true
    if (!catchUp()) needsMain()
    return false
  }

  function isLocal<M extends Method>(method: M, args: Args<M>): boolean {
    const { kind } = methods[method]
    // ACL methods have routing rules of their own.
    if ((kind !== 'read' && kind !== 'once') || method.startsWith('ACL.')) return false
    // The status of the streams and the times of health changes are in the main thread's memory.
    if (method === 'Peering.List' || method === 'Peering.Read' || method === 'Internal.HealthHistory') return false
    const datacenter = datacenterOf(args as ToDatacenter)
    if (datacenter && datacenter !== config.datacenter) return false
    return status.isReady() || freshness.canServeStale(method, args as QueryOptions)
  }

  return {
    async call<M extends Method>(method: M, args: Args<M>, context?: CallContext): Promise<Reply<M>> {
      if (!isLocal(method, args) || !catchUp()) return main.call(method, args, context)
      calls.add(1)
      try {
        return await local.call(method, args, context)
      } catch (error) {
        if (error !== NEEDS_MAIN) throw error
        return main.call(method, args, context)
      }
    },

    peek(method, args) {
      try {
        if (!isLocal(method, args) || needsQuorum(args as QueryOptions)) return undefined
        const reply = local.peek(method, args)
        if (reply !== undefined) calls.add(1)
        return reply
      } catch (error) {
        if (error !== NEEDS_MAIN) throw error
        return undefined
      }
    },

    stop: reads.stop,
  }
}
