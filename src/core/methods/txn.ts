/**
 * The methods of transactions: what is judged of each operation before it reaches the log, so that all faults are told
 * at once, and which results the asker may see. Source: Consul's agent/consul/txn_endpoint.go, acl.go and filter.go.
 */
import { quoteGo } from '../../base/go-flags.ts'
import { uuidFault } from '../../base/uuid.ts'
import { isAuthenticated } from '../../model/acl.ts'
import type { NodeService } from '../../model/catalog.ts'
import { ConsulError } from '../../model/errors.ts'
import type { HealthCheck } from '../../model/health.ts'
import type { IntentionRequest } from '../../model/intention.ts'
import type { TxnError, TxnKVOp, TxnOp, TxnResponse, TxnResult } from '../../model/txn.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { demandStored } from '../acl/denied.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { sessionGet } from '../store/kv/session.ts'
import { intentionById } from '../store/mesh/intention.ts'
import { readTxn } from '../store/txn.ts'
import { vetOwnService } from './catalog.ts'
import {
  demandCheckSet,
  demandImported,
  demandNode,
  demandNodeSet,
  demandProxyOverrides,
  demandStoredCheck,
  demandStoredService,
  storedNodeName,
} from './catalog-acl.ts'
import { rightsToImported } from './imported.ts'
import { demand, refused, refuseOlder } from './refuse.ts'
import { demandIntentions } from './stored-names.ts'
import type { Env, MethodTable } from './table.ts'
import { isDelete } from './write-scope.ts'

export const txnMethods = {
  'Txn.Apply': {
    kind: 'write',
    refusal: 'raft apply failed: ',
    propose(txn, args, can, env) {
      const { ops, errors } = prepare(txn, args.Ops ?? [], can, env)
      if (errors.length > 0) return { answer: { Results: null, Errors: errors } }
      if (ops.some(({ KV }) => KV?.Verb === 'get-or-empty')) refuseOlder(env, 'writes beside get-or-empty')
      return { command: { type: 'Txn', body: { ...args, Ops: ops } } }
    },
    reply(result, _command, _index, can, state) {
      if (result.kind !== 'txn') throw refused(`unexpected return type ${result.kind}`)
      return state.read((txn) => visible(txn, result.response, can))
    },
  },

  'Txn.Read': {
    kind: 'once',
    run(txn, args, can, around) {
      const { ops, errors } = prepare(txn, args.Ops ?? [], can, around)
      if (errors.length > 0) return { Results: null, Errors: errors }
      const all = readTxn(txn, ops)
      const seen = visible(txn, all, can)
      return isAuthenticated(args.Token) && seen.Results?.length !== all.Results?.length
        ? { ...seen, ResultsFilteredByACLs: true }
        : seen
    },
  },
} satisfies Partial<MethodTable>

type TxnEnv = Pick<Env, 'lockDelayed' | 'envoyOverridesUnrestricted'>

/** The operations with their defaults filled in, and what is wrong with them. */
function prepare(
  txn: ReadTxn,
  asked: readonly TxnOp[],
  can: Authorizer,
  env: TxnEnv,
): { ops: TxnOp[]; errors: TxnError[] } {
  const errors: TxnError[] = []
  const ops = asked.map((op, at) => {
    try {
      return prepared(txn, op, can, env)
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      errors.push({ OpIndex: at, What: error.message })
      return op
    }
  })
  return { ops, errors }
}

/**
 * Branches in the order of the state store. Operations are authorized against the state before the transaction. That covers
 * earlier operations too: any row that an operation meets is either in that state, or was written by an earlier operation,
 * which the same token had to be allowed.
 */
