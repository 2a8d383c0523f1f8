/** Selects the variants of the RPC methods that the configuration calls for. */
import { aclDisabledMethods } from '../../core/methods/acl/acl.ts'
import { tokenReadMethods } from '../../core/methods/acl/token.ts'
import { sharedNodeMethods } from '../../core/methods/catalog/shared-node.ts'
import { methods as allMethods } from '../../core/methods/index.ts'
import { kvChangesMethods } from '../../core/methods/kv/changes.ts'
import { treeHistoryMethods } from '../../core/methods/kv/history.ts'
import { keyListPolicyMethods } from '../../core/methods/kv/kv.ts'
import { kvPageMethods } from '../../core/methods/kv/page.ts'
import { connectDisabledMethods } from '../../core/methods/mesh/connect-ca.ts'
import { failoverUpdates } from '../../core/methods/sites/failover.ts'
import type { MethodTable } from '../../core/methods/table.ts'
import type { Host } from '../../host/host.ts'
import { tokenOfAuthorizer } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

export function methodTable(config: RuntimeConfig, host: Pick<Host, 'date'>): MethodTable {
  const { datacenter, nodeName } = config
  return {
    ...allMethods,
    ...(!config.connect.enabled && connectDisabledMethods),
    ...(config.acl.enabled
      ? tokenReadMethods({ ...config.acl, datacenter, nodeName, now: host.date, tokenOf: tokenOfAuthorizer })
      : aclDisabledMethods),
    'Failover.Updates': failoverUpdates(config.acl.enabled),
    ...(config.acl.keyListPolicy && keyListPolicyMethods),
    ...(config.acl.keyListPolicy && treeHistoryMethods(true)),
    ...(config.acl.keyListPolicy && kvPageMethods(true)),
    ...sharedNodeMethods(config.agentless.agentApi ? config.agentless.nodeName : undefined),
    ...kvChangesMethods({ needsList: config.acl.keyListPolicy, retainsByDefault: config.dev }),
  }
}
