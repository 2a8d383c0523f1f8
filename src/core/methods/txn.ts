/**
 * RPC methods for transactions. Every operation is validated and authorized before proposing, so that all errors are
 * reported together, and results are filtered by ACLs. Source: Consul's agent/consul/txn_endpoint.go, acl.go and
 * filter.go.
 */
import { quoteGo } from '../../base/go-flags.ts'
import { uuidError } from '../../base/uuid.ts'
import { isAuthenticated } from '../../model/acl.ts'
import type { NodeService } from '../../model/catalog.ts'
import { ConsulError } from '../../model/errors.ts'
import type { HealthCheck } from '../../model/health.ts'
import type { IntentionRequest } from '../../model/intention.ts'
import type { TxnError, TxnKVOp, TxnOp, TxnResponse, TxnResult } from '../../model/txn.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { requireStoredPermission } from '../acl/denied.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { sessionGet } from '../store/kv/session.ts'
import { intentionById } from '../store/mesh/intention.ts'
import { readTxn } from '../store/txn.ts'
import { authorizeService } from './catalog.ts'
import {
  authorizeCheckSet,
  authorizeImported,
  authorizeNode,
  authorizeNodeSet,
  authorizeProxyOverrides,
  authorizeStoredCheck,
  authorizeStoredService,
  storedNodeName,
} from './catalog-acl.ts'
import { refused, requirePermission, requireUpgradedServers } from './errors.ts'
import { importedAuthorizer } from './imported.ts'
import { txnProposal, validateExpireAfter } from './kv-expiry.ts'
import { authorizeIntentions } from './stored-names.ts'
import type { Env, MethodTable } from './table.ts'
import { isDelete } from './write-scope.ts'

export const txnMethods = {
  'Txn.Apply': {
    kind: 'write',
    errorPrefix: 'raft apply failed: ',
    propose(txn, args, authorizer, env) {
      const { ops, errors } = prepare(txn, args.Ops ?? [], authorizer, env)
      if (errors.length > 0) return { response: { Results: null, Errors: errors } }
      if (ops.some(({ KV }) => KV?.Verb === 'get-or-empty'))
        requireUpgradedServers(env, 'writes combined with get-or-empty')
      return txnProposal(txn, args, ops, env)
    },
    reply(result, _command, index, authorizer, state, { WantIndex }) {
      if (result.kind !== 'txn') throw refused(`unexpected return type ${result.kind}`)
      const response = state.read((txn) => visible(txn, result.response, authorizer))
      return WantIndex && response.Errors === null ? { ...response, AppliedIndex: index } : response
    },
  },

  'Txn.Read': {
    kind: 'once',
    run(txn, args, authorizer, context) {
      const { ops, errors } = prepare(txn, args.Ops ?? [], authorizer, context)
      if (errors.length > 0) return { Results: null, Errors: errors }
      const all = readTxn(txn, ops)
      const visibleRows = visible(txn, all, authorizer)
      return isAuthenticated(args.Token) && visibleRows.Results?.length !== all.Results?.length
        ? { ...visibleRows, ResultsFilteredByACLs: true }
        : visibleRows
    },
  },
} satisfies Partial<MethodTable>

type TxnEnv = Pick<Env, 'lockDelayed' | 'envoyOverridesUnrestricted'>

/** Returns the operations with their defaults filled in, and their errors. */
function prepare(
  txn: ReadTxn,
  requested: readonly TxnOp[],
  authorizer: Authorizer,
  env: TxnEnv,
): { ops: TxnOp[]; errors: TxnError[] } {
  const errors: TxnError[] = []
  const ops = requested.map((op, index) => {
    try {
      return prepareOp(txn, op, authorizer, env)
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      errors.push({ OpIndex: index, What: error.message })
      return op
    }
  })
  return { ops, errors }
}

/**
 * Branches in the same order as the state store. Operations are authorized against the state before the transaction.
 * This is sound because any row that an operation touches is either in that state or was written by an earlier
 * operation, which the same token was authorized for.
 */
