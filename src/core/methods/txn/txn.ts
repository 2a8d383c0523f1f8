/**
 * RPC methods for transactions. Every operation is validated and authorized before proposing, so that all errors are
 * reported together, and results are filtered by ACLs. Source: Consul's agent/consul/txn_endpoint.go, acl.go and
 * filter.go.
 */

import { quoteGo } from '../../../base/go/flags.ts'
import { REPEATED_BYTES_MAX, TXN_OPS_MAX } from '../../../base/limits/table.ts'
import type { Slices } from '../../../base/slices.ts'
import { uuidError } from '../../../base/uuid.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import type { NodeService } from '../../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { IntentionRequest } from '../../../model/mesh/intention.ts'
import {
  releaseReads,
  type TxnApplyResponse,
  type TxnError,
  type TxnKVOp,
  type TxnOp,
  type TxnPart,
  type TxnResult,
  withoutIgnoredFields,
} from '../../../model/txn.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { requireStoredPermission } from '../../acl/denied.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { sessionGet } from '../../store/kv/session.ts'
import { intentionById } from '../../store/mesh/intention.ts'
import { previewReads, readTxn } from '../../store/txn.ts'
import {
  authorizeCheckSet,
  authorizeImported,
  authorizeNode,
  authorizeNodeSet,
  authorizeProxyOverrides,
  authorizeStoredCheck,
  authorizeStoredService,
} from '../catalog/acl.ts'
import { authorizeService } from '../catalog/catalog.ts'
import { importedAuthorizer } from '../catalog/imported.ts'
import { limitCheck, limitName, NodeGrowth, TagCopies } from '../catalog/repetition-limits.ts'
import { storedNodeName } from '../catalog/visibility.ts'
import { refused, requirePermission, requireUpgradedServers } from '../errors.ts'
import { contestErrors, delayMessage } from '../kv/contested-locks.ts'
import { txnProposal, validateExpireAfter } from '../kv/expiry.ts'
import { limitSessionChecks } from '../kv/session.ts'
import { authorizeSessionEnd } from '../kv/session-end.ts'
import { reportWipe } from '../kv/wipe.ts'
import { authorizeIntentions } from '../mesh/stored-names.ts'
import { PendingWork } from '../pending-work.ts'
import type { Checked, Env, FoundOnce, MethodTable } from '../table.ts'
import { isDelete } from '../write-scope.ts'
import { readsHiddenTree, refuseHiddenGet, renumbered, withoutHiddenGets } from './hidden-gets.ts'
import { RepeatedResults, ResultCollector } from './results.ts'

/** After the commit it is too late to refuse, so there is room for the transaction's own writes and concurrent ones. */
const COMMITTED_BYTES_MAX = 8 * REPEATED_BYTES_MAX

/** The leader validates them in one step. No agent sends as many, since the HTTP API accepts `TXN_OPS_MAX`. */
const CATALOG_OPS_MAX = 4 * TXN_OPS_MAX

export const txnMethods = {
  'Txn.Apply': {
    kind: 'write',
    errorPrefix: 'raft apply failed: ',
    propose(txn, args, authorizer, env) {
      const { ops, errors } = prepare(txn, args.Ops ?? [], authorizer, env, 'write')
      if (errors.length > 0) return { response: { Results: null, Errors: errors } }
      limitRepetition(txn, ops, env)
      if (ops.some(({ KV }) => KV?.Verb === 'get-or-empty'))
        requireUpgradedServers(env, 'writes combined with get-or-empty')
      const proposal = renewingLeases(txnProposal(txn, args, ops, env), ops, env)
      const contested = contestErrors(txn, proposal.command, ops, env)
      if (contested.length > 0) return { response: { Results: null, Errors: contested } }
      if (ops.some(({ KV }) => KV?.Verb === 'delete-tree' && KV.DirEnt.Key === '')) reportWipe(txn, env)
      const reads = ops.filter(isRead)
      if (reads.length < 2) return proposal
      return { ...proposal, check: (current) => measureReads(current, reads, authorizer) }
    },
    reply(result, _command, index, authorizer, state, { Ops, WantIndex }) {
      if (result.kind !== 'txn') throw refused(`unexpected return type ${result.kind}`)
      const { response, parts = response.Results } = result
      if (parts === null) return response
      const extension = WantIndex ? { AppliedIndex: index } : {}
      const visibleParts = state.read((txn) => visible(txn, parts, authorizer))
      if (!Ops?.some(isRead)) return { Results: visibleParts as TxnResult[], Errors: null, ...extension }
      function* collect(): Slices<TxnApplyResponse> {
        const collector = new ResultCollector(authorizer, COMMITTED_BYTES_MAX)
        try {
          yield* collector.run(visibleParts, 'collect')
        } catch (error) {
          if (!(error instanceof RepeatedResults)) throw error
          throw refused(`The transaction was committed at index ${index}. ${error.message}`)
        }
        return { Results: collector.results, Errors: null, ...extension }
      }
      return new PendingWork(collect(), () => releaseReads(parts))
    },
  },

  'Txn.Read': {
    kind: 'once',
    usesServerMemory: true,
    run(txn, args, authorizer, context) {
      const { ops: all, errors } = prepare(txn, args.Ops ?? [], authorizer, context, 'read')
      if (errors.length > 0) return { Results: null, Errors: errors }
      const ops = withoutHiddenGets(all, authorizer)
      const { response, parts = response.Results } = readTxn(txn, ops)
      if (parts === null) return { Results: null, Errors: renumbered(response.Errors ?? [], all, authorizer) }
      const visibleParts = visible(txn, parts, authorizer)
      const hidesRows =
        ops.length < all.length || visibleParts.length < parts.length || readsHiddenTree(ops, authorizer)
      function* collect(): Slices<FoundOnce<'Txn.Read'>> {
        const collector = new ResultCollector(authorizer, REPEATED_BYTES_MAX)
        yield* collector.run(visibleParts, 'collect')
        const found = { Results: collector.results, Errors: null }
        const isFlagged = (hidesRows || collector.filtered) && isAuthenticated(args.Token)
        return isFlagged ? { ...found, ResultsFilteredByACLs: true } : found
      }
      return new PendingWork(collect(), () => releaseReads(parts))
    },
  },
} satisfies Partial<MethodTable>