function prepared(txn: ReadTxn, op: TxnOp, can: Authorizer, env: TxnEnv): TxnOp {
  if (op.KV !== null) {
    vetKey(op.KV, can, env)
  } else if (op.Intention !== null) {
    // Over HTTP nobody can ask for these, or for sessions, but servers and agents can.
    vetIntention(txn, op.Intention, can)
  } else if (op.Node !== null) {
    if (op.Node.Verb === 'get') return op
    const { ID, Node } = op.Node.Node
    if (Node === '') throw refused('Must provide node')
    const fault = ID === '' ? undefined : uuidFault(ID)
    if (fault !== undefined) throw refused(`Bad node ID: ${fault}`)
    if (isDelete(op.Node.Verb)) demandNode(txn, can, Node)
    else demandNodeSet(txn, can, op.Node.Node)
    demandImported(can, op.Node.Node)
  } else if (op.Service !== null) {
    if (op.Service.Verb === 'get') return op
    const Service: NodeService = vetOwnService(op.Service.Service, can)
    demandStoredService(txn, can, op.Service.Node, Service.ID)
    demandImported(can, Service)
    if (!isDelete(op.Service.Verb) && !env.envoyOverridesUnrestricted) {
      demandProxyOverrides(txn, can, op.Service.Node, Service)
    }
    return { ...op, Service: { ...op.Service, Service } }
  } else if (op.Check !== null) {
    if (op.Check.Verb === 'get') return op
    const Check: HealthCheck = { ...op.Check.Check, CheckID: op.Check.Check.CheckID || op.Check.Check.Name }
    if (Check.ServiceID === '') demand(can, 'node', 'write', Check.Node)
    else demand(can, 'service', 'write', Check.ServiceName)
    if (isDelete(op.Check.Verb)) demandStoredCheck(txn, can, Check.Node, Check.CheckID)
    else demandCheckSet(txn, can, Check)
    demandImported(can, Check)
    return { ...op, Check: { ...op.Check, Check } }
  } else if (op.Session !== null) {
    for (const { Node } of sessionGet(txn, op.Session.Session.ID).Sessions ?? []) demand(can, 'session', 'write', Node)
  }
  return op
}

function vetIntention(txn: ReadTxn, { Op, Intention, Mutation }: IntentionRequest, can: Authorizer): void {
  if (Mutation) throw refused('intention mutations are not allowed in a transaction: use Intention.Apply')
  const { ID = '', DestinationName = '' } = Intention ?? {}
  if (Op !== 'delete' || DestinationName !== '') demandIntentions(txn, can, 'write', DestinationName)
  const stored = intentionById(txn, ID).Intention
  if (stored !== undefined)
    demandStored(can, 'intention', 'write', stored.DestinationName, `intention ID ${quoteGo(ID)}`)
}

function vetKey({ Verb, DirEnt: { Key } }: TxnKVOp, can: Authorizer, env: TxnEnv): void {
  if (Key === '' && Verb !== 'delete-tree') throw refused('Must provide key')
  switch (Verb) {
    // What these find is filtered afterwards.
    case 'get':
    case 'get-or-empty':
    case 'get-tree':
      break
    case 'check-session':
    case 'check-index':
      demand(can, 'key', 'read', Key)
      break
    case 'delete-tree':
      demand(can, 'key', 'write-prefix', Key)
      break
    default:
      demand(can, 'key', 'write', Key)
  }
  if (Verb === 'lock' && env.lockDelayed(Key)) throw refused(`failed to lock key ${quoteGo(Key)} due to lock delay`)
}

function visible(txn: ReadTxn, response: TxnResponse, can: Authorizer): TxnResponse {
  if (can.all || response.Results === null) return response
  return { ...response, Results: response.Results.filter((result) => mayRead(txn, result, can)) }
}

function mayRead(txn: ReadTxn, { KV, Node, Service, Check }: TxnResult, own: Authorizer): boolean {
  const can = (Node ?? Service ?? Check)?.PeerName ? rightsToImported(own) : own
  if (KV !== null) return can.allowed('key', 'read', KV.Key)
  if (Node !== null) return can.allowed('node', 'read', Node.Node)
  if (Service !== null) return can.allowed('service', 'read', Service.Service)
  if (Check === null) return true
  return Check.ServiceName !== ''
    ? can.allowed('service', 'read', Check.ServiceName)
    : can.allowed('node', 'read', storedNodeName(txn, Check.Node))
}
