/** The complete RPC method table. */

import { aclMethods } from './acl.ts'
import { catalogMethods } from './catalog.ts'
import { configEntryMethods } from './config-entry.ts'
import { connectCaMethods } from './connect-ca.ts'
import { coordinateMethods } from './coordinate.ts'
import { discoveryChainMethods } from './discovery-chain.ts'
import { eventMethods } from './event.ts'
import { exportedServicesMethods } from './exported-services.ts'
import { federationStateMethods } from './federation-state.ts'
import { healthMethods } from './health.ts'
import { healthHistoryMethods } from './health-history.ts'
import { intentionMethods } from './intention.ts'
import { internalMethods } from './internal.ts'
import { kvMethods } from './kv.ts'
import { kvChangesMethods } from './kv-changes.ts'
import { kvHistoryMethods } from './kv-history.ts'
import { kvPageMethods } from './kv-page.ts'
import { operatorMethods } from './operator.ts'
import { peeringMethods } from './peering.ts'
import { peeringSecretMethods } from './peering-secrets.ts'
import { preparedQueryMethods } from './prepared-query.ts'
import { proxyQueryMethods } from './proxy-queries.ts'
import { sessionMethods } from './session.ts'
import { statusMethods } from './status.ts'
import type { MethodTable } from './table.ts'
import { txnMethods } from './txn.ts'
import { virtualIpMethods } from './virtual-ip.ts'

export const methods: MethodTable = {
  ...aclMethods,
  ...kvMethods,
  ...kvHistoryMethods,
  ...kvPageMethods(false),
  ...kvChangesMethods(),
  ...catalogMethods,
  ...healthMethods,
  ...healthHistoryMethods(),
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
