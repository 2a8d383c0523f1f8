/**
 * Follows the result of an RPC. The first result, and the first after any doubt, comes from the leader, so that a
 * server that has just restarted or lags behind cannot take a proxy back to an older state. Changes are then awaited on
 * any server. After an error the last result stays in force.
 */

import { type Instant, NANOS_PER_MS } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import { runInSlices } from '../../host/run-slices.ts'
import type { IndexedCheckServiceNodes } from '../../model/catalog/health-methods.ts'
import { ConsulError, type ErrorCode, isAclError } from '../../model/errors.ts'
import type { Caller, CancelSignal } from '../../model/rpc.ts'
import { CONSISTENT, mayBeOlder } from '../rpc/rollback.ts'
import { patternValidation } from './patterns.ts'
import type { Rpc } from './queries.ts'
import type { Loops } from './retries.ts'
import { CatalogScope, type Scope } from './scopes.ts'

const WAIT_NANOS = 600_000 * NANOS_PER_MS
/**
 * How long the local servers must have been available before a failing query gets its fallback. A restarted server
 * needs this time to rejoin the WAN, and proxies must not lose their remote upstreams meanwhile.
 */
export const SETTLE_MS = 10_000
/** Errors after which a fallback is the true result. */
const FINAL: readonly (ErrorCode | undefined)[] = ['permission-denied', 'query-not-found']
/** Errors of servers that are older than the query, such as Consul 1.8's, or that have peering disabled. */
const UNSUPPORTED = /invalid config entry kind|can't find method|peering must be enabled/
/** Errors that say nothing about the query. */
const TRANSIENT: readonly (ErrorCode | undefined)[] = [
  ...(['no-servers', 'shutting-down', 'acl-not-found'] as const),
  ...(['rate-limited', 'retry-elsewhere', 'retry-later'] as const),
]

type AnyReply = Partial<IndexedCheckServiceNodes>

export interface RpcWatchDeps {
  host: Pick<Host, 'now' | 'soon'>
  caller: Pick<Caller, 'call'>
  datacenter: string
  loops: Loops
}

export type WatchRpc = <T>(rpc: Rpc<T>, scope: Scope, publish: (value: T) => void) => () => void

export function rpcWatches({ host, caller, datacenter, loops }: RpcWatchDeps): WatchRpc {
  /** The start, or the last failure of a query that any working server answers. */
  let unsettledAt: Instant = host.now()
  let isDown = false

  return <T>(rpc: Rpc<T>, scope: Scope, publish: (value: T) => void) => {
    const catalog = scope instanceof CatalogScope ? scope : undefined
    const probesServers = rpc.method === 'ConnectCA.Roots'
    let hasResult = false
    let askLeader = true
    let index = 0
    let instances = 0

    function call(Token: string, signal: CancelSignal): Promise<AnyReply> {
      const blocking = rpc.pollMs === undefined && { MinQueryIndex: index, MaxQueryTime: WAIT_NANOS }
      const options = askLeader ? (hasResult ? CONSISTENT : {}) : { AllowStale: true, ...blocking }
      const args = { ...rpc.args, Datacenter: rpc.args.Datacenter || datacenter, Token, ...options }
      return caller.call(rpc.method, args as never, { signal }) as Promise<AnyReply>
    }

    /** Whether a reply may be wrong: from a lagging server, or a stream that does not say if ACLs have filtered it. */
    function isDoubtful(reply: AnyReply): boolean {
      // A polled result has no index to compare.
      if (rpc.pollMs !== undefined) return hasResult && reply.KnownLeader === false
      if (mayBeOlder(reply, index)) return true
      return catalog !== undefined && reply.streamed === true && (reply.Nodes?.length ?? 0) < instances
    }

    function onError(error: unknown, token: string): void {
      const code = error instanceof ConsulError ? error.code : undefined
      // A server with an old state may not know the query or the token's permissions yet.
      const isConfirmed = askLeader || !hasResult
      // Without a leader, any server's state is better than none.
      askLeader = !(askLeader && code === 'no-leader')
      if (probesServers) [unsettledAt, isDown] = [host.now(), true]
      if (catalog !== undefined && code !== undefined && isAclError(code)) return catalog.demote(token)
      if (rpc.fallback === undefined || TRANSIENT.includes(code) || !isConfirmed) return
      const isSettled = !isDown && host.now() - unsettledAt >= SETTLE_MS
      const isLasting = isSettled && !hasResult && code !== 'no-leader'
      if (FINAL.includes(code) || UNSUPPORTED.test(String(error)) || isLasting) publish(rpc.fallback)
    }

    if (rpc.initial !== undefined) publish(rpc.initial)
    const loop = loops.run({
      describe: () => `${rpc.method} ${JSON.stringify(rpc.args)}`,
      async step(signal) {
        const token = scope.token()
        let reply: AnyReply
        try {
          reply = await call(token, signal)
          if (catalog !== undefined && reply.ResultsFilteredByACLs) throw new ConsulError('permission-denied')
        } catch (error) {
          if (!signal.aborted) onError(error, token)
          throw error
        }
        if (signal.aborted) return
        askLeader = !askLeader && isDoubtful(reply)
        if (askLeader) return
        if (probesServers && isDown) {
          isDown = false
          loops.retryAll()
        }
        const result = rpc.result(reply as never)
        const patterns = rpc.patterns?.(result) ?? []
        if (patterns.length > 0) await runInSlices(host, patternValidation(patterns), signal)
        if (signal.aborted) return
        hasResult = true
        index = rpc.pollMs === undefined ? Math.max(1, reply.Index ?? 0) : 0
        instances = reply.Nodes?.length ?? 0
        publish(result)
        return rpc.pollMs
      },
    })
    const unsubscribe = catalog?.onTokenChange(() => {
      askLeader = true
      loop.restart()
    })
    return () => {
      unsubscribe?.()
      loop.stop()
    }
  }
}
