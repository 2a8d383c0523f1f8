/** A client that follows one read through a server's blocking queries, and sees lost and needless wake-ups. */
import { isDeepStrictEqual } from 'node:util'
import { staticToken } from '../../../src/agent/acl/resolved-token.ts'
import type { BlockingQueries } from '../../../src/agent/dispatch/reads/blocking-queries.ts'
import { readNow } from '../../../src/agent/dispatch/reads/run-read.ts'
import type { ReadTxn } from '../../../src/core/store/engine/rows.ts'
import { nodePrefix } from '../../../src/core/store/engine/tables.ts'
import { ConsulError } from '../../../src/model/errors.ts'
import type { QueryMeta } from '../../../src/model/query.ts'
import type { Args, Method, Reply } from '../../../src/model/rpc.ts'
import type { Query } from './watcher.ts'

const bodyOf = (found: unknown) => ({ ...(found as object), Index: 0 })

/** What may wake a query besides its body, as it does in Consul. `ANYTHING` allows every wake-up. */
function signalOf(txn: ReadTxn, { method, args }: Query, found: unknown): unknown {
  if (method === 'Internal.HealthHistory' || method === 'ConfigEntry.ListAll') return ANYTHING
  if (method === 'Health.ServiceNodes') {
    // Any change of the service wakes it, also of an instance that the query does not select.
    const { Connect, Ingress, MergeCentralConfig } = args as Args<typeof method>
    const isPlain = !Connect && !Ingress && !MergeCentralConfig
    return isPlain && (found as Reply<typeof method>).Nodes?.length ? ANYTHING : undefined
  }
  if (method !== 'Catalog.ListServices') return undefined
  const rack = (args as Args<typeof method>).NodeMetaFilters?.rack
  if (rack === undefined) return ANYTHING
  const nodes = [...txn.prefix('nodes', '')].filter(({ Meta }) => Meta?.rack === rack)
  return nodes.flatMap((node) => [...txn.prefix('services', nodePrefix(node.Node))].map((row) => [node, row]))
}

const ANYTHING = Symbol('anything')

export class BlockedClient {
  readonly query: Query
  /** Responses with a new body, and those without a reason. */
  needed = 0
  needless = 0
  readonly #reads: BlockingQueries
  /** Undefined after an error, which ends the client. */
  #body: object | undefined
  #signal: unknown

  constructor(reads: BlockingQueries, query: Query) {
    this.#reads = reads
    this.query = query
  }

  /** Resolves when a read fails, or the server stops. */
  async follow(): Promise<void> {
    const { definition, args, authorizer } = this.query
    try {
      for (let minIndex = 0; !this.#reads.stopped;) {
        const blocking = { ...args, MinQueryIndex: minIndex } as Args<Method>
        const wait = minIndex === 0 ? { minIndex } : { minIndex, until: Number.MAX_SAFE_INTEGER }
        const found =
          minIndex === 0
            ? this.#current()
            : await this.#reads.blockingRead(definition, blocking, staticToken(authorizer), wait)
        const signal = this.#reads.store.read((txn) => signalOf(txn, this.query, found))
        if (minIndex > 0 && !this.#reads.stopped) {
          if (!isDeepStrictEqual(bodyOf(found), this.#body)) this.needed += 1
          else if (signal !== ANYTHING && isDeepStrictEqual(signal, this.#signal)) this.needless += 1
        }
        this.#signal = signal
        this.#body = bodyOf(found)
        minIndex = Math.max(1, (found as QueryMeta).Index)
      }
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
    }
    this.#body = undefined
  }

  /** Whether it has slept through a change. Call when the server has nothing left to do. */
  isBehind(): boolean {
    try {
      return this.#body !== undefined && !isDeepStrictEqual(bodyOf(this.#current()), this.#body)
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      return false
    }
  }

  #current(): unknown {
    const { definition, args, authorizer } = this.query
    return this.#reads.store.read((txn) => readNow(definition, txn, args as Args<Method>, authorizer))
  }
}
