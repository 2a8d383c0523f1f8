/**
 * The transmit-limited broadcast queue. Each message is piggybacked on a bounded number of packets. Priority goes to
 * the fewest transmits, then the longest message, then the newest. A newer message invalidates an older one with the
 * same subject. Source: docs/internals/memberlist.md.
 */

import { assert } from '../../base/assert.ts'
import { isScannable } from '../../base/invariants.ts'

export interface Broadcast {
  /** A newer broadcast about the same subject replaces this one; "" replaces nothing. */
  subject: string
  bytes: Uint8Array
  /** Called when the retransmit limit is reached or the message is replaced. */
  done?: () => void
}

interface Item extends Broadcast {
  id: number
  transmits: number
}

/** How many times each node retransmits a message. */
export function retransmitLimit(mult: number, nodes: number): number {
  // A node that has left no longer counts itself, but still has its leave to send.
  return mult * Math.ceil(Math.log10(Math.max(1, nodes) + 1))
}

export class Broadcasts {
  /** Messages by number of transmits; each tier is sent from its end, where adding and removing is cheap. */
  readonly #tiers: Item[][] = []
  readonly #bySubject = new Map<string, Item>()
  readonly #limit: () => number
  #nextId = 1
  #size = 0

  /** @param limit returns the retransmit limit for the current pool size */
  constructor(limit: () => number) {
    this.#limit = limit
  }

  get size(): number {
    return this.#size
  }

  cancel(subject: string): void {
    const queued = this.#bySubject.get(subject)
    if (queued !== undefined) this.#drop(queued)
  }

  queue(broadcast: Broadcast): void {
    if (broadcast.subject !== '') this.cancel(broadcast.subject)
    const item = { ...broadcast, id: this.#nextId++, transmits: 0 }
    if (broadcast.subject !== '') this.#bySubject.set(broadcast.subject, item)
    this.#insert(item)
  }

  /**
   * Takes the messages for one packet.
   * @param overhead bytes added to each message
   * @param budget total bytes available
   */
  take(overhead: number, budget: number): Uint8Array[] {
    const out: Uint8Array[] = []
    if (this.#size === 0) return out
    const requeue: Item[] = []
    const limit = this.#limit()
    for (const tier of this.#tiers) {
      if (tier === undefined) continue
      for (let i = tier.length - 1; i >= 0 && budget > overhead;) {
        const item = tier[i]!
        const cost = item.bytes.length + overhead
        if (cost > budget) {
          i = countWhile(tier, ({ bytes }) => bytes.length + overhead <= budget) - 1
          continue
        }
        tier.splice(i--, 1)
        this.#size -= 1
        budget -= cost
        out.push(item.bytes)
        item.transmits += 1
        if (item.transmits >= limit) this.#finish(item)
        else requeue.push(item)
      }
    }
    for (const item of requeue) this.#insert(item)
    return out
  }

  /** Drops the most transmitted messages until at most `sizeMax` remain. */
  prune(sizeMax: number): void {
    for (let t = this.#tiers.length - 1; t >= 0 && this.#size > sizeMax; t--) {
      for (const item of [...this.#tiers[t]!].sort((a, b) => a.id - b.id)) {
        if (this.#size <= sizeMax) return
        this.#drop(item)
      }
    }
  }

  clear(): void {
    const all = this.#tiers.flatMap((tier) => tier.toReversed())
    this.#tiers.length = 0
    this.#bySubject.clear()
    this.#size = 0
    for (const item of all) item.done?.()
  }

  check(): void {
    if (!isScannable(this.#size)) return
    let [size, subjects] = [0, 0]
    for (let transmits = 0; transmits < this.#tiers.length; transmits++) {
      let previous: Item | undefined
      for (const item of this.#tiers[transmits]!) {
        assert(item.transmits === transmits, 'a message is in the tier of its transmits')
        assert(previous === undefined || precedes(item, previous), 'a tier is sorted by priority')
        assert(
          item.subject === '' || this.#bySubject.get(item.subject) === item,
          'a subject has only its newest message',
        )
        previous = item
        size += 1
        if (item.subject !== '') subjects += 1
      }
    }
    assert(size === this.#size, 'the messages are counted')
    assert(subjects === this.#bySubject.size, 'a finished message leaves no subject behind')
  }

  #insert(item: Item): void {
    while (this.#tiers.length <= item.transmits) this.#tiers.push([])
    const tier = this.#tiers[item.transmits]!
    tier.splice(positionOf(tier, item), 0, item)
    this.#size += 1
  }

  #drop(item: Item): void {
    const tier = this.#tiers[item.transmits]!
    const position = positionOf(tier, item)
    if (tier[position] !== item) return
    tier.splice(position, 1)
    this.#size -= 1
    this.#finish(item)
  }

  #finish(item: Item): void {
    if (this.#bySubject.get(item.subject) === item) this.#bySubject.delete(item.subject)
    item.done?.()
  }
}

function precedes(a: Item, b: Item): boolean {
  return a.bytes.length > b.bytes.length || (a.bytes.length === b.bytes.length && a.id > b.id)
}

function positionOf(tier: readonly Item[], item: Item): number {
  return countWhile(tier, (other) => precedes(item, other))
}

/** Binary search for the number of leading items for which `holds` is true. */
function countWhile(tier: readonly Item[], holds: (item: Item) => boolean): number {
  let low = 0
  let high = tier.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(tier[middle]!)) low = middle + 1
    else high = middle
  }
  return low
}
