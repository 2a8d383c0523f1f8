/**
 * The materialized view of an event stream: the instances of a service, in the order in which servers list them. The
 * list is copy-on-write, and its items are shared by all readers. Source: Consul's agent/submatview (handler.go),
 * agent/rpcclient/health (view.go).
 */
import { sizeOf } from '../../../base/cache/heap-size.ts'
import type { Index, Instant } from '../../../base/text/units.ts'
import { serviceKey } from '../../../core/store/engine/tables.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { DEREGISTER, type ServiceHealthUpdate, type SubscribeEvent } from '../../../model/catalog/subscribe.ts'
import { SharedInstances } from '../../network/rpc/shared-instances.ts'

const SHARED = new SharedInstances()

export class View {
  /** Index of the view; 0 until the snapshot is complete. */
  index: Index = 0
  /** True after an event that did not raise the index: servers split a large change and index only its last part. */
  partial = false
  /** The server that sent it was still running at this time. Set when a stream ends. */
  servedAt: Instant = Number.NEGATIVE_INFINITY
  /** The estimated size of the instances. */
  bytes = 0
  hasFailover = false
  /** Sorted, and parallel to `#instances`. */
  #keys: string[] = []
  #instances: CheckServiceNode[] = []
  /** The list has been handed out, so the next change must copy it. */
  #shared = false

  /** The returned list is never modified. */
  get instances(): readonly CheckServiceNode[] {
    this.#shared = true
    return this.#instances
  }

  /** Applies an event. @returns whether the view has changed and is complete */
  apply(event: SubscribeEvent): boolean {
    if (event.EndOfSnapshot) {
      // The event that resumes a view does not repeat it.
      this.hasFailover ||= event.HasFailover === true
      this.index = event.Index
      return true
    }
    const updates = event.EventBatch?.Events ?? [event]
    for (const { ServiceHealth } of updates) if (ServiceHealth) this.#put(ServiceHealth)
    if (this.index === 0) return false
    this.partial = event.Index <= this.index
    this.index = Math.max(this.index, event.Index)
    return true
  }

  #put({ Op, CheckServiceNode: decoded }: ServiceHealthUpdate): void {
    const instance = Op === DEREGISTER ? decoded : SHARED.share(decoded)
    const { Node, Service } = instance
    // The catalog's sort key, followed by the case-sensitive names that identify the instance.
    const key = `${serviceKey(Node.Node, Service.ID)}\0${Node.Node}\0${Service.ID}`
    const at = this.#indexOf(key)
    const exists = this.#keys[at] === key
    if (Op === DEREGISTER && !exists) return
    this.bytes += (Op === DEREGISTER ? 0 : sizeOf(instance)) - (exists ? sizeOf(this.#instances[at]) : 0)
    if (this.#shared) {
      this.#instances = this.#instances.slice()
      this.#shared = false
    }
    if (Op === DEREGISTER) {
      this.#keys.splice(at, 1)
      this.#instances.splice(at, 1)
    } else if (exists) this.#instances[at] = instance
    else if (at === this.#keys.length) {
      this.#keys.push(key)
      this.#instances.push(instance)
    } else {
      this.#keys.splice(at, 0, key)
      this.#instances.splice(at, 0, instance)
    }
  }

  /** Binary search for the key's position. Snapshots arrive sorted, so the end is checked first. */
  #indexOf(key: string): number {
    const keys = this.#keys
    let [low, high] = [0, keys.length]
    if (high === 0 || keys[high - 1]! < key) return high
    while (low < high) {
      const middle = (low + high) >>> 1
      if (keys[middle]! < key) low = middle + 1
      else high = middle
    }
    return low
  }
}
