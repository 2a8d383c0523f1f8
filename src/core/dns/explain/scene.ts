/** What an explanation is made from, and the requests that it yields. */

import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { DnsAgent } from '../../../model/catalog/dns-explanation.ts'
import type { Args, Method, Reply } from '../../../model/rpc.ts'
import type { Query, ResolverEnv } from '../task.ts'
import type { Zone } from '../zone.ts'

export type Resource = 'service' | 'node'

/** A token's permissions in the agent's datacenter. */
export interface Reader {
  mayRead(resource: Resource, name: string): boolean
  readsAll(resource: Resource): boolean
}

export interface Scene {
  zone: Zone
  env: ResolverEnv & { keepsSource: true }
  agent: DnsAgent
  /** The token of who asks. The explanation has nothing that it may not read. */
  caller: Reader & { secret: string }
  /** The token that DNS uses; undefined without ACLs. */
  dns: Reader | undefined
  /** The services that are registered with the agent. */
  local: readonly NodeService[]
  /** How many instances of each group to list. */
  listedMax: number
}

type ExplainMethod =
  | 'Health.ServiceNodes'
  | 'Catalog.NodeServices'
  | 'Catalog.ListNodes'
  | 'Catalog.ListServices'
  | 'Catalog.ListDatacenters'
  | 'PreparedQuery.Execute'
  | 'PreparedQuery.Explain'
  | 'PreparedQuery.List'

/** `Resolve` wants the `Answer` that the agent's DNS server gives, with `keepsSource`. The others are RPCs. */
export type ExplainRequest =
  { method: 'Resolve'; query: Query } | { [M in ExplainMethod]: { method: M; args: Args<M> } }[ExplainMethod]

/** It yields nothing at the end of a time slice. A failed RPC is thrown into it as a `ConsulError`. */
export type Explaining<T> = Generator<ExplainRequest | undefined, T, unknown>

export function* callRpc<M extends ExplainMethod & Method>(method: M, args: Args<M>): Explaining<Reply<M>> {
  return (yield { method, args } as ExplainRequest) as Reply<M>
}
