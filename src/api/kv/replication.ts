/** Prefixes that the primary datacenter's KV store shares with all others. A Proconsul extension. */
import type { KVReplication } from '../../model/sites/kv-replication.ts'
import { type Caller, decodeJson, escapePath, expectOk, type Reply, type RequestOptions } from '../transport/client.ts'
import { requireFeature } from '../transport/features.ts'

export type { KVConflict, KVReplication, KVReplicationState, KVSetAside } from '../../model/sites/kv-replication.ts'

export interface KVReplications {
  /** The declared prefixes, with their state in one datacenter. It does not block. */
  list(options?: RequestOptions): Promise<Reply<KVReplication[]>>
  /**
   * Declares a prefix for all datacenters, unless it is declared.
   * @throws ApiError with the status 400 for an empty or reserved prefix, and 409 if it overlaps a declared one
   */
  set(prefix: string, options?: RequestOptions): Promise<void>
  /** The copies become ordinary keys. @returns false if the prefix is not declared */
  delete(prefix: string, options?: RequestOptions): Promise<boolean>
}

/** Each call first asks for the feature, since an agent without the endpoints responds with 404. */
export function makeKVReplications(caller: Caller): KVReplications {
  async function change(method: 'PUT' | 'DELETE', prefix: string, options?: RequestOptions): Promise<boolean> {
    await requireFeature(caller, 'kv-replication', options)
    return decodeJson(expectOk(await caller.send(method, `/v1/kv-replication/${escapePath(prefix)}`, options)))
  }
  return {
    async list(options) {
      await requireFeature(caller, 'kv-replication', options)
      return caller.read('/v1/kv-replications', options)
    },
    async set(prefix, options) {
      await change('PUT', prefix, options)
    },
    delete: (prefix, options) => change('DELETE', prefix, options),
  }
}
