/**
 * Runs `KVS.Restore` on the leader: plans the writes from a snapshot of the state, in time slices, and proposes them as
 * one command. Meanwhile other writes to the same keys wait, so that the result is exactly the past state.
 */

import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../core/acl/denied.ts'
import { NOT_RESTORED, planRestore } from '../../../core/methods/kv/history.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { loginIdentityOf } from '../../../model/acl/acl.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { KeyRestoreReply, KeyRestoreRequest } from '../../../model/kv/history.ts'
import type { CallContext } from '../../../model/rpc.ts'
import { RestoreEncoder } from '../../../wire/raft/restore.ts'
import { type Authorize, sameAccess, tokenOfAuthorizer } from '../../acl/resolved-token.ts'
import type { Replica } from '../../raft/replica.ts'

/** Every server holds the whole command in memory, and Consul's limit on a record of a snapshot must hold it too. */
const RESTORE_MIB_MAX = 100
/** A session's end or an expiry can still change a key after the plan was made. */
const ATTEMPTS = 3

export interface KvRestoresDeps {
  host: Pick<Host, 'now' | 'scheduler' | 'date'>
  store: Pick<Store, 'snapshot'>
  replica: Pick<Replica, 'propose' | 'barrier'>
  authorize: Authorize
}

export interface KvRestores {
  restore(args: KeyRestoreRequest, context?: CallContext): Promise<KeyRestoreReply>
  /** @returns a promise that resolves after the running restore, if the command writes to its keys or the history */
  conflict(command: Command): Promise<void> | undefined
}

export function makeKvRestores({ host, store, replica, authorize }: KvRestoresDeps): KvRestores {
  let running: { prefix: string; ended: Promise<void> } | undefined

  async function plan(args: KeyRestoreRequest, authorizer: Authorizer) {
    const encoder = new RestoreEncoder()
    const isTooLarge = () => encoder.bytes > RESTORE_MIB_MAX << 20
    const { rows } = store.snapshot()
    try {
      const slices = planRestore(rows, args, authorizer, (op) => encoder.add(op))
      for (;;) {
        const step = slices.next()
        if (isTooLarge()) {
          const Conflict = `the restore would write more than ${RESTORE_MIB_MAX} MiB: restore longer prefixes one by one`
          return { reply: { ...NOT_RESTORED, Conflict } }
        }
        if (step.done === true) return { reply: step.value, body: encoder.finish(args.Key) }
        await host.scheduler.turn('requests')
      }
    } finally {
      rows.release()
    }
  }

  async function write(args: KeyRestoreRequest, context: CallContext | undefined): Promise<KeyRestoreReply> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      await replica.barrier()
      const authorizer = await authorize(args.Token)
      const { reply, body } = await plan(args, authorizer)
      if (body === undefined || body.Count === 0 || reply.Gone !== null || reply.Conflict !== '') return reply
      if (!sameAccess(authorizer, await authorize(args.Token))) continue
      const identity = loginIdentityOf(tokenOfAuthorizer(authorizer))
      const stamp = {
        time: Math.floor(host.date()),
        accessor: authorizer.accessor ?? '',
        ...(identity && { identity }),
      }
      const { index, result } = await replica.propose({ type: 'KVRestore', body, stamp }, undefined, {
        ...context,
        reply,
      })
      if (result.kind === 'failed') throw new ConsulError('refused', result.message)
      if (result.kind === 'bool' && result.value) return { ...reply, Index: index }
    }
    return { ...NOT_RESTORED, Conflict: 'the keys kept changing during the restore: try again' }
  }

  return {
    async restore(args, context) {
      if (args.Key === '' && !args.Recurse) throw new ConsulError('refused', 'Must provide key')
      const authorizer = await authorize(args.Token)
      // Otherwise any token could make the writes of others wait.
      requirePermission(authorizer, 'key', 'write', args.Key)
      if (args.DryRun) return (await plan(args, authorizer)).reply
      while (running !== undefined) await running.ended
      const reply = write(args, context)
      const end = () => {
        running = undefined
      }
      running = { prefix: args.Key, ended: reply.then(end, end) }
      return reply
    },

    conflict({ type, body }) {
      if (running === undefined) return undefined
      const { prefix, ended } = running
      const touches = (verb: string, key: string) =>
        key.startsWith(prefix) || (verb === 'delete-tree' && prefix.startsWith(key))
      // The restore would bring back a version that a purge has just removed.
      if (type === 'KVHistory') return ended
      if (type === 'KVS') return touches(body.Op, body.DirEnt.Key) ? ended : undefined
      return type === 'Txn' && body.Ops?.some(({ KV }) => KV && touches(KV.Verb, KV.DirEnt.Key)) ? ended : undefined
    },
  }
}
