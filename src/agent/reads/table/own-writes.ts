/**
 * Numbers the writes through this agent, so that one write holds back the views that it may change without visiting
 * them.
 */

import { fold } from '../../../base/text/text.ts'
import type { RegisterRequest } from '../../../model/catalog/catalog.ts'
import type { ChangeScope } from '../../../model/method-traits.ts'
import type { Method, Reply } from '../../../model/rpc.ts'
import type { Query, Result } from '../views/queries.ts'

/** Beyond this many names, a registration counts as a write of any data, and the list starts over. */
const SERVICES_MAX = 1_024

export class Writes {
  count = 0
  /** The number of the last write that may have changed any result, and of the last one that may have changed ACLs. */
  data = 0
  acl = 0
  /** That of the last write to this agent's node. The sync of its checks would otherwise hold back all views. */
  #ownNode = 0
  /** That of the last registration on this node, by service. */
  readonly #services = new Map<string, number>()
  readonly #nodeName: string

  constructor(nodeName: string) {
    this.#nodeName = fold(nodeName)
  }

  /** @returns the write's number */
  add(method: Method, scope: ChangeScope, args: unknown): number {
    const write = ++this.count
    const { Node, Service } = args as RegisterRequest
    const isOwn = method.startsWith('Catalog.') && fold(Node) === this.#nodeName
    if (isOwn && this.#services.size < SERVICES_MAX) {
      this.#ownNode = write
      if (Service) this.#services.set(fold(Service.Service), write)
    } else if (scope !== 'kv') {
      this[scope] = write
      if (scope === 'data') this.#services.clear()
    }
    return write
  }

  /** Whether a write after that number may have changed the result, other than one to a key or to ACLs. */
  mayHaveChanged({ method, args }: Query, result: Result, since: number): boolean {
    if (since < this.data) return true
    if (since >= this.#ownNode) return false
    // An instance can enter such a result without a registration of its service.
    if (method !== 'Health.ServiceNodes' || args.Connect || args.Filter || args.NodeMetaFilters) return true
    if (since < (this.#services.get(fold(args.ServiceName!)) ?? 0)) return true
    const instances = (result as Reply<'Health.ServiceNodes'>).Nodes ?? []
    return instances.some(({ Node }) => fold(Node.Node) === this.#nodeName)
  }
}
