/**
 * Deduplicates user events and queries. A ring buffer indexed by Lamport time records what was seen; anything older
 * than the buffer is dropped, since it could be a duplicate. Source: docs/internals/serf.md.
 */
import { LamportClock } from './lamport.ts'
import type { GossipCodec, UserEvent, UserEvents } from './messages.ts'
import { sameBytes } from './nodes.ts'

const HARD_EVENT_BYTES_MAX = 9 * 1024

/** @returns Serf's error message if the event is too large */
export function encodeUserEvent(event: UserEvent, codec: GossipCodec, bytesMax: number): Uint8Array | string {
  const refusal = `user event exceeds configured limit of ${bytesMax} bytes`
  const size = new TextEncoder().encode(event.Name).length + (event.Payload?.length ?? 0)
  if (size > bytesMax) return `${refusal} before encoding`
  const bytes = codec.encodeSerf(event)
  return bytes.length > Math.min(bytesMax, HARD_EVENT_BYTES_MAX) ? `${refusal} after encoding` : bytes
}

export class EventRing {
  readonly clock = new LamportClock()
  readonly #slots: (UserEvents | null)[]
  #timeMin = 0
  /** Lamport time of the latest event that was delivered or ignored, and must not be delivered after a restart. */
  latest = 0

  /** @param latest Lamport time of the last event delivered before a restart */
  constructor(size: number, latest = 0) {
    this.#slots = new Array<UserEvents | null>(size).fill(null)
    this.clock.increment()
    this.clock.witness(latest)
    this.#timeMin = latest === 0 ? 0 : latest + 1
    this.latest = latest
  }

  /** Ignores events from before this node joined. */
  ignoreBefore(time: number): void {
    if (time <= this.#timeMin || time >= Number.MAX_SAFE_INTEGER) return
    this.#timeMin = time
    this.latest = Math.max(this.latest, time - 1)
  }

  /** @returns whether the event is new and must be delivered and rebroadcast */
  accept({ LTime, Name, Payload }: Pick<UserEvent, 'LTime' | 'Name' | 'Payload'>): boolean {
    if (!this.clock.isPlausible(LTime)) return false
    this.clock.witness(LTime)
    if (LTime < this.#timeMin || isTooOld(LTime, this.clock.time, this.#slots.length)) return false
    const position = LTime % this.#slots.length
    const slot = this.#slots[position]!
    // The payload of a local event is a slice of the encoder's buffer, which it must not keep alive.
    const event = () => ({ Name, Payload: Payload && new Uint8Array(Payload) })
    if (slot === null || slot.LTime !== LTime) {
      this.#slots[position] = { LTime, Events: [event()] }
      this.latest = Math.max(this.latest, LTime)
      return true
    }
    if (slot.Events.some((seen) => seen.Name === Name && sameBytes(seen.Payload, Payload))) return false
    if (slot.Events.length >= SLOT_EVENTS_MAX) return false
    slot.Events.push(event())
    return true
  }

  /** Forgets the events, and accepts none of them again. */
  clear(): void {
    this.#slots.fill(null)
    if (this.latest > 0) this.ignoreBefore(this.latest + 1)
  }

  slots(): readonly (UserEvents | null)[] {
    return this.#slots
  }
}

/** Maximum number of distinct events with one Lamport time. In practice only a few nodes fire at once. */
const SLOT_EVENTS_MAX = 1024

/** Recently seen queries, by Lamport time and ID. */
export class QueryRing {
  readonly clock = new LamportClock()
  readonly #slots: ({ time: number; ids: Set<number> } | null)[]
  readonly #timeMin: number

  /** @param latest Lamport time of the last query handled before a restart */
  constructor(size: number, latest = 0) {
    this.#slots = new Array(size).fill(null)
    this.clock.increment()
    this.clock.witness(latest)
    this.#timeMin = latest === 0 ? 0 : latest + 1
  }

  accept(LTime: number, id: number): boolean {
    if (!this.clock.isPlausible(LTime)) return false
    this.clock.witness(LTime)
    if (LTime < this.#timeMin || isTooOld(LTime, this.clock.time, this.#slots.length)) return false
    const position = LTime % this.#slots.length
    const slot = this.#slots[position]!
    if (slot === null || slot.time !== LTime) {
      this.#slots[position] = { time: LTime, ids: new Set([id]) }
      return true
    }
    if (slot.ids.has(id) || slot.ids.size >= SLOT_EVENTS_MAX) return false
    slot.ids.add(id)
    return true
  }
}

function isTooOld(time: number, clock: number, size: number): boolean {
  return clock > size && time < clock - size
}
