/**
 * Runs write methods on the leader, once the dispatch has confirmed its leadership. A write takes these steps, and
 * returns to the second after any wait in the fifth, since the state, its token or the leader may have changed:
 *
 * 1. the method's `before`, and the turn of a serialized write;
 * 2. resolve the token;
 * 3. enter the write window (write-window.ts);
 * 4. let the method turn its arguments into a command;
 * 5. wait, outside the window, for whatever keeps that command from being proposed. Writes that conflict with a pending
 *    command take turns, since all that woke at each commit but one would find a conflict again;
 * 6. propose it (raft/proposer.ts), and build the reply from its outcome.
 */

import { startActivity } from '../../../base/metrics/activity.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { mayWrite } from '../../../core/acl/required-permissions.ts'
import { PendingWork } from '../../../core/methods/pending-work.ts'
import { weightOf } from '../../../core/methods/priority.ts'
import type { Checked, Env, Proposal, Write } from '../../../core/methods/table.ts'
import type { Store } from '../../../core/store/store.ts'
import { Admission, type Leave } from '../../../host/admission.ts'
import type { Host } from '../../../host/host.ts'
import { loginIdentityOf } from '../../../model/acl/acl.ts'
import { reportedOrigin, type WithOrigin } from '../../../model/catalog/origin.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError, kindFromText, refused } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../../model/rpc.ts'
import { type ResolveToken, sameAccess, tokenOfAuthorizer } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { ExactlyOnce } from '../../raft/exactly-once.ts'
import type { LogRoom } from '../../raft/log-room.ts'
import type { PendingTokenChanges, PendingWrites } from '../../raft/pending-writes.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Outcome } from '../../raft/waiters.ts'
import { finishWork } from '../finish-work.ts'
import { type ClaimOf, claims, watchQueue } from '../gate/overload.ts'
import type { LeaderCalls } from '../servers/leader-calls.ts'
import type { KvRestores } from './kv-restore.ts'
import { proposeInSteps } from './propose-in-steps.ts'
import type { WriteQueues } from './write-queue.ts'
import { WriteWindow } from './write-window.ts'

const CONTENDED = 'write timed out: concurrent writes keep replacing the same entries, try again'

export interface LocalWritesDeps {
  host: Host
  config: Pick<RuntimeConfig, 'rpcHoldTimeout'>
  store: Store
  replica: Replica
  pendingWrites?: Pick<PendingWrites, 'conflict'> & PendingTokenChanges
  /** Absent if the log's memory is not limited. */
  logRoom?: Pick<LogRoom, 'delay'>
  kvRestores: Pick<KvRestores, 'conflict'>
  /** Absent where no write has an identity. */
  exactlyOnce?: Pick<ExactlyOnce, 'admit' | 'fence'>
  writeQueues: WriteQueues
  resolveToken: ResolveToken
  env: Env
}

/** A call, and what it keeps between its attempts. */
interface WriteCall<M extends Method> {
  readonly method: M
  readonly definition: Write<M>
  readonly args: Args<M>
  readonly context: CallContext
  checked?: Checked
  /** Since when it has waited for other writes, and for room in the log. */
  contendedSince?: Instant | undefined
  delayedSince?: Instant
  /** Set while it has the turn among conflicting writes. */
  endTurn?: Leave | undefined
  readonly onProposed?: (() => void) | undefined
}

/** Resolves when the write should try again; undefined if it may go on now. */
type Obstacle = Promise<unknown> | undefined

export class LocalWrites {
  readonly #deps: LocalWritesDeps
  readonly #leader: Pick<LeaderCalls, 'ready'>
  readonly #window: WriteWindow
  readonly #windowClaim: ClaimOf
  readonly #serialClaim: ClaimOf
  readonly #conflicting: Admission
  readonly #conflictClaim: ClaimOf

