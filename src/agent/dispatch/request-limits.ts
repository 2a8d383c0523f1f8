/**
 * How much may be asked of a server: `limits.request_limits`, which a reload changes. Counted are calls of client agents and
 * other servers, and those that come through its own doors. Questions about the cluster's state go free, so that operators
 * see what happens. Source: Consul's agent/consul/rate/handler.go.
 */
import { type Limit, limitReporter } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { TokenBucket } from '../../base/token-bucket.ts'
import type { MethodTable } from '../../core/methods/table.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller, Method } from '../../model/rpc.ts'
import type { OnReload } from '../config/reload.ts'
import type { RequestLimits } from '../config/runtime.ts'

/** After a quiet time, so many seconds' worth may come at once. */
const BURST_SECONDS = 10

const REQUEST_RATE: Limit = {
  name: 'request_limits',
  message: 'request rate exceeds limits.request_limits; slow the clients down or raise read_rate and write_rate',
}

const WRITING_ACTS: ReadonlySet<Method> = new Set<Method>(['Session.Renew', 'Coordinate.Update', 'Internal.EventFire'])

export interface LimitParts {
  host: Pick<Host, 'now' | 'metrics'>
  methods: MethodTable
  limits: RequestLimits
  onReload: OnReload
  /** This server leads: whoever may not write here now can write nowhere else. */
  leads(): boolean
  log: Log
}

/** The same caller, which refuses what is over the limits where they are enforced, and else only says so. */
export function limitedServer(caller: Caller, { host, methods, onReload, leads, log, ...parts }: LimitParts): Caller {
  let limits = parts.limits
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const bucket = (perSecond: number) => new TokenBucket(perSecond, Math.trunc(perSecond) * BURST_SECONDS, host.now())
  let buckets = { read: bucket(limits.readRate), write: bucket(limits.writeRate) }
  onReload(({ requestLimits }) => {
    if (requestLimits.readRate !== limits.readRate || requestLimits.writeRate !== limits.writeRate) {
      buckets = { read: bucket(requestLimits.readRate), write: bucket(requestLimits.writeRate) }
    }
    limits = requestLimits
  })

  function refusal(method: Method): ConsulError | undefined {
    const sort = limits.mode === 'disabled' ? undefined : sortOf(method, methods)
    if (sort === undefined || buckets[sort].take(host.now())) return undefined
    const { mode } = limits
    host.metrics.counter('rpc.rate_limit.exceeded', { limit_type: `global/${sort}`, op: method, mode }).add(1)
    reportLimit(REQUEST_RATE, {
      rpc: method,
      limit_type: `global/${sort}`,
      limit_enforced: mode === 'enforcing',
    })
    if (mode === 'permissive') return undefined
    return new ConsulError(sort === 'write' && leads() ? 'retry-later' : 'retry-elsewhere')
  }

  return {
    call(method, args, context) {
      const refused = refusal(method)
      return refused === undefined ? caller.call(method, args, context) : Promise.reject(refused)
    },
    // What is declined here is asked for by `call`, and counted there.
    peek: (method, args) => (limits.mode === 'disabled' ? caller.peek(method, args) : undefined),
  }
}

/** @returns undefined for what is not counted */
function sortOf(method: Method, methods: MethodTable): 'read' | 'write' | undefined {
  if (method.startsWith('Status.') || method.startsWith('Operator.')) return undefined
  return methods[method].kind === 'write' || WRITING_ACTS.has(method) ? 'write' : 'read'
}
