/** The complete RPC method table. */

import { SHARED_NODE_DEFAULT } from '../../model/catalog/shared-node.ts'
import { aclMethods } from './acl/acl.ts'
import { agentlessMethods } from './catalog/agentless.ts'
import { catalogMethods } from './catalog/catalog.ts'
import { coordinateMethods } from './catalog/coordinate.ts'
import { drainMethods } from './catalog/drain.ts'
import { healthMethods } from './catalog/health.ts'
import { healthHistoryMethods } from './catalog/health-history.ts'
import { internalMethods } from './catalog/internal.ts'
import { preparedQueryMethods } from './catalog/prepared-query.ts'
import { sharedNodeMethods } from './catalog/shared-node.ts'
import { eventMethods } from './cluster/event.ts'
import { operatorMethods } from './cluster/operator.ts'
import { statusMethods } from './cluster/status.ts'
import { kvChangesMethods } from './kv/changes.ts'
import { kvHistoryMethods } from './kv/history.ts'
import { kvMethods } from './kv/kv.ts'
import { kvPageMethods } from './kv/page.ts'
import { sessionMethods } from './kv/session.ts'
import { configEntryMethods } from './mesh/config-entry.ts'
import { connectCaMethods } from './mesh/connect-ca.ts'
import { discoveryChainMethods } from './mesh/discovery-chain.ts'
import { federationStateMethods } from './mesh/federation-state.ts'
import { intentionMethods } from './mesh/intention.ts'
import { proxyQueryMethods } from './mesh/proxy-queries.ts'
import { virtualIpMethods } from './mesh/virtual-ip.ts'
import { exportedServicesMethods } from './peering/exported-services.ts'
import { peeringMethods } from './peering/peering.ts'
import { peeringSecretMethods } from './peering/secrets.ts'
import { declarationMethods } from './sites/declarations.ts'
import { failoverMethods } from './sites/failover.ts'
import { kvReplicationMethods } from './sites/kv-replication.ts'
import type { MethodTable } from './table.ts'
import { txnMethods } from './txn/txn.ts'

export const methods: MethodTable = {
  ...aclMethods,
  ...kvMethods,
  ...kvHistoryMethods,
  ...kvPageMethods(false),
  ...kvChangesMethods(),
  ...kvReplicationMethods,
  ...catalogMethods,
  ...agentlessMethods,
  ...drainMethods,
  ...declarationMethods,
  ...failoverMethods,
  ...healthMethods,
  ...healthHistoryMethods(),
  'History.List': { kind: 'handler' },
  'History.Notify': { kind: 'handler' },
  'History.Status': { kind: 'handler' },
  ...sharedNodeMethods(SHARED_NODE_DEFAULT),
  ...sessionMethods,
  ...statusMethods,
  ...eventMethods,
  ...configEntryMethods,
  ...intentionMethods,
  ...connectCaMethods,
  ...discoveryChainMethods,
  ...federationStateMethods,
  ...coordinateMethods,
  ...operatorMethods,
  ...txnMethods,
  ...preparedQueryMethods,
  ...peeringMethods,
  ...peeringSecretMethods,
  ...exportedServicesMethods,
  ...internalMethods,
  ...proxyQueryMethods,
  ...virtualIpMethods,
}
