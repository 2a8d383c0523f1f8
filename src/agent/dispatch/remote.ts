/**
 * RPCs to other servers: retry rules, wrapping of forwarded errors, and forwarding to another datacenter. Source:
 * Consul's agent/consul/rpc.go (canRetry, forwardDC).
 */

import type { Host } from '../../host/host.ts'
import { SILENCE_MS, SILENCE_MS_MAX } from '../../host/net/paths.ts'
import { ConsulError, type ErrorCode } from '../../model/errors.ts'
import { isRepeatable } from '../../model/method-traits.ts'
import type { ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'
import { ConnectionLost, type Pool } from '../rpc/pool.ts'
import { isNoLeader, type QueryTimes, withRemainingWait } from './hold.ts'
import type { Router } from './router.ts'

/**
 * Maximum jittered backoff between attempts, as a fraction of the RPC hold timeout. A leadership change cuts it short.
 */
export const RETRY_FRACTION = 1 / 16

/**
 * Errors of a server that lost leadership or is shutting down. A write may have been applied, so only reads are
 * retried.
 */
const LEADERSHIP_LOST: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['shutting-down', 'leadership-lost', 'not-leader'])

/**
 * Whether a retry is safe: the call had no effect, or the method is idempotent.
 * @param retryableCode the rate limit error that this caller retries
 */
export function mayRetry(method: Method, error: unknown, retryableCode?: 'retry-elsewhere' | 'retry-later'): boolean {
  if (error instanceof ConnectionLost) return !error.sent || isRepeatable(method)
  if (!(error instanceof ConsulError) || error.kind === 'overloaded') return false
  return (
    error.code === 'no-leader' ||
    error.code === retryableCode ||
    (LEADERSHIP_LOST.has(error.code) && isRepeatable(method))
  )
}

/** Adds the prefix that Consul adds to an error at every hop. */
export function forwarded(error: unknown): unknown {
  const prefix = 'rpc error making call: '
  if (error instanceof ConsulError) return new ConsulError(error.code, prefix + error.message, { cause: error })
  if (!(error instanceof ConnectionLost)) return error
  if (error.sent) return new ConsulError('refused', prefix + error.message, { cause: error })
  return new ConsulError('refused', error.message, { cause: error, kind: 'server-failure' })
}

/** Fills in the datacenter. Consul servers treat a request without one as meant for another datacenter. */
export function inDatacenter<A>(args: A, datacenter: string): A {
  return (args as ToDatacenter).Datacenter ? args : { ...args, Datacenter: datacenter }
}

export interface DatacenterCallDeps {
  host: Pick<Host, 'now'>
  config: QueryTimes
  router: Pick<Router, 'responsive' | 'failed' | 'send' | 'whileQuorum'>
  pool: Pick<Pool, 'call'>
}

/**
 * Calls a server of another datacenter, failing over to the next if it is unreachable or has no leader.
 * @throws ConsulError without waiting: no-path-to-datacenter if no server is known, datacenter-unreachable if all have
 *   failed
 */
export function callDatacenter<M extends Method>(
  { host, config, router, pool }: DatacenterCallDeps,
  datacenter: string,
  method: M,
  args: Args<M>,
  outerContext: CallContext,
): Promise<Reply<M>> {
  const arrivedAt = host.now()
  return router.whileQuorum(datacenter, args, outerContext, async (context) => {
    let failure: unknown
    // A server whose connection broke gets one more attempt, since a new connection may work.
    const attemptsLeft = new Map<string, number>()
    for (;;) {
      const servers = router.responsive(datacenter).filter(({ failed }) => !failed)
      const server = servers.find(({ address }) => attemptsLeft.get(address) !== 0)
      if (server === undefined) break
      const start = host.now()
      const request = withRemainingWait(args, start - arrivedAt, config)
      try {
        return await router.send(server, method, args, ({ address }) => pool.call(address, method, request, context))
      } catch (error) {
        const isLost = error instanceof ConnectionLost
        if (context.signal?.aborted) throw forwarded(error)
        if (isLost || mayRetry(method, error)) router.failed(server)
        // A server that has waited for a leader speaks for its datacenter. One that is cut off waits only until it knows.
        const hasWaited = isNoLeader(error) && host.now() - start > SILENCE_MS
        if (!mayRetry(method, error) || hasWaited) throw forwarded(error)
        if (host.now() - start > SILENCE_MS_MAX) attemptsLeft.clear()
        attemptsLeft.set(server.address, isLost && error.sent && !attemptsLeft.has(server.address) ? 1 : 0)
        if (!isLost || !(failure instanceof ConsulError)) failure = error
      }
    }
    if (failure instanceof ConsulError) throw forwarded(failure)
    const code = router.responsive(datacenter).length === 0 ? 'no-path-to-datacenter' : 'datacenter-unreachable'
    throw new ConsulError(code, undefined, { cause: failure })
  })
}
