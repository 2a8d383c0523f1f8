/** Validates changes by making them on a copy of the cluster's definitions, with the servers' own methods. */
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import { seededRandom, uuid } from '../../../base/random.ts'
import { drain } from '../../../base/slices.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { validateNewRules } from '../../../core/acl/rules.ts'
import { aclLoginMethods } from '../../../core/methods/acl/login.ts'
import { aclPolicyMethods, aclRoleMethods } from '../../../core/methods/acl/policy.ts'
import { preparedQueryMethods } from '../../../core/methods/catalog/prepared-query.ts'
import { configEntryMethods } from '../../../core/methods/mesh/config-entry.ts'
import { failoverMethods } from '../../../core/methods/sites/failover.ts'
import { kvReplicationMethods } from '../../../core/methods/sites/kv-replication.ts'
import type { Env, Proposed } from '../../../core/methods/table.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import { declareCommand } from '../../../core/store/sites/declarations.ts'
import { makeStore, type Store } from '../../../core/store/store.ts'
import { emptyNameRules, emptyNameText, unknownRuleWords } from '../../../model/acl/rule-words.ts'
import type { Command } from '../../../model/command.ts'
import { hasOnlyZeroWeights } from '../../../model/config-entries/gateway-routes.ts'
import type { Method } from '../../../model/rpc.ts'
import type { ServiceFailover } from '../../../model/sites/declarations.ts'
import { rowOf } from './definitions.ts'
import type { Manifest } from './desired.ts'
import { type Change, type Definition, hasPrefix, type Item, type Key, KINDS } from './items.ts'
import { KEYS_FILE, MANIFEST_FILE } from './paths.ts'
import type { Plan } from './plan.ts'
import { type Problem, problemIn, problemOf } from './problems.ts'
import { syntaxProblem } from './syntax.ts'

/** Checks the new value of each key. */
export function valueProblems({ changes, secretPrefixes }: Plan, manifest: Manifest): Problem[] {
  const keys = changes.map(({ after }) => after).filter((after): after is Key => after?.kind === 'key')
  return keys.flatMap((key) => {
    const found = hasPrefix(key.name, manifest.uncheckedPrefixes) ? undefined : syntaxProblem(key)
    if (found === undefined) return []
    const message = `invalid ${found.format}${hasPrefix(key.name, secretPrefixes) ? '' : `: ${found.reason}`}`
    const remedy = `To store it as it is, add the key to kv_unchecked in ${MANIFEST_FILE}`
    if (key.source?.file !== KEYS_FILE)
      return [{ file: key.source?.file, line: found.line, message: `${message}. ${remedy}` }]
    return [problemOf(key, `has ${message}, in line ${found.line} of its value. ${remedy}`)]
  })
}

/**
 * Checks each new definition. Config entries are checked against each other in order.ts.
 * @param datacenters those that a failover may name
 */
