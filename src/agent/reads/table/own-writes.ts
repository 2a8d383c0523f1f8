/**
 * The rule for reading one's own writes: no view or last known answer hides a write through this agent. Writes are
 * numbered, so that one holds back the views that it may change without visiting them, until an RPC has confirmed each.
 * In an outage nothing can be confirmed, so the last known answers lose what was deleted (deletions.ts).
 */

import { fold } from '../../../base/text/text.ts'
import type { RegisterRequest } from '../../../model/catalog/catalog.ts'
import type { KVSRequest } from '../../../model/kv/kv.ts'
import { type ChangeScope, traitsOf } from '../../../model/method-traits.ts'
import type { Method, Reply } from '../../../model/rpc.ts'
import type { TxnResponse } from '../../../model/txn.ts'
import { mayDelete } from './deletions.ts'
import type { ReadArgs, Result } from './methods.ts'

/** Beyond this many names, a registration counts as a write of any data, and the list starts over. */
const SERVICES_MAX = 1_024

/** The number of the last write to a key, and how many views have asked for it. */
interface KeyMark {
  written: number
  views: number
}

/** Whether a call may change a kept result. */
export const isOwnWrite = (method: Method): boolean => traitsOf(method).changes !== undefined || mayDelete(method)

export class OwnWrites {
  count = 0
  /** The number of the last write that may have changed ACLs. */
  acl = 0
  /** Called after each successful write that may have deleted something. */
  onDeleted: ((method: Method, args: unknown) => void) | undefined
  /** That of the last write that may have changed any result. */
  #data = 0
  /** That of the last write to this agent's node. The sync of its checks would otherwise hold back all views. */
  #ownNode = 0
  /** That of the last registration on this node, by service. */
  readonly #services = new Map<string, number>()
  /** Only the keys that have a view. */
  readonly #keys = new Map<string, KeyMark>()
  readonly #nodeName: string

  constructor(nodeName: string) {
    this.#nodeName = fold(nodeName)
  }

  /**
   * Sends a write. It is counted before, since a service registration is acknowledged while its sync is in flight; and
   * again after a failure too, since it may still have been applied.
   */
  send<R>(method: Method, args: unknown, send: () => Promise<R>): Promise<R> {
    const scope = traitsOf(method).changes
    if (scope !== undefined) this.#add(method, scope, args)
    const written = scope === undefined ? send() : send().finally(() => this.#add(method, scope, args))
    if (!mayDelete(method)) return written
    return written.then((reply) => {
      if (!(reply as Partial<TxnResponse> | null)?.Errors?.length) this.onDeleted?.(method, args)
      return reply
    })
  }

  /** Numbers the writes to a key from now on. @returns a function that ends this */
  follow(key: string): () => void {
    const mark = this.#keys.get(key) ?? { written: 0, views: 0 }
    mark.views += 1
    this.#keys.set(key, mark)
    return () => {
      if (--mark.views === 0) this.#keys.delete(key)
    }
  }

  /** Whether a write after that number may have changed the result, other than one to ACLs. */
  mayHaveChanged(method: Method, args: ReadArgs, result: Result, since: number): boolean {
    if (since === this.count) return false
    if (since < this.#data || (method === 'KVS.Get' && since < (this.#keys.get(args.Key!)?.written ?? 0))) return true
    if (since >= this.#ownNode) return false
    // An instance can enter such a result without a registration of its service.
    if (method !== 'Health.ServiceNodes' || args.Connect || args.Filter || args.NodeMetaFilters) return true
    // Or end a failover.
    if (result.Datacenter !== undefined) return true
    if (since < (this.#services.get(fold(args.ServiceName!)) ?? 0)) return true
    const instances = (result as Reply<'Health.ServiceNodes'>).Nodes ?? []
    return instances.some(({ Node }) => fold(Node.Node) === this.#nodeName)
  }

  #add(method: Method, scope: ChangeScope, args: unknown): void {
    const write = ++this.count
    const { Node, Service } = args as RegisterRequest
    const isOwnNode = method.startsWith('Catalog.') && fold(Node) === this.#nodeName
    if (isOwnNode && this.#services.size < SERVICES_MAX) {
      this.#ownNode = write
      if (Service) this.#services.set(fold(Service.Service), write)
    } else if (scope === 'data') {
      this.#data = write
      this.#services.clear()
    } else if (scope === 'acl') this.acl = write
    else if (this.#keys.size > 0) this.#markKeys(args as KVSRequest, write)
  }

  #markKeys({ Op, DirEnt }: KVSRequest, write: number): void {
    const mark = this.#keys.get(DirEnt.Key)
    if (mark !== undefined) mark.written = write
    if (Op !== 'delete-tree') return
    for (const [key, each] of this.#keys) if (key.startsWith(DirEnt.Key)) each.written = write
  }
}
