/** The services whose plain lookups fail over to other datacenters. A Proconsul extension. */
import type { ListedFailover } from '../../model/sites/failover.ts'
import { type Caller, expectOk, type ReadOptions, type Reply, type RequestOptions } from '../transport/client.ts'
import { requireFeature } from '../transport/features.ts'

export type { ServiceFailover } from '../../model/sites/declarations.ts'
export type { FailedOver, ListedFailover } from '../../model/sites/failover.ts'

/** It has either `Datacenters` or `Nearest`. */
export interface FailoverRequest {
  Service: string
  /** The targets in order of preference. A datacenter skips itself. */
  Datacenters?: string[]
  /** The targets are all other datacenters, by round-trip time. */
  Nearest?: boolean
  /** Lookups with these tags fail over too. */
  Tags?: string[]
}

export interface Failovers {
  /** The declarations, with their state in the datacenter that is asked. */
  list(options?: ReadOptions & { service?: string }): Promise<Reply<ListedFailover[]>>
  /** Declares a failover for all datacenters, or replaces the one that the service has. */
  set(declaration: FailoverRequest, options?: RequestOptions): Promise<void>
  /** @returns false if the service has none */
  delete(service: string, options?: RequestOptions): Promise<boolean>
}

const pathOf = (service: string) => `/v1/failover/${encodeURIComponent(service)}`

/** Each call first asks for the feature, since an agent without the endpoints responds with 404 too. */
export function makeFailovers(caller: Caller): Failovers {
  return {
    async list(options) {
      await requireFeature(caller, 'service-failover', options)
      return caller.read('/v1/failovers', options, { service: options?.service })
    },
    async set({ Service, Datacenters, Nearest, Tags }, options) {
      await requireFeature(caller, 'service-failover', options)
      expectOk(await caller.send('PUT', pathOf(Service), options, {}, JSON.stringify({ Datacenters, Nearest, Tags })))
    },
    async delete(service, options) {
      await requireFeature(caller, 'service-failover', options)
      const response = await caller.send('DELETE', pathOf(service), options)
      if (response.status === 404) return false
      expectOk(response)
      return true
    },
  }
}
