/**
 * Identifies the commands that delete data. A leader with a nearly full disk accepts only these, to preserve the space
 * that they need.
 */
import type { Command } from '../../model/command.ts'

export function freesSpace({ type, body }: Command): boolean {
  switch (type) {
    case 'KVS':
    case 'Session':
    case 'ConfigEntry':
    case 'Intention':
    case 'PreparedQuery':
    case 'FederationState':
    case 'SystemMetadata':
      return removes(body.Op)
    case 'Txn':
      return (body.Ops ?? []).every(({ KV, Intention, Node, Service, Check, Session }) =>
        [KV?.Verb, Intention?.Op, Node?.Verb, Service?.Verb, Check?.Verb, Session?.Verb].every(
          (verb) => verb === undefined || removes(verb),
        ),
      )
    // Retention rules are small, and lowering them is the way to free the history's space.
    case 'KVHistory':
    case 'Deregister':
    case 'Tombstone':
    case 'ACLTokenDelete':
    case 'ACLPolicyDelete':
    case 'ACLRoleDelete':
    case 'ACLBindingRuleDelete':
    case 'ACLAuthMethodDelete':
    case 'PeeringDelete':
    case 'PeeringTerminateByID':
    case 'PeeringTrustBundleDelete':
      return true
    default:
      return false
  }
}

const removes = (op: string): boolean => op.startsWith('delete') || op === 'destroy'
