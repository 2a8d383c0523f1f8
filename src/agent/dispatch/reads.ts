/** The three ways to read the state store. Routing and token resolution are in dispatch.ts. */
import type { Index, Nanos } from '../../base/text/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import type { FoundOf, Read } from '../../core/methods/table.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { Args, CancelSignal, Method } from '../../model/rpc.ts'
import { staticToken } from '../acl/resolved-token.ts'
import { BlockingQueries } from './blocking-queries.ts'
import { readNow } from './run-read.ts'

export interface Reads {
  /** Runs the read synchronously; undefined if it needs more than one slice. */
  peek<M extends Method>(definition: Read<M>, args: Args<M>, authorizer: Authorizer): FoundOf<M> | undefined
  /** Reads the current state. @param signal aborts the read, which then rejects */
  read<M extends Method>(
    definition: Read<M>,
    args: Args<M>,
    authorizer: Authorizer,
    signal?: CancelSignal,
    refuse?: () => Error,
  ): Promise<FoundOf<M>>
  blockingRead: BlockingQueries['read']
  /** Fails all blocked queries. */
  stop(): void
}

/**
 * @returns a function that gives the index of the latest restore from now on. The snapshot loaded at startup does not
 *   count, because no index goes backwards then
 */
export function trackRestores(store: Store): () => Index | undefined {
  const atStart = store.lastRestore
  return () => (store.lastRestore === atStart ? undefined : store.lastRestore?.at)
}

export function makeReads(
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>,
  store: Store,
  restoredAt = trackRestores(store),
  stateAge: () => Nanos = () => 0,
): Reads {
  const queries = new BlockingQueries(host, store, restoredAt, stateAge)
  const peek: Reads['peek'] = (definition, args, authorizer) =>
    store.read((txn) => readNow(definition, txn, args, authorizer))
  return {
    peek,
    read: async (definition, args, authorizer, signal, refuse) =>
      peek(definition, args, authorizer) ??
      (await queries.read(definition, args, staticToken(authorizer), { minIndex: 0, signal, refuse }))!,
    blockingRead: (...params) => queries.read(...params),
    stop: () => queries.stop(),
  }
}
