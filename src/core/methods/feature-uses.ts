/** Recognizes the requests and the stored rows that use a feature of later Consul versions (model/features.ts). */

import type { AclAuthMethod, AclBindingRule, AclRole, AclToken } from '../../model/acl/acl.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { PreparedQuery } from '../../model/catalog/prepared-query.ts'
import type { NodeService } from '../../model/catalog/service.ts'
import { DRAIN_PREFIX } from '../../model/cluster/system-metadata.ts'
import { intentionPermission } from '../../model/config-entries/intentions.ts'
import { type LaterParts, laterParts, laterPartsOf } from '../../model/config-entries/later-uses.ts'
import type { Feature, FeatureUse } from '../../model/features.ts'
import { list, type Version } from '../../model/fields.ts'
import { DEFAULT_RANGES, RANGES_KEY } from '../../model/mesh/virtual-ranges.ts'
import type { Args, Method } from '../../model/rpc.ts'
import type { DeclarationKind } from '../../model/sites/declarations.ts'
import type { TxnOp } from '../../model/txn.ts'
import { hasRoleRules } from '../acl/rules.ts'
import { isTemplate, usesConditions } from '../store/catalog/query-template.ts'
import type { TableName, Tables } from '../store/engine/rows.ts'
import { EXPIRY_CLOCK_KEY } from '../store/kv/expiry-clock.ts'
import { kindPrefix } from '../store/sites/declarations.ts'

export function tokenUse({ Name, TemplatedPolicies, Local }: AclToken): FeatureUse | undefined {
  // A server with names has templated policies too.
  if (Name) return { feature: 'token-names', federated: !Local }
  return TemplatedPolicies?.length ? { feature: 'templated-policies', federated: !Local } : undefined
}

function authMethodUse({ TokenNameFormat, TokenLocality }: AclAuthMethod): FeatureUse | undefined {
  return TokenNameFormat ? { feature: 'token-names', federated: TokenLocality === 'global' } : undefined
}

function roleUse({ TemplatedPolicies }: AclRole): FeatureUse | undefined {
  return TemplatedPolicies?.length ? { feature: 'templated-policies', federated: true } : undefined
}

function bindingRuleUse({ BindType }: Pick<AclBindingRule, 'BindType'>): FeatureUse | undefined {
  if (BindType === 'templated-policy') return { feature: 'templated-policies' }
  return BindType === 'policy' ? { feature: 'policy-bindings' } : undefined
}

export function serviceUse(service: NodeService | null | undefined): FeatureUse | undefined {
  return service?.Ports?.length ? { feature: 'service-ports' } : undefined
}

/** Config entries are replicated to all datacenters. */
export function versionUse([major, minor]: Version): FeatureUse {
  return { feature: `entries-${major}.${minor}` as Feature, federated: true }
}

/** A server with the latest addition in use has the earlier ones too. */
function latestUse({ uses }: LaterParts): FeatureUse | undefined {
  const latest = uses.map(({ since }) => since).sort((a, b) => b[0] - a[0] || b[1] - a[1])[0]
  return latest && versionUse(latest)
}

const entryUse = (entry: { Kind: string }) => latestUse(laterParts(entry))
const ENTRY_USES: RowUses = { 'config-entries': entryUse }
const PERMISSIONS = list(intentionPermission)

const SESSION_CHECK_USE: FeatureUse = { feature: 'session-checks' }

function checkUse(check: HealthCheck | null | undefined): FeatureUse | undefined {
  return check?.Definition?.SessionName ? SESSION_CHECK_USE : undefined
}

function queryUse(query: PreparedQuery): FeatureUse | undefined {
  return isTemplate(query) && usesConditions(query) ? { feature: 'template-conditions' } : undefined
}

const EXPIRY_USE: FeatureUse = { feature: 'kv-expiry' }

/** Only `set` and `cas` store the service of an operation. */
function txnUse({ KV, Check, Service: op }: TxnOp): FeatureUse | undefined {
  if (KV?.ExpireAfter !== undefined) return EXPIRY_USE
  if (Check?.Verb === 'set' || Check?.Verb === 'cas') return checkUse(Check.Check)
  return op?.Verb === 'set' || op?.Verb === 'cas' ? serviceUse(op.Service) : undefined
}

const PEERING_USE: FeatureUse = { feature: 'cluster-peering' }
const historyUse = (): FeatureUse => ({ feature: 'kv-history' })
const AGENTLESS_USE: FeatureUse = { feature: 'agentless' }
const DRAIN_USE: FeatureUse = { feature: 'drains' }
const agentlessUse = () => AGENTLESS_USE