type TxnEnv = Pick<Env, 'lockDelayed' | 'envoyOverridesUnrestricted'>

/** Returns the operations with their defaults filled in, and their errors. */
function prepare(
  txn: ReadTxn,
  received: readonly TxnOp[],
  authorizer: Authorizer,
  env: TxnEnv,
  kind: 'read' | 'write',
): { ops: TxnOp[]; errors: TxnError[] } {
  // Ignored fields pass no limit or authorization, so they must not reach the log.
  const requested = received.map(withoutIgnoredFields)
  // Reads are compared pairwise for overlaps. Writes of keys are bounded by the size of the request.
  const reads = requested.filter(isRead).length
  if (reads > TXN_OPS_MAX)
    throw new ConsulError('too-large', `Transaction contains too many operations (${reads} > ${TXN_OPS_MAX})`)
  const catalogOps = requested.filter(({ KV }) => KV === null).length
  if (catalogOps > CATALOG_OPS_MAX)
    throw new ConsulError('too-large', `Transaction contains too many operations (${catalogOps} > ${CATALOG_OPS_MAX})`)
  const errors: TxnError[] = []
  const ops = requested.map((op, index) => {
    try {
      if (kind === 'write') refuseHiddenGet(op, authorizer)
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
    if (!isDelete(op.Node.Verb)) limitName('Node name', Node)
    const problem = ID === '' ? undefined : uuidError(ID)
    if (problem !== undefined) throw refused(`Bad node ID: ${problem}`)
    if (isDelete(op.Node.Verb)) authorizeNode(txn, authorizer, Node)
    else authorizeNodeSet(txn, authorizer, op.Node.Node)
    authorizeImported(authorizer, op.Node.Node)
  } else if (op.Service !== null) {
    if (op.Service.Verb === 'get') return op
    const Service: NodeService = authorizeService(txn, op.Service.Node, op.Service.Service, authorizer)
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
    limitSessionChecks(op.Session.Session)
    for (const session of sessionGet(txn, op.Session.Session.ID).Sessions ?? [])
      authorizeSessionEnd(txn, session, authorizer)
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
    // The results of these verbs are filtered. See also hidden-gets.ts.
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
  if (Verb === 'lock' && env.lockDelayed(Key)) throw refused(delayMessage(Key))
}

const isSet = (verb: string) => verb === 'set' || verb === 'cas'

type Proposal = ReturnType<typeof txnProposal>

/** Writing a lease restarts its TTL, as a registration does, even if the row stays the same. */
function renewingLeases(proposal: Proposal, ops: readonly TxnOp[], env: Env): Proposal {
  const leases = ops.flatMap(({ Check: op }) => (op && isSet(op.Verb) && op.Check.Definition.TTL > 0 ? op.Check : []))
  if (leases.length === 0) return proposal
  return {
    ...proposal,
    onProposed(outcome) {
      proposal.onProposed?.(outcome)
      env.registering?.(leases)
    },
  }
}

function limitRepetition(txn: ReadTxn, ops: readonly TxnOp[], env: Env): void {
  if (ops.every(({ Service, Check }) => Service === null && Check === null)) return
  const growth = new NodeGrowth(txn, env.limits)
  const counters = [new TagCopies(txn, 'Transaction'), growth]
  for (const { Service, Check } of ops) {
    if (Check !== null && isSet(Check.Verb)) limitCheck(txn, Check.Check)
    for (const counter of counters) {
      if (Service !== null && isSet(Service.Verb)) counter.setService(Service.Node, Service.Service)
      if (Check !== null && isSet(Check.Verb)) counter.setCheck(Check.Check)
    }
  }
  growth.limit()
}

function isRead({ KV, Node, Service, Check }: TxnOp): boolean {
  return (KV ?? Node ?? Service ?? Check)?.Verb.startsWith('get') === true
}

/** Refuses a write whose results would be too large, while nothing is committed yet. */
function measureReads(txn: ReadTxn, reads: readonly TxnOp[], authorizer: Authorizer): PendingWork<Checked> {
  const parts = previewReads(txn, reads)
  const collector = new ResultCollector(authorizer, REPEATED_BYTES_MAX)
  const visibleParts = visible(txn, parts, authorizer)
  function* measure(): Slices<Checked> {
    yield* collector.run(visibleParts, 'measure')
    return true
  }
  return new PendingWork(measure(), () => releaseReads(parts))
}

/** Deferred reads are filtered when they are performed. */
function visible(txn: ReadTxn, parts: TxnPart[], authorizer: Authorizer): TxnPart[] {
  return authorizer.all ? parts : parts.filter((part) => 'entries' in part || mayRead(txn, part, authorizer))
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
