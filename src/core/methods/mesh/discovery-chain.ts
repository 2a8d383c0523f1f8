/** RPC method for discovery chains. Source: Consul's agent/consul/discovery_chain_endpoint.go. */

import { CHAIN_NAME_LENGTH_MAX } from '../../../base/limits/table.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { compileChainInSteps, DEFAULT_NAMESPACE } from '../../discovery-chain/discovery-chain.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { CA_CONFIG_KEY, configKey, serviceNamePrefix } from '../../store/engine/tables.ts'
import { watchOnlyEntriesRead } from '../../store/engine/watch.ts'
import { CHAIN_KINDS, chainEntries } from '../../store/mesh/chain-entries.ts'
import { CONFIG_INDEX_KEY } from '../../store/mesh/config-entry.ts'
import { addressOf, rangesIndex, virtualIp } from '../../store/mesh/virtual-ip.ts'
import { readIndex } from '../../store/read-indexes.ts'
import { limitName } from '../catalog/repetition-limits.ts'
import { refused, requirePermission } from '../errors.ts'
import { type MethodTable, sliced } from '../table.ts'
import { authorizeServiceRead } from './stored-names.ts'

/**
 * Placeholder cluster ID until the CA is initialized. Target names derived from it cannot be dialed, but the chain can
 * be inspected.
 */
const NO_CLUSTER_ID = '00000000-0000-0000-0000-000000000000'

/**
 * Used if the request names no datacenter. Otherwise the request's datacenter is the server's own, since a server
 * executes no other requests.
 */
const DEFAULT_DATACENTER = 'dc1'

export const discoveryChainMethods = {
  'DiscoveryChain.Get': sliced<'DiscoveryChain.Get'>(function* (txn, args, authorizer) {
    watchOnlyEntriesRead(txn)
    limitChainName(txn, authorizer, args.Name)
    authorizeServiceRead(txn, authorizer, args.Name)
    if (args.Name === '') throw refused('Must provide service name')
    limitName('Datacenter', args.EvaluateInDatacenter ?? '')
    limitName('OverrideMeshGateway.Mode', args.OverrideMeshGateway?.Mode ?? '')
    const Index = Math.max(
      rangesIndex(txn),
      txn.tableIndex(CONFIG_INDEX_KEY),
      readIndex(txn, 'virtual IP', args.Name),
      readIndex(txn, 'trust domain', ''),
    )
    const datacenter = args.Datacenter || DEFAULT_DATACENTER
    const clusterId = txn.get('ca-config', CA_CONFIG_KEY)?.ClusterID || NO_CLUSTER_ID
    const request = {
      service: args.Name,
      namespace: DEFAULT_NAMESPACE,
      datacenter: args.EvaluateInDatacenter || datacenter,
      useInDatacenter: datacenter,
      trustDomain: `${clusterId}.consul`.toLowerCase(),
      overrideMeshGateway: args.OverrideMeshGateway,
      overrideProtocol: args.OverrideProtocol,
      overrideConnectTimeout: args.OverrideConnectTimeout,
    }
    const Chain = yield* compileChainInSteps(request, chainEntries(txn, args.Name))
    const row = virtualIp(txn, args.Name)
    if (row === undefined) return { Index, Chain }
    const ManualVirtualIPs = row.ManualIPs ?? []
    const AutoVirtualIPs = [addressOf(txn, row), addressOf(txn, row, 'v6')].filter(Boolean)
    return { Index, Chain: { ...Chain, AutoVirtualIPs, ManualVirtualIPs } }
  }),
} satisfies Partial<MethodTable>

/**
 * A chain repeats the name about ten times. An earlier version may have stored a service or entry with a longer one.
 */
function limitChainName(txn: ReadTxn, authorizer: Authorizer, name: string): void {
  if (name.length <= CHAIN_NAME_LENGTH_MAX) return
  requirePermission(authorizer, 'service', 'read', name)
  const [instance] = txn.by('services-by-name', serviceNamePrefix(name))
  const hasEntry = ['service-defaults', ...CHAIN_KINDS].some((Kind) => txn.get('config-entries', configKey(Kind, name)))
  if (instance === undefined && !hasEntry)
    throw refused(`The service name of a discovery chain is longer than ${CHAIN_NAME_LENGTH_MAX} characters`)
}