function prepareOp(txn: ReadTxn, op: TxnOp, authorizer: Authorizer, env: TxnEnv): TxnOp {
  if (op.KV !== null) {
    vetKey(op.KV, authorizer, env)
  } else if (op.Intention !== null) {
    // The HTTP API has no intention or session operations, but RPC callers can send them.
    vetIntention(txn, op.Intention, authorizer)
  } else if (op.Node !== null) {
    if (op.Node.Verb === 'get') return op
    const { ID, Node } = op.Node.Node
    if (Node === '') throw refused('Must provide node')
    const problem = ID === '' ? undefined : uuidError(ID)
    if (problem !== undefined) throw refused(`Bad node ID: ${problem}`)
    if (isDelete(op.Node.Verb)) authorizeNode(txn, authorizer, Node)
    else authorizeNodeSet(txn, authorizer, op.Node.Node)
    authorizeImported(authorizer, op.Node.Node)
  } else if (op.Service !== null) {
    if (op.Service.Verb === 'get') return op
    const Service: NodeService = authorizeService(op.Service.Service, authorizer)
    authorizeStoredService(txn, authorizer, op.Service.Node, Service.ID)
    authorizeImported(authorizer, Service)
    if (!isDelete(op.Service.Verb) && !env.envoyOverridesUnrestricted) {
      authorizeProxyOverrides(txn, authorizer, op.Service.Node, Service)
    }
    return { ...op, Service: { ...op.Service, Service } }
  } else if (op.Check !== null) {
    if (op.Check.Verb === 'get') return op
    const Check: HealthCheck = { ...op.Check.Check, CheckID: op.Check.Check.CheckID || op.Check.Check.Name }
    if (Check.ServiceID === '') requirePermission(authorizer, 'node', 'write', Check.Node)
    else requirePermission(authorizer, 'service', 'write', Check.ServiceName)
    if (isDelete(op.Check.Verb)) authorizeStoredCheck(txn, authorizer, Check.Node, Check.CheckID)
    else authorizeCheckSet(txn, authorizer, Check)
    authorizeImported(authorizer, Check)
    return { ...op, Check: { ...op.Check, Check } }
  } else if (op.Session !== null) {
    for (const { Node } of sessionGet(txn, op.Session.Session.ID).Sessions ?? [])
      requirePermission(authorizer, 'session', 'write', Node)
  }
  return op
}

function vetIntention(txn: ReadTxn, { Op, Intention, Mutation }: IntentionRequest, authorizer: Authorizer): void {
  if (Mutation) throw refused('intention mutations are not allowed in a transaction: use Intention.Apply')
  const { ID = '', DestinationName = '' } = Intention ?? {}
  if (Op !== 'delete' || DestinationName !== '') authorizeIntentions(txn, authorizer, 'write', DestinationName)
  const stored = intentionById(txn, ID).Intention
  if (stored !== undefined)
    requireStoredPermission(authorizer, 'intention', 'write', stored.DestinationName, `intention ID ${quoteGo(ID)}`)
}

function vetKey({ Verb, DirEnt: { Key }, ExpireAfter }: TxnKVOp, authorizer: Authorizer, env: TxnEnv): void {
  if (Key === '' && Verb !== 'delete-tree') throw refused('Must provide key')
  validateExpireAfter(Verb, ExpireAfter)
  switch (Verb) {
    // The results of these verbs are filtered afterwards.
    case 'get':
    case 'get-or-empty':
    case 'get-tree':
      break
    case 'check-session':
    case 'check-index':
      requirePermission(authorizer, 'key', 'read', Key)
      break
    case 'delete-tree':
      requirePermission(authorizer, 'key', 'write-prefix', Key)
      break
    default:
      requirePermission(authorizer, 'key', 'write', Key)
  }
  if (Verb === 'lock' && env.lockDelayed(Key)) throw refused(`failed to lock key ${quoteGo(Key)} due to lock delay`)
}

function visible(txn: ReadTxn, response: TxnResponse, authorizer: Authorizer): TxnResponse {
  if (authorizer.all || response.Results === null) return response
  return { ...response, Results: response.Results.filter((result) => mayRead(txn, result, authorizer)) }
}

function mayRead(txn: ReadTxn, { KV, Node, Service, Check }: TxnResult, local: Authorizer): boolean {
  const authorizer = (Node ?? Service ?? Check)?.PeerName ? importedAuthorizer(local) : local
  if (KV !== null) return authorizer.allowed('key', 'read', KV.Key)
  if (Node !== null) return authorizer.allowed('node', 'read', Node.Node)
  if (Service !== null) return authorizer.allowed('service', 'read', Service.Service)
  if (Check === null) return true
  return Check.ServiceName !== ''
    ? authorizer.allowed('service', 'read', Check.ServiceName)
    : authorizer.allowed('node', 'read', storedNodeName(txn, Check.Node))
}