export function definitionProblems(
  changes: readonly Change[],
  stored: readonly Item[],
  validateKeyPair: Env['validateKeyPair'],
  datacenters: string[] = [],
): Problem[] {
  const written = changes.flatMap(({ after }) => (after === undefined || after.kind === 'key' ? [] : [after]))
  written.sort((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
  const replaced = new Set(changes.map(({ before }) => before?.id))
  // The servers validate only rules that change.
  const withStoredRules = new Set(
    changes.flatMap(({ before, after }) =>
      before?.kind === 'policy' && after?.kind === 'policy' && before.fields.Rules === after.fields.Rules ? after : [],
    ),
  )
  const store = makeStore(memoryRows())
  // What is replaced is left out, so that every write creates. Only an auth method's old version matters, for its type.
  store.restore(1, (txn) => {
    for (const item of stored) {
      if (item.kind === 'auth-method') txn.put('acl-auth-methods', rowOf(item.kind, item.fields))
      if (item.kind !== 'policy' || replaced.has(item.id)) continue
      txn.put('acl-policies', rowOf(item.kind, { ...item.fields, ID: item.stored?.uuid }))
    }
  })
  const declare = (command: Command) => store.apply(store.applied + 1, command)
  const grant = { ID: '', Secret: '' }
  for (const item of stored) {
    // A failover may keep a datacenter that has since been lost.
    if (item.kind === 'failover') declare(declareCommand('', 'failover', item.name, { ...failoverOf(item), ...grant }))
    if (item.kind === 'replicated-prefix' && !replaced.has(item.id))
      declare(declareCommand('', 'prefix', item.name, { Prefix: item.name, ...grant }))
  }
  const random = seededRandom(1)
  const env: Env = {
    now: 0,
    datacenter: 'dc1',
    datacenters: () => datacenters,
    node: '',
    uuid: () => uuid(random),
    lockDelayed: () => false,
    tryOut: (commands) => store.tryOut(commands),
    validateKeyPair,
  }
  return written.flatMap((definition) => {
    try {
      rehearse(store, definition, env)
      // After the write, so that invalid rules do not also fail every role that names the policy.
      if (definition.kind === 'policy' && !withStoredRules.has(definition))
        drain(validateNewRules(String(definition.fields.Rules ?? '')))
      return []
    } catch (error) {
      return [problemIn(definition.source!, messageOf(error), 'Rules')]
    }
  })
}

/** What the servers accept in a valid definition, and then do not treat as it is written. */
export function definitionWarnings({ after }: Change): string[] {
  if (after === undefined || after.kind === 'key') return []
  const warnings: string[] = []
  if (after.kind === 'policy') {
    for (const { word } of unknownRuleWords(String(after.fields.Rules ?? '')))
      warnings.push(`${quoteGo(word)} is unknown in the rules, and has no effect`)
    for (const rule of emptyNameRules(String(after.fields.Rules ?? ''))) warnings.push(emptyNameText(rule))
  }
  if (after.kind === 'config' && hasOnlyZeroWeights(rowOf(after.kind, after.fields))) {
    warnings.push('weights that are all 0 are stored as 1, unless the servers have proconsul.keep_zero_route_weights')
  }
  return warnings.map((warning) => `${after.source?.file}: ${warning}`)
}

/** @throws Error with the servers' reason */
function rehearse(store: Store, definition: Definition, env: Env): void {
  const proposal = store.read((txn) => propose(txn, definition, env))
  if (definition.kind === 'config' || !('command' in proposal)) return
  const { result } = store.apply(store.applied + 1, proposal.command)
  if (result.kind === 'failed') throw new Error(result.message)
}

function failoverOf({ kind, fields }: Definition): ServiceFailover {
  const row = rowOf<ServiceFailover>(kind, fields)
  return { ...row, Datacenters: row.Datacenters ?? [], Tags: row.Tags ?? [] }
}

function propose(txn: ReadTxn, definition: Definition, env: Env): Proposed<Method> {
  const { kind, name, fields } = definition
  const row = <Row>() => rowOf<Row>(kind, fields)
  const { datacenter: Datacenter } = env
  switch (kind) {
    case 'policy':
      return aclPolicyMethods['ACL.PolicySet'].propose(txn, { Datacenter, Policy: row() }, allowAll, env, undefined)
    case 'role':
      return aclRoleMethods['ACL.RoleSet'].propose(txn, { Datacenter, Role: row() }, allowAll, env)
    case 'auth-method':
      return aclLoginMethods['ACL.AuthMethodSet'].propose(txn, { Datacenter, AuthMethod: row() }, allowAll, env)
    case 'binding-rule':
      return aclLoginMethods['ACL.BindingRuleSet'].propose(txn, { Datacenter, BindingRule: row() }, allowAll, env)
    case 'config':
      return configEntryMethods['ConfigEntry.Apply'].propose(
        txn,
        { Datacenter, Op: 'upsert', Entry: row() },
        allowAll,
        env,
      )
    case 'failover':
      // A server counts its own datacenter as known.
      return failoverMethods['Failover.Set'].propose(txn, { Datacenter, ...failoverOf(definition) }, allowAll, {
        ...env,
        datacenter: env.datacenters?.()[0] ?? Datacenter,
      })
    case 'replicated-prefix':
      return kvReplicationMethods['KVReplication.Apply'].propose(
        txn,
        { Datacenter, Op: 'set', Prefix: name },
        allowAll,
        env,
      )
    case 'query':
      // The token may be a placeholder that only `apply` can resolve.
      return preparedQueryMethods['PreparedQuery.Apply'].propose(
        txn,
        { Datacenter, Op: 'create', Query: rowOf(kind, { ...fields, Token: '' }) },
        allowAll,
        env,
      )
  }
}
