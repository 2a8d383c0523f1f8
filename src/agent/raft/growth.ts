/**
 * Refuses proposals that grow the state while memory is full. Deletions, the cluster's own bookkeeping and updates of
 * existing rows, such as health changes and revoked permissions, still commit.
 */
import type { Limit, ReportLimit } from '../../base/limits/limits.ts'
import { onlySetsSerfHealth } from '../../core/leader/reconcile.ts'
import { onlyChangesUnsyncedChecks } from '../../core/leader/unsynced.ts'
import type { ReadTxn, TableName, Tables } from '../../core/store/engine/rows.ts'
import { checkKey, configKey, kvKey, nodeKey, serviceKey, TABLES } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Command, CommandType, Result } from '../../model/command.ts'
import { ConsulError, ERRORS } from '../../model/errors.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import type { TxnOp } from '../../model/txn.ts'
import type { MemoryWatch, Pressure } from '../telemetry/memory.ts'
import { freesSpace } from './frees-space.ts'
import type { Stage } from './stages.ts'

/**
 * Commands that are always allowed: they write few rows, and a new leader needs them to establish leadership and to
 * sign certificates.
 */
const BOOKKEEPING = new Set<CommandType>([
  'Autopilot',
  'ACLBootstrap',
  'ConnectCA',
  'ConnectCALeaf',
  'CoordinateBatchUpdate',
  'FederationState',
  'SystemMetadata',
])

/** How much an existing KV value may grow: a counter or a timestamp may gain a few digits. */
const VALUE_GROWTH_BYTES_MAX = 64

const REFUSAL = `${ERRORS['memory-full'].text} and refuses writes that grow the state: delete data, or give the servers more memory`

const MEMORY_LIMIT: Limit = { name: 'proconsul.memory_limit_mb', message: REFUSAL }

export function limitGrowth(store: Pick<Store, 'read'>, memory: MemoryWatch, report: ReportLimit): Stage {
  return (write, next) => {
    const pressure = memory.pressure()
    if (pressure === 'normal' || store.read((txn) => isAllowed(txn, write.command, pressure))) return next(write)
    report(MEMORY_LIMIT, { command: write.command.type })
    return Promise.reject(new ConsulError('memory-full', REFUSAL))
  }
}

/** For a task with many writes, whose updates and deletions must go on after an addition was refused. */
export async function resultOrMemoryFull(write: Promise<{ result: Result }>): Promise<Result | ConsulError> {
  try {
    return (await write).result
  } catch (error) {
    if (error instanceof ConsulError && error.code === 'memory-full') return error
    throw error
  }
}

export function isAllowed(txn: ReadTxn, command: Command, pressure: Pressure): boolean {
  if (pressure === 'normal' || pressure === 'high') return true
  if (freesSpace(command) || BOOKKEEPING.has(command.type)) return true
  // Otherwise the instances of a dead node would stay in DNS. It is at most one small row for each node.
  if (command.type === 'Register' && onlySetsSerfHealth(txn, command.body)) return true
  if (onlyChangesUnsyncedChecks(command)) return true
  return pressure === 'full' && onlyUpdates(txn, command)
}

function onlyUpdates(txn: ReadTxn, { type, body }: Command): boolean {
  switch (type) {
    case 'KVS':
      return fitsKey(txn, body.DirEnt)
    case 'Register':
      return isRegistered(txn, body)
    case 'Txn':
      return (body.Ops ?? []).every((op) => addsNothing(txn, op))
    case 'ConfigEntry':
      return body.Entry !== null && has(txn, 'config-entries', configKey(body.Entry.Kind, body.Entry.Name))
    case 'ACLTokenSet':
      return allExist(txn, 'acl-tokens', body.Tokens)
    case 'ACLPolicySet':
      return allExist(txn, 'acl-policies', body.Policies)
    case 'ACLRoleSet':
      return allExist(txn, 'acl-roles', body.Roles)
    case 'ACLBindingRuleSet':
      return allExist(txn, 'acl-binding-rules', body.BindingRules)
    case 'ACLAuthMethodSet':
      return allExist(txn, 'acl-auth-methods', body.AuthMethods)
    // Operators must still be able to deny a connection.
    case 'Intention':
      return true
    default:
      return false
  }
}

function addsNothing(txn: ReadTxn, { KV, Intention, Node, Service, Check }: TxnOp): boolean {
  if (KV !== null) return !stores(KV.Verb) || fitsKey(txn, KV.DirEnt)
  if (Intention !== null) return false
  if (Node !== null) return !stores(Node.Verb) || has(txn, 'nodes', nodeKey(Node.Node.Node))
  if (Service !== null) {
    return !stores(Service.Verb) || has(txn, 'services', serviceKey(Service.Node, Service.Service.ID))
  }
  return Check === null || !stores(Check.Verb) || hasCheck(txn, Check.Check.Node, Check.Check)
}

const stores = (verb: string): boolean => ['set', 'cas', 'lock', 'unlock'].includes(verb)

function fitsKey(txn: ReadTxn, { Key, Value }: DirEntry): boolean {
  const stored = txn.get('kvs', kvKey(Key))
  return stored !== undefined && (Value?.length ?? 0) <= (stored.Value?.length ?? 0) + VALUE_GROWTH_BYTES_MAX
}

function isRegistered(txn: ReadTxn, { Node, Service, Check, Checks }: RegisterRequest): boolean {
  return (
    has(txn, 'nodes', nodeKey(Node)) &&
    (!Service || has(txn, 'services', serviceKey(Node, Service.ID))) &&
    [Check, ...(Checks ?? [])].every((check) => !check || hasCheck(txn, Node, check))
  )
}

const has = (txn: ReadTxn, table: TableName, key: string): boolean => txn.get(table, key) !== undefined

const hasCheck = (txn: ReadTxn, node: string, { CheckID }: HealthCheck): boolean =>
  has(txn, 'checks', checkKey(node, CheckID))

function allExist<T extends TableName>(txn: ReadTxn, table: T, rows: (Tables[T] | null)[] | null): boolean {
  return (rows ?? []).every((row) => row === null || has(txn, table, TABLES[table].key(row)))
}
