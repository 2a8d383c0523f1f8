/**
 * The deletions through this agent that the answers do not reflect yet. Finding their instances takes a pass over all
 * answers, so they are collected until an answer is needed.
 */
import { detached, sizeOf } from '../../../base/cache/heap-size.ts'
import { fold } from '../../../base/text/text.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { DeregisterRequest } from '../../../model/catalog/catalog.ts'
import type { Method } from '../../../model/rpc.ts'
import type { TxnRequest } from '../../../model/txn.ts'

const NEVER = Number.NEGATIVE_INFINITY
/** Stands for the whole node. No instance has this ID. */
const WHOLE_NODE = ''
/** Stands for all prepared queries: a reply does not tell which has given it. No node has this name. */
const QUERIES = ''
/** Of a deletion, without its names. */
const ENTRY_BYTES = 192

export const mayDelete = (method: Method): boolean =>
  method === 'Catalog.Deregister' || method === 'Txn.Apply' || method === 'PreparedQuery.Apply'

export class Deletions {
  bytes = 0
  /** When each was acknowledged, by datacenter and node, and by instance. */
  readonly #deletedAt = new Map<string, Map<string, Instant>>()

  /** Collects what a successful write has deleted. A changed prepared query counts as deleted. */
  add(method: Method, args: unknown, datacenter: string, now: Instant): void {
    const add = (node: string, id: string) => {
      const key = keyOf(datacenter, node)
      const ofNode = this.#deletedAt.get(key) ?? new Map<string, Instant>()
      this.#deletedAt.set(detached(key), ofNode.set(detached(id), now))
      this.bytes += ENTRY_BYTES + sizeOf(key) + sizeOf(id)
    }
    const { Node, ServiceID, CheckID, PeerName, Op, Ops } = args as DeregisterRequest & TxnRequest & { Op: string }
    if (method === 'PreparedQuery.Apply' && Op !== 'create') add(QUERIES, WHOLE_NODE)
    if (method === 'Catalog.Deregister' && !PeerName && (ServiceID || !CheckID)) add(Node, ServiceID || WHOLE_NODE)
    for (const op of method === 'Txn.Apply' ? (Ops ?? []) : []) {
      if (op.Node?.Verb.startsWith('delete') && !op.Node.Node.PeerName) add(op.Node.Node.Node, WHOLE_NODE)
      if (op.Service?.Verb.startsWith('delete') && op.Service.Service.ID && !op.Service.Service.PeerName)
        add(op.Service.Node, op.Service.Service.ID)
    }
  }

  /** Whether a node, or one of its instances, was deleted after that time. */
  hasInstance(datacenter: string, since: Instant, node: string, id = WHOLE_NODE): boolean {
    const ofNode = this.#deletedAt.get(keyOf(datacenter, node))
    return Math.max(ofNode?.get(WHOLE_NODE) ?? NEVER, ofNode?.get(id) ?? NEVER) > since
  }

  /** The same for any prepared query. */
  hasQuery(datacenter: string, since: Instant): boolean {
    return this.hasInstance(datacenter, since, QUERIES)
  }

  clear(): void {
    this.#deletedAt.clear()
    this.bytes = 0
  }
}

const keyOf = (datacenter: string, node: string) => `${datacenter} ${fold(node)}`
