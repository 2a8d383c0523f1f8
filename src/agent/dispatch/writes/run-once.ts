/** Runs a write on the leader, unless an earlier copy of it has been applied. That copy's reply is then built again. */
import { type Authorizer, denyAll } from '../../../core/acl/authorizer.ts'
import { mayWrite } from '../../../core/acl/required-permissions.ts'
import type { MethodTable } from '../../../core/methods/table.ts'
import { refused } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../../model/rpc.ts'
import type { Remembered } from '../../raft/remembered-writes.ts'
import { type LocalWritesDeps, replyOf } from './local-writes.ts'

export interface RunOnceDeps extends Pick<LocalWritesDeps, 'host' | 'store' | 'resolveToken' | 'exactlyOnce'> {
  methods: MethodTable
}

export function runOnce<M extends Method>(
  deps: RunOnceDeps,
  method: M,
  args: Args<M>,
  context: CallContext,
  run: (context: CallContext) => Reply<M> | Promise<Reply<M>>,
): Reply<M> | Promise<Reply<M>> {
  if (context.writeId === undefined) return run(context)
  const isPermitted = async () => mayWrite(method, await authorizerOf(deps, args))
  const admitted = deps.exactlyOnce!.admit(context.writeId, isPermitted, deps.methods[method].kind === 'write')
  if (admitted === undefined) return run(context)
  return Promise.resolve(admitted).then(
    async (earlier) => (earlier && (await replay(deps, method, args, earlier))) ?? run(context),
  )
}

/** @returns undefined if the earlier copy has had no effect */
async function replay<M extends Method>(
  deps: RunOnceDeps,
  method: M,
  args: Args<M>,
  { index, result, command, reply }: Remembered,
): Promise<Reply<M> | undefined> {
  if (result === undefined)
    throw refused(
      `The transaction was committed at index ${index}. Its results were too large to outlast the failure of a server`,
    )
  const definition = deps.methods[method]
  const applied = { index, result, command, done: reply === undefined ? undefined : (JSON.parse(reply) as Reply<M>) }
  if (definition.kind === 'write') return replyOf(deps, definition, args, await authorizerOf(deps, args), applied)
  return definition.kind === 'handler' && result.kind !== 'failed'
    ? definition.replay?.(applied, deps.store)
    : undefined
}

/** The write itself may have deleted its token, and must still be answered. */
async function authorizerOf({ resolveToken }: RunOnceDeps, args: unknown): Promise<Authorizer> {
  try {
    return (await resolveToken((args as QueryOptions).Token ?? '')).authorizer
  } catch {
    return denyAll
  }
}
