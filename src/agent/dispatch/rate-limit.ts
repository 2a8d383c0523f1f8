/**
 * How many calls an agent makes for its own doors, services and checks: `limits.rpc_rate` and `limits.rpc_max_burst`, which
 * a reload changes. A server's own requests count like a client agent's; what others ask of a server does not count here.
 * Source: Consul's agent/consul/client.go and server.go (RPC).
 */
import { type Limit, limitReporter } from '../../base/limits.ts'
import { TokenBucket } from '../../base/token-bucket.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { OnReload } from '../config/reload.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

const RPC_RATE: Limit = {
  name: 'rpc_rate',
  message: 'rejected request: RPC rate limit exceeded; slow the clients down or raise limits.rpc_rate',
}

type Rates = Pick<RuntimeConfig, 'rpcRate' | 'rpcMaxBurst'>

export function reloadedLimit(
  { rpcRate, rpcMaxBurst }: Rates,
  host: Pick<Host, 'now'>,
  onReload: OnReload,
): TokenBucket {
  const limit = new TokenBucket(rpcRate, rpcMaxBurst, host.now())
  onReload((fresh) => limit.set(fresh.rpcRate, fresh.rpcMaxBurst, host.now()))
  return limit
}

/** @returns a function that records one call rejected by the limit */
export function rateReporter(host: Pick<Host, 'now' | 'metrics' | 'log'>): () => void {
  const exceeded = host.metrics.counter('client.rpc.exceeded')
  const reportLimit = limitReporter(host)
  return () => {
    exceeded.add(1)
    reportLimit(RPC_RATE)
  }
}

/** The same caller, which refuses what is over the limit. */
export function limitedCaller(caller: Caller, host: Pick<Host, 'now' | 'metrics' | 'log'>, limit: TokenBucket): Caller {
  const reportExceeded = rateReporter(host)
  return {
    call(method, args, context) {
      if (limit.take(host.now())) return caller.call(method, args, context)
      reportExceeded()
      return Promise.reject(new ConsulError('rate-limited'))
    },
    // What is declined here is asked for by `call`, and counted there.
    peek: (method, args) => (limit.unlimited ? caller.peek(method, args) : undefined),
  }
}
