/**
 * RPCs to other servers: retry rules, wrapping of forwarded errors, and forwarding to another datacenter. Source:
 * Consul's agent/consul/rpc.go (canRetry, forwardDC).
 */
import type { Instant, Millis } from '../../base/units.ts'
import { isIdempotent } from '../../core/methods/idempotent.ts'
import { ConsulError, type ErrorCode } from '../../model/errors.ts'
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'
import { ConnectionLost, type Pool } from '../rpc/pool.ts'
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
  if (error instanceof ConnectionLost) return !error.sent || isIdempotent(method)
  if (!(error instanceof ConsulError)) return false
  return (
    error.code === 'no-leader' ||
    error.code === retryableCode ||
    (LEADERSHIP_LOST.has(error.code) && isIdempotent(method))
  )
}

/** The retry deadline of one call. */
export class Hold {
  until: Instant
  readonly #holdMs: Millis
  /** The servers to which a dial has stalled. */
  #stalled: Set<string> | undefined
  /** How many more times an attempt that reached a server may restart the timeout. */
  #renewals: number

  constructor(now: Instant, holdMs: Millis, args: unknown) {
    this.until = now + holdMs
    this.#holdMs = holdMs
    this.#renewals = (args as QueryOptions).MinQueryIndex ? Number.POSITIVE_INFINITY : 1
  }

  /**
   * Restarts the timeout after a long attempt: a blocking query was not waiting for a server all that time, and a dial
   * that stalled left no time for other servers. A dial does so once per server, or a firewall would hold the call forever.
   * A read that does not block does so once: its server may have been frozen, but the read may also be what overloaded it.
   */
  lost({ sent }: ConnectionLost, address: string, start: Instant, now: Instant): void {
    if (now - start <= this.#holdMs / 2) return
    if (!sent) {
      this.#stalled ??= new Set()
      if (this.#stalled.has(address)) return
      this.#stalled.add(address)
    } else if (this.#renewals-- <= 0) return
    this.until = now + this.#holdMs
  }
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

/**
 * Calls a server of another datacenter, failing over to the next if it is unreachable.
 * @throws ConsulError without waiting: no-path-to-datacenter if no server is known, datacenter-unreachable if all have
 *   failed
 */
export async function callDatacenter<M extends Method>(
  { router, pool }: { router: Pick<Router, 'of' | 'failed'>; pool: Pick<Pool, 'call'> },
  datacenter: string,
  method: M,
  args: Args<M>,
  context: CallContext,
): Promise<Reply<M>> {
  let cause: unknown
  const servers = router.of(datacenter)
  for (const server of servers) {
    if (server.failed) break
    try {
      return await pool.call(server.address, method, args, context)
    } catch (error) {
      if (!(error instanceof ConnectionLost)) throw forwarded(error)
      if (context.signal?.aborted) throw forwarded(error)
      router.failed(server)
      if (!mayRetry(method, error)) throw forwarded(error)
      cause = error
    }
  }
  const code = servers.length === 0 ? 'no-path-to-datacenter' : 'datacenter-unreachable'
  throw new ConsulError(code, undefined, { cause })
}
