/**
 * Rate limit on the RPCs that an agent makes for its own listeners, services and checks: `limits.rpc_rate` and
 * `limits.rpc_max_burst`, both reloadable. It applies to a server's own requests too, but not to requests that it
 * receives from other agents. Source: Consul's agent/consul/client.go and server.go (RPC).
 */
import { type Limit, limitReporter } from '../../../base/limits/limits.ts'
import { TokenBucket } from '../../../base/limits/token-bucket.ts'
import type { Host } from '../../../host/host.ts'
import type { OnReload } from '../../config/reload.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

const RPC_RATE: Limit = {
  name: 'rpc_rate',
  message: 'rejected request: RPC rate limit exceeded; slow the clients down or raise limits.rpc_rate',
}

type Rates = Pick<RuntimeConfig, 'rpcRate' | 'rpcMaxBurst'>

export function reloadableLimit(
  { rpcRate, rpcMaxBurst }: Rates,
  host: Pick<Host, 'now'>,
  onReload: OnReload,
): TokenBucket {
  const limit = new TokenBucket(rpcRate, rpcMaxBurst, host.now())
  onReload((reloaded) => limit.set(reloaded.rpcRate, reloaded.rpcMaxBurst, host.now()))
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
