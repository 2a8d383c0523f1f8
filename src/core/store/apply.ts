/** Dispatches each Raft log command to the function that applies it. */

import { unreachable } from '../../base/assert.ts'
import { drain, type Slices } from '../../base/slices.ts'
import type { Index } from '../../base/text/units.ts'
import { KEEP_LISTED_SERVICES } from '../../model/cluster/system-metadata.ts'
import type { Command, Result } from '../../model/command.ts'
import {
  applyAuthMethodDelete,
  applyAuthMethodSet,
  applyBindingRuleDelete,
  applyBindingRuleSet,
  applyBootstrap,
  applyLegacyAcl,
  applyPolicyDelete,
  applyPolicySet,
  applyRoleDelete,
  applyRoleSet,
  applyTokenDelete,
  applyTokenSet,
} from './acl/acl.ts'
import { applyAutopilot } from './autopilot.ts'
import { applyDeregister, applyRegister } from './catalog/catalog.ts'
import { applyCoordinates } from './catalog/coordinate.ts'
import { applyPreparedQuery } from './catalog/prepared-query.ts'
import type { WriteTxn } from './engine/rows.ts'
import { applyKVS, reapTombstones } from './kv/kv.ts'
import { applySession } from './kv/session.ts'
import { applyEntryInSlices } from './mesh/config-entry.ts'
import { applyConnectCA, applyConnectCALeaf } from './mesh/connect-ca.ts'
import { applyFederationState } from './mesh/federation-state.ts'
import { convertListedServices } from './mesh/gateway-services.ts'
import { applyIntention } from './mesh/intention.ts'
import { applyManualVirtualIps } from './mesh/virtual-ip.ts'
import {
  applyPeeringDelete,
  applyPeeringSecrets,
  applyPeeringTerminate,
  applyPeeringWrite,
  applyTrustBundleDelete,
  applyTrustBundleWrite,
} from './peering/peering.ts'
import { applyResource } from './peering/resource.ts'
import { raiseFailoverIndexes } from './sites/failover.ts'
import { applySystemMetadata } from './system-metadata.ts'
import { applyTxn } from './txn.ts'

/** Like `applyCommand`, in steps. */
export function* commandSteps(txn: WriteTxn, index: Index, command: Command): Slices<Result> {
  const outcome = startCommand(txn, index, command)
  return 'kind' in outcome ? outcome : yield* outcome
}

/** If the result is a failure, the store rolls back whatever the command has written. */
export function applyCommand(txn: WriteTxn, index: Index, command: Command): Result {
  const outcome = startCommand(txn, index, command)
  return 'kind' in outcome ? outcome : drain(outcome)
}

/** @returns the steps of a command that can touch any number of rows. Those neither read nor write the KV history */
export function startCommand(txn: WriteTxn, index: Index, command: Command): Result | Slices<Result> {
  switch (command.type) {
    case 'KVS':
      return applyKVS(txn, index, command.body)
    case 'Register':
      return applyRegister(txn, index, command.body)
    case 'Deregister':
      return applyDeregister(txn, index, command.body)
    case 'Session':
      return applySession(txn, index, command.body)
    case 'Tombstone':
      if (command.body.Op !== 'reap') {
        return { kind: 'failed', message: `Invalid Tombstone operation '${String(command.body.Op)}'` }
      }
      return reapTombstones(txn, command.body.ReapIndex)
    case 'CoordinateBatchUpdate':
      return applyCoordinates(txn, index, command.body)
    case 'PreparedQuery':
      return applyPreparedQuery(txn, index, command.body, command.isUnvalidated)
    case 'Txn':
      return applyTxn(txn, index, command.body)
    case 'Autopilot':
      return applyAutopilot(txn, index, command.body)
    case 'ACL':
      return applyLegacyAcl(txn, index, command.body)
    case 'ACLBootstrap':
      return applyBootstrap(txn, index, command.body)
    case 'ACLTokenSet':
      return applyTokenSet(txn, index, command.body)
    case 'ACLTokenDelete':
      return applyTokenDelete(txn, index, command.body.TokenIDs)
    case 'ACLPolicySet':
      return applyPolicySet(txn, index, command.body)
    case 'ACLPolicyDelete':
      return applyPolicyDelete(txn, index, command.body.PolicyIDs)
    case 'ACLRoleSet':
      return applyRoleSet(txn, index, command.body)
    case 'ACLRoleDelete':
      return applyRoleDelete(txn, index, command.body.RoleIDs)
    case 'ACLBindingRuleSet':
      return applyBindingRuleSet(txn, index, command.body.BindingRules)
    case 'ACLBindingRuleDelete':
      return applyBindingRuleDelete(txn, index, command.body.BindingRuleIDs)
    case 'ACLAuthMethodSet':
      return applyAuthMethodSet(txn, index, command.body.AuthMethods)
    case 'ACLAuthMethodDelete':
      return applyAuthMethodDelete(txn, index, command.body.AuthMethodNames)
    case 'Intention':
      return applyIntention(txn, index, command.body)
    case 'ConnectCA':
      return applyConnectCA(txn, index, command.body)
    case 'ConnectCALeaf':
      return applyConnectCALeaf(index, command.body)
    case 'ConfigEntry':
      return applyEntryInSlices(txn, index, command.body, command.isUnvalidated)
    case 'FederationState':
      return applyFederationState(txn, index, command.body)
    case 'SystemMetadata': {
      const result = applySystemMetadata(txn, index, command.body)
      if (command.body.Entry?.Key === KEEP_LISTED_SERVICES) convertListedServices(txn, index)
      raiseFailoverIndexes(txn, index, command.body.Entry?.Key ?? '')
      return result
    }
    case 'PeeringWrite':
      return applyPeeringWrite(txn, index, command.body)
    case 'PeeringDelete':
      return applyPeeringDelete(txn, index, command.body.Name)
    case 'PeeringTerminateByID':
      return applyPeeringTerminate(txn, index, command.body.ID)
    case 'PeeringTrustBundleWrite':
      return applyTrustBundleWrite(txn, index, command.body.PeeringTrustBundle)
    case 'PeeringTrustBundleDelete':
      return applyTrustBundleDelete(txn, index, command.body.Name)
    case 'PeeringSecretsWrite':
      return applyPeeringSecrets(txn, command.body)
    case 'Resource':
      return applyResource(txn, index, command.body)
    case 'ManualVirtualIPs':
      return applyManualVirtualIps(txn, index, command.body)
    case 'KVHistory':
    case 'KVRestore':
      throw new Error(`${command.type} is applied in slices`)
    default:
      return unreachable(command)
  }
}
