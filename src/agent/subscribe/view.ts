/**
 * What a stream of changes adds up to: the instances of a service, in the order in which servers list them. Each change
 * costs what changed and a copy of the list, whose items are shared by all who look at it.
 * Source: Consul's agent/submatview (handler.go), agent/rpcclient/health (view.go).
 */
import type { Index } from '../../base/units.ts'
import { serviceKey } from '../../core/store/engine/tables.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import { DEREGISTER, type ServiceHealthUpdate, type SubscribeEvent } from '../../model/subscribe.ts'

export class View {
  /** Of what it shows; 0 until it shows all that there is. */
  index: Index = 0
  /** Sorted, with their instances in the same places. */
  #keys: string[] = []
  #instances: CheckServiceNode[] = []
  /** Somebody has the list: the next change makes a new one. */
  #shown = false

  /** Never changed afterwards. */
  get instances(): readonly CheckServiceNode[] {
    this.#shown = true
    return this.#instances
  }

  /** @returns whether it shows something new now, and all of it */
  take(event: SubscribeEvent): boolean {
    if (event.EndOfSnapshot) {
      this.index = event.Index
      return true
    }
    const updates = event.EventBatch?.Events ?? [event]
    for (const { ServiceHealth } of updates) if (ServiceHealth) this.#put(ServiceHealth)
    if (this.index === 0) return false
    this.index = Math.max(this.index, event.Index)
    return true
  }

  #put({ Op, CheckServiceNode: instance }: ServiceHealthUpdate): void {
    const { Node, Service } = instance
    // The catalog's order, and behind it the names to the letter: by these instances are told apart.
    const key = `${serviceKey(Node.Node, Service.ID)}\0${Node.Node}\0${Service.ID}`
    const at = this.#placeOf(key)
    const known = this.#keys[at] === key
    if (Op === DEREGISTER && !known) return
    if (this.#shown) {
      this.#instances = this.#instances.slice()
      this.#shown = false
    }
    if (Op === DEREGISTER) {
      this.#keys.splice(at, 1)
      this.#instances.splice(at, 1)
    } else if (known) this.#instances[at] = instance
    else if (at === this.#keys.length) {
      this.#keys.push(key)
      this.#instances.push(instance)
    } else {
      this.#keys.splice(at, 0, key)
      this.#instances.splice(at, 0, instance)
    }
  }

  /** Where the key stands, or belongs. Servers tell all that there is in order: then it is the end. */
  #placeOf(key: string): number {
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
