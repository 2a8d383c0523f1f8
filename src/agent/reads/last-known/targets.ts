/**
 * Finds a node among the instances of the answers that have been served. A client resolves the target of an SRV record
 * itself, and in an outage it may fail over to one that it has never looked up.
 */

import { detached, sizeOf } from '../../../base/cache/heap-size.ts'
import { fold } from '../../../base/text/text.ts'
import type { Node } from '../../../model/catalog/catalog.ts'
import type { Result } from '../table/methods.ts'
import type { Answer, Answers } from './answers.ts'
import type { Grant } from './grants.ts'
import { instancesOf, type Query } from './queries.ts'

/** Beyond this, about 20,000 nodes, the index starts over. An answer is indexed again when it is next served. */
const BYTES_MAX = 4 << 20
/** Of an entry, without its key. */
const ENTRY_BYTES = 96

export class Targets {
  /** The query that names a node, and where. It holds no result, so a dropped answer gives nothing. */
  readonly #byNode = new Map<string, { query: Query; position: number }>()
  #indexed = new WeakSet<Result>()
  #bytes = 0

  add({ grant, query, result }: Answer): void {
    if (this.#indexed.has(result) || result.PeerName) return
    if (this.#bytes >= BYTES_MAX) this.#clear()
    this.#indexed.add(result)
    for (const [position, { Node }] of (instancesOf(query.method, result) ?? []).entries()) {
      if (Node.PeerName) continue
      const key = detached(keyOf(grant, result.Datacenter ?? query.datacenter, Node.Node))
      if (!this.#byNode.has(key)) this.#bytes += ENTRY_BYTES + sizeOf(key)
      this.#byNode.set(key, { query, position })
    }
  }

  #clear(): void {
    this.#byNode.clear()
    this.#indexed = new WeakSet()
    this.#bytes = 0
  }

  find(answers: Answers, grant: Grant, datacenter: string, name: string): { answer: Answer; node: Node } | undefined {
    const entry = this.#byNode.get(keyOf(grant, datacenter, name))
    const answer = entry && answers.get(grant, entry.query.subject, entry.query.variant)
    if (entry === undefined || answer === undefined) return undefined
    const { query, result } = answer
    const node = instancesOf(query.method, result)![entry.position]?.Node
    const isSame = node !== undefined && fold(node.Node) === fold(name) && !node.PeerName && !result.PeerName
    return isSame && (result.Datacenter ?? query.datacenter) === datacenter ? { answer, node } : undefined
  }
}

const keyOf = ({ digest }: Grant, datacenter: string, node: string) => `${digest} ${datacenter} ${fold(node)}`
