/** A simulated gRPC call between two peers: ordered, with latency and flow control, until it is cut. */
import type { Transport, TransportEvents } from '../../agent/mesh/peering/stream.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { World } from '../world.ts'

export interface ConnectionOptions {
  latencyMs(): Millis
  /** Messages under way in one direction at which the sender must wait. */
  window: number
}

/** One direction. */
class Pipe {
  readonly queue: { bytes: Uint8Array; at: Instant }[] = []
  isPaused = false
  isBlocked = false
  isScheduled = false
}

export class Connection {
  /** Set them before the first event. Side 0 writes to pipe 0. */
  readonly ends: TransportEvents[] = []
  readonly #world: World
  readonly #options: ConnectionOptions
  readonly #pipes = [new Pipe(), new Pipe()] as const
  #isCut = false

  constructor(world: World, options: ConnectionOptions) {
    this.#world = world
    this.#options = options
  }

  transport(side: 0 | 1): Transport {
    const other = side === 0 ? 1 : 0
    const pipe = this.#pipes[side]
    return {
      send: (bytes) => {
        pipe.queue.push({ bytes: bytes.slice(), at: this.#world.now + this.#options.latencyMs() })
        this.#schedule(side)
        pipe.isBlocked ||= pipe.queue.length >= this.#options.window
        return !pipe.isBlocked
      },
      setPaused: (paused) => {
        this.#pipes[other].isPaused = paused
        this.#schedule(other)
      },
      finish: () => {},
      close: () => (this.#isCut ? undefined : this.cut([other])),
    }
  }

  /** Drops what is under way. The sides that are not notified find out only by their timeouts. */
  cut(notified: readonly (0 | 1)[]): void {
    this.#isCut = true
    for (const side of notified) {
      this.#world.after(this.#options.latencyMs(), () => this.ends[side]!.closed({ cause: 'lost', message: 'reset' }))
    }
  }

  #schedule(side: 0 | 1): void {
    const pipe = this.#pipes[side]
    const [first] = pipe.queue
    if (pipe.isScheduled || pipe.isPaused || first === undefined) return
    pipe.isScheduled = true
    this.#world.at(first.at, () => {
      if (this.#isCut) return
      while (!pipe.isPaused && (pipe.queue[0]?.at ?? Infinity) <= this.#world.now) {
        this.ends[1 - side]!.message(pipe.queue.shift()!.bytes)
      }
      pipe.isScheduled = false
      this.#schedule(side)
      if (!pipe.isBlocked || pipe.queue.length > 0) return
      pipe.isBlocked = false
      this.ends[side]!.drain()
    })
  }
}
