/**
 * Handles keyring operations: queries the WAN pool and the local LAN pool, and forwards the request to one server of
 * every other datacenter for its LAN pool. The queries themselves are in core/gossip/key-manager.ts. Source: Consul's
 * agent/consul/internal_endpoint.go.
 */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { KeyOutcome } from '../../../core/gossip/serf.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import type { KeyringRequest, KeyringResponse, KeyringResponses } from '../../../model/cluster/keyring.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { PoolName } from '../../network/gossip/pool.ts'
import type { Pools } from '../../network/gossip/pools.ts'

const OPERATIONS: readonly string[] = ['list', 'install', 'use', 'remove']
const NO_META = { Index: 0, LastContact: 0, KnownLeader: false }

export interface KeyringDeps {
  datacenter: string
  pools: Pick<Pools, 'keys' | 'wan'>
  /** All known datacenters, possibly including the local one. */
  datacenters(): string[]
  call: Caller['call']
}

export async function keyringOperation(
  deps: KeyringDeps,
  args: KeyringRequest,
  authorizer: Authorizer,
): Promise<KeyringResponses> {
  const { datacenter, pools, datacenters, call } = deps
  const local = args.LocalOnly === true
  if (local && args.Operation !== 'list') {
    throw new ConsulError('refused', 'argument error: LocalOnly can only be used for List operations')
  }
  if (!OPERATIONS.includes(args.Operation)) throw new ConsulError('refused', 'Invalid keyring operation')
  requirePermission(authorizer, 'keyring', args.Operation === 'list' ? 'read' : 'write', '')

  const queryPool = async (pool: PoolName): Promise<KeyringResponse> =>
    response(
      await pools.keys(pool, { operation: args.Operation, key: args.Key ?? '', relayFactor: args.RelayFactor ?? 0 }),
      datacenter,
      pool === 'wan',
    )
  if (local || args.Forwarded || pools.wan === undefined) return { ...NO_META, Responses: [await queryPool('lan')] }
  const Responses = [await queryPool('wan'), await queryPool('lan')]
  const others = datacenters().filter((name) => name !== datacenter)
  const remoteReplies = await Promise.all(
    others.map((Datacenter) => call('Internal.KeyringOperation', { ...args, Datacenter, Forwarded: true })),
  )
  return { ...NO_META, Responses: [...Responses, ...remoteReplies.flatMap((reply) => reply.Responses ?? [])] }
}

function response(outcome: KeyOutcome, datacenter: string, wan: boolean): KeyringResponse {
  return {
    WAN: wan,
    Datacenter: datacenter,
    Segment: '',
    Messages: outcome.messages,
    Keys: outcome.keys,
    PrimaryKeys: outcome.primaryKeys,
    NumNodes: outcome.nodes,
    Error: outcome.error,
  }
}
