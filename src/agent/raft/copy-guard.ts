/**
 * Refuses every command that would change a secondary datacenter's copy of a replicated prefix, except for those of the
 * copying itself. Only the leader's decision to propose is affected: every server applies the log as Consul does.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { claimedPrefixes } from '../../core/store/sites/copies.ts'
import type { Store } from '../../core/store/store.ts'
import type { Command } from '../../model/command.ts'
import { callerError, ERRORS } from '../../model/errors.ts'
import { overlap } from '../../model/sites/kv-replication.ts'
import type { Stage } from './stages.ts'

export class CopyGuard {
  readonly #store: Pick<Store, 'read'>
  readonly #primary: string
  /** From the state; undefined once that has changed. */
  #claimed: string[] | undefined
  /** Those that the leader is writing, whatever the state says meanwhile. */
  readonly #held: string[] = []
  readonly #own = new WeakSet<Command>()
  readonly #restores = new Set<Promise<unknown>>()

  constructor(store: Pick<Store, 'read' | 'onChange' | 'onReplace'>, primary: string) {
    this.#store = store
    this.#primary = primary
    const forget = () => {
      this.#claimed = undefined
    }
    store.onChange(['system-metadata'], forget)
    store.onReplace(forget)
  }

  readonly check: Stage = (write, next) => {
    const { command } = write
    if (this.#own.has(command)) return next(write)
    this.#claimed ??= this.#store.read(claimedPrefixes)
    const prefix = changedBy(command, this.#claimed) ?? changedBy(command, this.#held)
    if (prefix !== undefined) {
      const primary = this.#primary
      const remedy = `write to it there, with -datacenter=${primary} or ?dc=${primary}`
      const message = `Prefix ${quoteGo(prefix)} ${ERRORS['read-only-copy'].text} ${primary}: ${remedy}`
      return Promise.reject(callerError('read-only-copy', message))
    }
    const outcome = next(write)
    if (command.type === 'KVRestore') {
      const forget = () => this.#restores.delete(outcome)
      this.#restores.add(outcome)
      outcome.then(forget, forget)
    }
    return outcome
  }

  /** Whether a deletion of all keys would be refused. */
  hasCopies(): boolean {
    return this.#held.length > 0 || this.#store.read(claimedPrefixes).length > 0
  }

  /** Refuses the writes of others to the prefix until `run` has ended. */
  async holding<T>(prefix: string, run: () => Promise<T>): Promise<T> {
    this.#held.push(prefix)
    try {
      return await run()
    } finally {
      this.#held.splice(this.#held.indexOf(prefix), 1)
    }
  }

  /** Lets a command of the copying pass. */
  permit(command: Command): Command {
    this.#own.add(command)
    return command
  }

  /** A restore is proposed chunk by chunk, so a barrier alone does not wait for it. */
  restoresEnded(): Promise<unknown> {
    return Promise.allSettled(this.#restores)
  }
}

const WRITING_VERBS = new Set(['set', 'cas', 'lock', 'unlock', 'delete', 'delete-cas', 'delete-tree'])

/** The first of the prefixes in which the command may change a key. */
function changedBy({ type, body }: Command, prefixes: readonly string[]): string | undefined {
  if (prefixes.length === 0) return undefined
  const changed = (verb: string, key: string) =>
    prefixes.find((prefix) => (verb === 'delete-tree' ? overlap(prefix, key) : key.startsWith(prefix)))
  if (type === 'KVS') return changed(body.Op, body.DirEnt.Key)
  // Decoding a large restore would take too long.
  if (type === 'KVRestore' && body.Runs.length > 1) return changed('delete-tree', body.Prefix)
  const ops = type === 'Txn' ? body.Ops?.map(({ KV }) => KV) : type === 'KVRestore' ? body.Runs[0]?.ops() : undefined
  for (const op of ops ?? []) {
    const prefix = op !== null && WRITING_VERBS.has(op.Verb) ? changed(op.Verb, op.DirEnt.Key) : undefined
    if (prefix !== undefined) return prefix
  }
  return undefined
}
