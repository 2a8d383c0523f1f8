/** Drains, which take instances and nodes out of service through any agent. A Proconsul extension. */
import type { Drain } from '../../model/catalog/drain.ts'
import {
  type Caller,
  decodeJson,
  expectOk,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'
import { requireFeature } from '../transport/features.ts'

export type { Drain } from '../../model/catalog/drain.ts'

/** `Node` alone drains the whole node. Otherwise, each field narrows a selection of the instances that exist now. */
export interface DrainRequest {
  Node?: string
  ServiceName?: string
  ServiceID?: string
  Tag?: string
  Reason: string
  Author?: string
  /** How long the drain lasts, such as "2h". By default, until it is stopped. */
  Duration?: string
  /** Drains even the last healthy instance, or a target that is named in full and is not in the catalog now. */
  Force?: boolean
  /** Only reports what would be drained. */
  DryRun?: boolean
}

export interface StartedDrains {
  /** One for each instance or node. */
  Drains: Drain[]
  /** For a dry run: the services that would lose their last healthy instance, with "" for unreadable ones. */
  LastHealthy: string[]
}

export interface Drains {
  /** @throws ApiError with the status 409 if it needs `Force`, and 404 if nothing matches */
  start(request: DrainRequest, options?: RequestOptions): Promise<StartedDrains>
  list(options?: ReadOptions & { node?: string; service?: string }): Promise<Reply<Drain[]>>
  /** @returns false if there is no such drain */
  stop(id: string, options?: RequestOptions): Promise<boolean>
}

/** Each call first asks for the feature, since an agent without the endpoints responds with 404 too. */
export function makeDrains(caller: Caller): Drains {
  return {
    async start(request, options) {
      await requireFeature(caller, 'drains', options)
      return decodeJson(expectOk(await caller.send('POST', '/v1/drains', options, {}, JSON.stringify(request))))
    },
    async list(options) {
      await requireFeature(caller, 'drains', options)
      return caller.read('/v1/drains', options, { node: options?.node, service: options?.service })
    },
    async stop(id, options) {
      await requireFeature(caller, 'drains', options)
      const response = await caller.send('DELETE', `/v1/drains/${encodeURIComponent(id)}`, options)
      if (response.status === 404) return false
      expectOk(response)
      return true
    },
  }
}
