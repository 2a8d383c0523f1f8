/** An imitation of how Consul's client agent uses its servers. It neither probes them nor gives up on a slow one. */
import type { SecureContext } from 'node:tls'
import { DialCounter } from '../counts.ts'
import { agentToken, nodeAddress } from '../workload.ts'
import type { Client, ClientDeps } from './client.ts'
import { RpcClient } from './rpc-client.ts'
import { ServerList } from './server-list.ts'
import { Subscriptions } from './subscriptions.ts'
import { jitter, repeat } from './timing.ts'

const REBALANCE_MS = 120_000

export interface ConsulClientDeps extends ClientDeps {
  ports: number[]
  secureContext: SecureContext
  /** The part of the first interval between rebalances that is still to come. */
  firstShare: number
}

export function consulClient({ agent, ports, secureContext, firstShare, onUpdate, onError }: ConsulClientDeps): Client {
  const servers = (purpose: 'rpc' | 'stream') =>
    new ServerList(ports, nodeAddress(agent), secureContext, new DialCounter(purpose))
  const rpc = new RpcClient(servers('rpc'))
  const subscriptions = new Subscriptions({ token: agentToken(agent), servers: servers('stream'), onUpdate, onError })
  let isStopped = false
  repeat(
    () => REBALANCE_MS + jitter(REBALANCE_MS / 2),
    () => isStopped || rpc.rebalance().catch(onError),
    firstShare,
  )
  return {
    views: subscriptions.views,
    call: (method, args, kind) => rpc.call(method, args, kind),
    watch: (service) => subscriptions.add(service),
    stop() {
      isStopped = true
      subscriptions.stop()
      rpc.stop()
    },
  }
}