  constructor(deps: LocalWritesDeps, leader: Pick<LeaderCalls, 'ready'>) {
    const { host } = deps
    this.#deps = deps
    this.#leader = leader
    this.#window = watchQueue(host, 'writes', new WriteWindow(host))
    this.#windowClaim = claims(deps, 'writes', () => true)
    this.#serialClaim = claims(deps, 'serialized_writes', () => true)
    this.#conflicting = watchQueue(host, 'conflicting_writes', new Admission(host, { slots: 1 }))
    this.#conflictClaim = claims(deps, 'conflicting_writes', () => true)
  }

  call<M extends Method>(method: M, definition: Write<M>, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const write: WriteCall<M> = { method, definition, args, context }
    return definition.before === undefined && !definition.serialized ? this.#attempt(write) : this.#prepare(write)
  }

  async #prepare<M extends Method>(write: WriteCall<M>): Promise<Reply<M>> {
    const { store, env, writeQueues } = this.#deps
    const { method, definition, args, context } = write
    // Also keeps a token that must be fetched from holding up the serialized writes.
    const { authorizer } = await this.#resolveToken(write)
    await definition.before?.(store, args, authorizer, env)
    if (!definition.serialized) return this.#attempt(write)
    return writeQueues[definition.serialized](
      (onProposed) => this.#attempt({ ...write, onProposed }),
      this.#serialClaim(method, args, context),
      () => store.read((txn) => definition.subjectOf?.(txn, args)),
    )
  }

  async #attempt<M extends Method>(write: WriteCall<M>): Promise<Reply<M>> {
    const { host, store, env } = this.#deps
    const { method, definition, args, context } = write
    const weight = weightOf(method, args)
    try {
      for (;;) {
        const found = this.#resolveToken(write)
        let { authorizer } = found instanceof Promise ? await found : found
        const atOnce = this.#window.tryEnter(weight)
        const leave = atOnce ?? (await this.#window.wait({ ...this.#windowClaim(method, args, context), weight }))
        let obstacle: Obstacle
        try {
          if (atOnce === undefined) authorizer = (await this.#resolveToken(write)).authorizer
          // A new leader's state lags until it is ready.
          if (!this.#leader.ready) throw new ConsulError('no-leader')
          startActivity(context.activity)
          const steps = definition.proposeInSteps?.(store, args, authorizer, env)
          const proposal = steps
            ? await proposeInSteps(host, this.#leader, steps)
            : store.read((txn) => definition.propose(txn, args, authorizer, env, write.checked))
          if ('response' in proposal) {
            obstacle = this.#fence(write, authorizer)
            if (obstacle === undefined) return proposal.response
          } else {
            const isRevoked =
              steps !== undefined && !sameAccess(authorizer, (await this.#resolveToken(write)).authorizer)
            obstacle = isRevoked ? this.#contend(write, Promise.resolve()) : this.#obstacle(write, proposal, authorizer)
            if (obstacle === undefined) return await this.#commit(write, proposal, authorizer, weight)
          }
        } finally {
          leave()
        }
        await obstacle
      }
    } finally {
      write.endTurn?.()
    }
  }

  #resolveToken<M extends Method>({ args }: WriteCall<M>): ReturnType<ResolveToken> {
    return this.#deps.resolveToken((args as QueryOptions).Token ?? '')
  }

  /**
   * A write that changes nothing has no entry that could be a fence, and a write that its agent has given up may yet
   * change what it has read. A caller without permission needs none, since its reply acknowledges nothing.
   */
  #fence<M extends Method>({ method, context: { writeId } }: WriteCall<M>, authorizer: Authorizer): Obstacle {
    if (writeId === undefined || !mayWrite(method, authorizer)) return undefined
    return this.#deps.exactlyOnce!.fence(writeId, async () => true)
  }

  #obstacle<M extends Method>(write: WriteCall<M>, proposal: Proposal, authorizer: Authorizer): Obstacle {
    return (
      this.#unfinishedCheck(write, proposal) ??
      this.#pendingConflict(write, proposal, authorizer) ??
      // These two take long, so they come after the write has given up its turn among the conflicting ones.
      this.#runningRestore(write, proposal) ??
      this.#fullLog(write, proposal)
    )
  }

  #unfinishedCheck<M extends Method>(write: WriteCall<M>, { check }: Proposal): Obstacle {
    if (check === undefined || write.checked !== undefined) return undefined
    const { host, store } = this.#deps
    return finishWork(host, store.read(check)).then((checked) => Object.assign(write, { checked }))
  }

  #pendingConflict<M extends Method>(write: WriteCall<M>, proposal: Proposal, authorizer: Authorizer): Obstacle {
    const { pendingWrites } = this.#deps
    const conflict =
      pendingWrites?.conflict(proposal.command) ??
      pendingWrites?.tokenConflict(tokenOfAuthorizer(authorizer)) ??
      pendingWrites?.tokenConflict(proposal.sourceToken)
    if (conflict !== undefined) return write.endTurn ? this.#contend(write, conflict) : this.#takeTurn(write)
    write.endTurn?.()
    write.endTurn = undefined
    return undefined
  }

  #runningRestore<M extends Method>(write: WriteCall<M>, { command }: Proposal): Obstacle {
    const restore = this.#deps.kvRestores.conflict(command)
    return restore && this.#contend(write, restore)
  }

  #fullLog<M extends Method>(write: WriteCall<M>, { command }: Proposal): Obstacle {
    const { host, logRoom } = this.#deps
    const room = logRoom?.delay(command, write.delayedSince)
    if (room === undefined) return undefined
    write.delayedSince ??= host.now()
    write.contendedSince = undefined
    return room.then(() => {
      // Its caller may have written a newer value since it gave up.
      if (write.context.signal?.aborted) throw new ConsulError('shutting-down')
    })
  }

  async #takeTurn<M extends Method>(write: WriteCall<M>): Promise<void> {
    const { method, args, context } = write
    write.endTurn =
      this.#conflicting.tryEnter() ?? (await this.#conflicting.wait(this.#conflictClaim(method, args, context)))
  }

  #contend<M extends Method>(write: WriteCall<M>, settled: Promise<unknown>): Promise<unknown> {
    const { host, config } = this.#deps
    write.contendedSince ??= host.now()
    if (host.now() - write.contendedSince > config.rpcHoldTimeout) throw new ConsulError('refused', CONTENDED)
    return settled
  }

  async #commit<M extends Method>(
    { definition, args, context, onProposed }: WriteCall<M>,
    proposal: Proposal & { done?: Reply<M> },
    authorizer: Authorizer,
    weight: number,
  ): Promise<Reply<M>> {
    const { host, replica } = this.#deps
    const [proposedAt, usedBefore] = [host.now(), this.#window.used - weight]
    const { writeId, signal } = context
    const { Origin } = args as WithOrigin
    const identity = loginIdentityOf(tokenOfAuthorizer(authorizer))
    const command = identity === undefined ? proposal.command : { ...proposal.command, identity }
    const outcome = replica.propose(
      Origin === undefined ? command : { ...command, origin: reportedOrigin(Origin) },
      authorizer.accessor,
      writeId && { writeId, signal, reply: proposal.done },
    )
    proposal.onProposed?.(outcome)
    onProposed?.()
    const { index, result } = await outcome
    const committedAt = host.now()
    this.#window.onCommitted(committedAt, committedAt - proposedAt, weight, usedBefore)
    return replyOf(this.#deps, definition, args, authorizer, {
      command: proposal.command,
      done: proposal.done,
      index,
      result,
    })
  }
}

/** Builds the reply to a write that has been applied. */
export function replyOf<M extends Method>(
  { host, store }: Pick<LocalWritesDeps, 'host' | 'store'>,
  definition: Write<M>,
  args: Args<M>,
  authorizer: Authorizer,
  { command, done, index, result }: Outcome & { command: Command; done: Reply<M> | undefined },
): Reply<M> | Promise<Reply<M>> {
  if (result.kind === 'failed')
    throw refused((definition.errorPrefix ?? '') + result.message, kindFromText(result.message))
  const reply = done ?? definition.reply(result, command, index, authorizer, store, args)
  return reply instanceof PendingWork ? finishWork(host, reply) : reply
}