const REQUEST_USES: { readonly [M in Method]?: (args: Args<M>) => FeatureUse | undefined } = {
  'ACL.TokenSet': ({ ACLToken }) => tokenUse(ACLToken),
  'ACL.TokenRotate': () => ({ feature: 'token-rotation' }),
  'ConfigEntry.Apply': ({ Entry }) => entryUse(Entry),
  'Intention.Apply': ({ Intention }) => latestUse(laterPartsOf(PERMISSIONS, Intention?.Permissions)),
  'PreparedQuery.Apply': ({ Op, Query }) => (Op === 'delete' || !Query ? undefined : queryUse(Query)),
  'KVS.Page': () => ({ feature: 'kv-paging' }),
  'KVS.Count': () => ({ feature: 'kv-paging' }),
  'Operator.SetFeatureGate': ({ Enabled }) => (Enabled ? { feature: 'feature-gates' } : undefined),
  'Peering.GenerateToken': () => PEERING_USE,
  'Peering.Establish': () => PEERING_USE,
  'Peering.Write': () => PEERING_USE,
  'ACL.RoleSet': ({ Role }) => roleUse(Role),
  'Catalog.Register': ({ Service, Check, Checks }) =>
    checkUse(Check) ?? Checks?.map(checkUse).find(Boolean) ?? serviceUse(Service),
  'KVS.Apply': ({ ExpireAfter }) => (ExpireAfter === undefined ? undefined : EXPIRY_USE),
  // A server with one of the first two has those after it, and named ports.
  'Txn.Apply': ({ Ops }) => {
    const uses = Ops?.map(txnUse) ?? []
    return [SESSION_CHECK_USE, EXPIRY_USE].find((use) => uses.includes(use)) ?? uses.find(Boolean)
  },
  'ACL.AuthMethodSet': ({ AuthMethod }) => authMethodUse(AuthMethod),
  'Agentless.Renew': agentlessUse,
  'Agentless.Extend': agentlessUse,
  'Agentless.Poll': agentlessUse,
  'Agentless.Monitors': agentlessUse,
  'Agentless.Status': agentlessUse,
  'Agentless.RegisterService': agentlessUse,
  'Agentless.RegisterCheck': agentlessUse,
  'Agentless.Deregister': agentlessUse,
  'Agentless.Maintenance': agentlessUse,
  'Agentless.Instances': agentlessUse,
  // Drains can still be listed and stopped once an older server has joined.
  'Drain.Start': () => DRAIN_USE,
  'Failover.Set': () => ({ feature: 'service-failover', federated: true }),
  'KVS.History': historyUse,
  'KVS.Deleted': historyUse,
  'KVS.GetAt': historyUse,
  'KVS.Changes': historyUse,
  'KVS.Restore': historyUse,
  'KVS.Purge': historyUse,
  'KVS.RetentionList': historyUse,
  'KVS.RetentionApply': historyUse,
  'KVReplication.Apply': ({ Op }) => (Op === 'delete' ? undefined : { feature: 'kv-replication', federated: true }),
  'ACL.BindingRuleSet': ({ BindingRule }) => bindingRuleUse(BindingRule),
  'ACL.CheckAndSet': ({ ACLToken, Role, BindingRule, AuthMethod }) =>
    (AuthMethod ? authMethodUse(AuthMethod) : undefined) ??
    (ACLToken ? tokenUse(ACLToken) : undefined) ??
    (Role ? roleUse(Role) : undefined) ??
    (BindingRule ? bindingRuleUse(BindingRule) : undefined),
}

/** The feature that a request uses, if any. */
export function requestUse<M extends Method>(method: M, args: Args<M>): FeatureUse | undefined {
  return REQUEST_USES[method]?.(args)
}

export type RowUses = { readonly [T in TableName]?: (row: Tables[T]) => FeatureUse | undefined }

const declared = (kind: DeclarationKind, feature: Feature): RowUses => ({
  'system-metadata': ({ Key }) => (Key.startsWith(kindPrefix(kind)) ? { feature } : undefined),
})

/** The tables that can hold each feature, for the warning about a server that joins later. */
export const ROW_USES: Readonly<Record<Feature, RowUses>> = {
  'templated-policies': { 'acl-roles': roleUse, 'acl-tokens': tokenUse, 'acl-binding-rules': bindingRuleUse },
  'policy-bindings': { 'acl-binding-rules': bindingRuleUse },
  'cluster-peering': { peerings: () => PEERING_USE },
  'service-ports': { services: ({ Service }) => serviceUse(Service) },
  'entries-1.17': ENTRY_USES,
  'entries-1.18': ENTRY_USES,
  'entries-1.19': ENTRY_USES,
  'entries-1.20': ENTRY_USES,
  'entries-1.21': ENTRY_USES,
  'entries-1.22': ENTRY_USES,
  'entries-2.0': ENTRY_USES,
  'entries-2.1': ENTRY_USES,
  // The history is not a table (agent/server/older-servers.ts).
  'kv-history': {},
  'kv-expiry': { index: ({ Key }) => (Key === EXPIRY_CLOCK_KEY ? EXPIRY_USE : undefined) },
  'kv-paging': {},
  // Catalog checks may have a definition that nothing runs.
  agentless: {},
  'instance-selection': {},
  'feature-gates': {},
  'token-names': { 'acl-tokens': tokenUse, 'acl-auth-methods': authMethodUse },
  'session-checks': { checks: checkUse },
  'virtual-ip-ranges': {
    'system-metadata': ({ Key, Value }) =>
      Key === RANGES_KEY && Value !== JSON.stringify(DEFAULT_RANGES) ? { feature: 'virtual-ip-ranges' } : undefined,
  },
  'exactly-once': {},
  drains: { 'system-metadata': ({ Key }) => (Key.startsWith(DRAIN_PREFIX) ? DRAIN_USE : undefined) },
  'renewal-batches': {},
  'unsynced-reports': {},
  'unsynced-causes': {},
  'template-conditions': { 'prepared-queries': queryUse },
  'session-creators': {},
  'login-identities': {
    'acl-tokens': ({ LoginIdentity }) => (LoginIdentity ? { feature: 'login-identities' } : undefined),
  },
  'check-updates': {},
  'token-rotation': {},
  'role-rules': { 'acl-policies': ({ Rules }) => (hasRoleRules(Rules) ? { feature: 'role-rules' } : undefined) },
  'service-failover': declared('failover', 'service-failover'),
  'kv-replication': declared('prefix', 'kv-replication'),
  'acl-cas': {},
}
