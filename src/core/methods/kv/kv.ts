/**
 * RPC methods of the KV store. Lock delays are checked here, before proposing, because they depend on the leader's
 * clock. Source: Consul's agent/consul/kvs_endpoint.go.
 */

import type { Result } from '../../../model/command.ts'
import { kindFromText } from '../../../model/errors.ts'
import { isPut } from '../../../model/kv/expiry.ts'
import type { KVOp } from '../../../model/kv/kv.ts'
import { NO_TXN_OP, type TxnOutcome } from '../../../model/txn.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { kvGet, kvKeysSlices, kvListSlices, lockSessionError } from '../../store/kv/kv.ts'
import { refused, requirePermission } from '../errors.ts'
import { type MethodTable, neverCompared, sliced } from '../table.ts'
import { isContested } from './contested-locks.ts'
import { mayExpire, txnProposal, validateExpireAfter, withoutExpiry } from './expiry.ts'
import { takesDelayedSlot } from './semaphore.ts'
import { reportWipe } from './wipe.ts'

const OPS: Record<KVOp, true> = {
  set: true,
  delete: true,
  'delete-cas': true,
  'delete-tree': true,
  cas: true,
  lock: true,
  unlock: true,
}

const APPLY_FAILED = 'raft apply failed: '

export const kvMethods = neverCompared({
  'KVS.Apply': {
    kind: 'write',
    errorPrefix: APPLY_FAILED,
    propose(txn, args, authorizer, env) {
      const key = args.DirEnt.Key
      if (key === '' && args.Op !== 'delete-tree') throw refused('Must provide key')
      if (!Object.hasOwn(OPS, args.Op)) throw refused(`Invalid KVS operation '${args.Op}'`)
      requirePermission(authorizer, 'key', args.Op === 'delete-tree' ? 'write-prefix' : 'write', key)
      if (key === '') reportWipe(txn, env)
      if (args.Op === 'lock' && env.lockDelayed(key)) return { response: false }
      if (args.Op === 'cas' && takesDelayedSlot(txn, args.DirEnt, env)) return { response: false }
      const { Datacenter, Token, Op, DirEnt, ExpireAfter } = args
      validateExpireAfter(Op, ExpireAfter)
      if (Op === 'lock' && isContested(txn, DirEnt)) {
        const message = lockSessionError(txn, DirEnt.Session)
        if (message !== undefined) throw refused(APPLY_FAILED + message, kindFromText(message))
        return { response: false }
      }
      if (ExpireAfter !== undefined || (isPut(Op) && mayExpire(txn, key, env))) {
        return txnProposal(txn, args, [{ ...NO_TXN_OP, KV: { Verb: Op, DirEnt, ExpireAfter } }], env)
      }
      return { command: { type: 'KVS', body: { Datacenter, Token, Op, DirEnt: withoutExpiry(DirEnt) } } }
    },
    reply(applied, _command, index, _authorizer, _state, { Op, WantIndex }) {
      const result = applied.kind === 'txn' ? resultOfPut(Op, applied) : applied
      if (result.kind !== 'bool') return WantIndex === true && index
      return result.value && (WantIndex === true ? index : true)
    },
  },

  'KVS.Get': {
    kind: 'read',
    run(txn, args, authorizer) {
      requirePermission(authorizer, 'key', 'read', args.Key)
      return kvGet(txn, args.Key)
    },
  },

  'KVS.List': sliced<'KVS.List'>((txn, args, authorizer) => kvListSlices(txn, args.Key, readable(authorizer))),

  'KVS.ListKeys': sliced<'KVS.ListKeys'>((txn, args, authorizer) =>
    kvKeysSlices(txn, args.Prefix, args.Seperator, readable(authorizer)),
  ),
} satisfies Partial<MethodTable>)

/** Replaces the list methods when listing requires `key:list` (acl.enable_key_list_policy). */
export const keyListPolicyMethods: Pick<MethodTable, 'KVS.List' | 'KVS.ListKeys'> = neverCompared({
  'KVS.List': sliced<'KVS.List'>((txn, args, authorizer) => {
    requirePermission(authorizer, 'key', 'list', args.Key)
    return kvMethods['KVS.List'].slices!(txn, args, authorizer)
  }),
  'KVS.ListKeys': sliced<'KVS.ListKeys'>((txn, args, authorizer) => {
    requirePermission(authorizer, 'key', 'list', args.Prefix)
    return kvMethods['KVS.ListKeys'].slices!(txn, args, authorizer)
  }),
})

/** Converts the result of a put that was logged as a transaction to that of the KVS command. */
function resultOfPut(op: KVOp, { response: { Errors }, isUnmet }: TxnOutcome): Result {
  if (Errors === null) return op === 'set' ? { kind: 'done' } : { kind: 'bool', value: true }
  if (isUnmet) return { kind: 'bool', value: false }
  throw refused(APPLY_FAILED + Errors[0]!.What)
}

export function readable(authorizer: Authorizer): ((key: string) => boolean) | undefined {
  return authorizer.all ? undefined : (key) => authorizer.allowed('key', 'read', key)
}
