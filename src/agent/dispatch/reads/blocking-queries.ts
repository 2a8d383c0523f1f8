/**
 * Reads the state store: at once if possible, and otherwise as a read that waits, for a change or for its time slices.
 * Groups the identical ones of those (read-group.ts), and paces their responses.
 */

import type { Index, Nanos } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { FoundOf, Read } from '../../../core/methods/table.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { staticToken } from '../../acl/resolved-token.ts'
import { LastResults } from './last-results.ts'
import { type GroupDeps, ReadGroup } from './read-group.ts'
import { readNow } from './run-read.ts'
import { type ReadToken, type Wait, WaitingRead } from './waiting-read.ts'

/** Queued tasks per step. Their responses are sent after it, and may take a millisecond each. */
const TASKS_MAX = 16
/** Longer queries are not shared, so that no copy of their arguments is held. */
const KEY_LENGTH_MAX = 2_048
/** Groups without a read. Each holds its key and a few watches. */
const IDLE_GROUPS_MAX = 32

/**
 * @returns a function that gives the index of the latest restore from now on. The snapshot loaded at startup does not
 *   count, because no index goes backwards then
 */
export function trackRestores(store: Store): () => Index | undefined {
  const atStart = store.lastRestore
  return () => (store.lastRestore === atStart ? undefined : store.lastRestore?.at)
}

export class BlockingQueries implements GroupDeps {
  readonly host: Pick<Host, 'now' | 'wake'>
  readonly scheduler: Scheduler
  readonly store: Store
  readonly restoredAt: () => Index | undefined
  readonly stateAge: () => Nanos
  readonly lastResults = new LastResults()
  stopped = false
  readonly #groups = new Map<string, ReadGroup>()
  /** In the order in which they became empty. */
  readonly #idle = new Set<ReadGroup>()
  /** Numbers for the definitions and rule sets in keys. */
  readonly #ids = new WeakMap<object, number>()
  #lastId = 0
  /** Those from `#taskCount` on have not run yet. */
  #tasks: (() => void)[] = []
  #taskCount = 0

  constructor(
    host: Pick<Host, 'now' | 'wake' | 'scheduler'>,
    store: Store,
    restoredAt = trackRestores(store),
    stateAge: () => Nanos = () => 0,
  ) {
    this.host = host
    this.scheduler = host.scheduler
    this.store = store
    this.restoredAt = restoredAt
    this.stateAge = stateAge
  }

  /** Runs the read synchronously; undefined if it needs more than one slice. */
  peek<M extends Method>(definition: Read<M>, args: Args<M>, authorizer: Authorizer): FoundOf<M> | undefined {
    return this.store.read((txn) => readNow(definition, txn, args, authorizer))
  }

  /** Reads the current state. An aborted `signal` makes it reject. */
  async read<M extends Method>(
    definition: Read<M>,
    args: Args<M>,
    authorizer: Authorizer,
    claim?: Pick<Wait, 'signal' | 'refuse'>,
  ): Promise<FoundOf<M>> {
    const found = this.peek(definition, args, authorizer)
    return found ?? (await this.blockingRead(definition, args, staticToken(authorizer), { minIndex: 0, ...claim }))!
  }

  /** Waits until the result is new or the wait times out; undefined if the token was revoked. */
  blockingRead<M extends Method>(
    definition: Read<M>,
    args: Args<M>,
    token: ReadToken,
    wait: Wait,
  ): Promise<FoundOf<M> | undefined> {
    const group = this.#groupFor(definition as Read<Method>, args, token.authorizer, wait.until !== undefined)
    return new Promise<unknown>((resolve, reject) =>
      group.join(new WaitingRead(this, group, [args, token, wait], resolve, reject)),
    ) as Promise<FoundOf<M> | undefined>
  }

  stop(): void {
    this.stopped = true
    for (const group of this.#groups.values()) {
      group.stop()
      this.#remove(group)
    }
  }

  enqueue(task: () => void): void {
    if (this.#tasks.push(task) === 1) void Promise.resolve().then(this.#runTasks)
  }

  onEmpty(group: ReadGroup): void {
    if (this.stopped || !group.isWorthKeeping) return this.#remove(group)
    this.#idle.add(group)
    if (this.#idle.size > IDLE_GROUPS_MAX) this.#remove(this.#idle.values().next().value!)
  }

  #remove(group: ReadGroup): void {
    group.close()
    this.#idle.delete(group)
    if (this.#groups.get(group.key) === group) this.#groups.delete(group.key)
  }

  #groupFor(definition: Read<Method>, args: object, authorizer: Authorizer, blocks: boolean): ReadGroup {
    // Of the token, only the permissions count, and that only authenticated requests get `ResultsFilteredByACLs`.
    const Token = isAuthenticated((args as QueryOptions).Token)
    const query = JSON.stringify({ ...args, Token, MinQueryIndex: blocks, MaxQueryTime: undefined })
    const key =
      query.length > KEY_LENGTH_MAX
        ? String(++this.#lastId)
        : `${this.#idOf(definition)} ${this.#idOf(authorizer.rules ?? authorizer)} ${query}`
    let group = this.#groups.get(key)
    if (group === undefined) {
      group = new ReadGroup(this, key, definition, blocks)
      this.#groups.set(key, group)
    } else this.#idle.delete(group)
    return group
  }

  #idOf(object: object): number {
    let id = this.#ids.get(object)
    if (id === undefined) {
      id = ++this.#lastId
      this.#ids.set(object, id)
    }
    return id
  }

  readonly #runTasks = (): void => {
    const first = this.#taskCount
    while (this.#taskCount < Math.min(this.#tasks.length, first + TASKS_MAX)) {
      if (!this.scheduler.hasTime() && this.#taskCount > first) break
      this.#tasks[this.#taskCount++]!()
    }
    // A queue that never empties must not retain the tasks that have run.
    if (this.#taskCount * 2 >= this.#tasks.length) {
      this.#tasks = this.#tasks.slice(this.#taskCount)
      this.#taskCount = 0
    }
    if (this.#tasks.length > 0) this.scheduler.defer('watches', this.#runTasks)
  }
}
