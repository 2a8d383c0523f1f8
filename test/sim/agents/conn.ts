/**
 * A simulated TCP connection: ordered delivery, retransmission with backoff, and a middlebox that can forget it.
 *
 * This TCP has no fast retransmit.
 */
import type { Millis } from '../../../src/base/text/units.ts'
import type { Address, Conn, ConnHandler } from '../../../src/host/host.ts'
import type { World } from '../../../src/sim/world.ts'
import { type Fate, PACKET_BYTES, type Packet } from './links.ts'

/** Linux's shortest retransmission timeout. */
export const RETRANSMIT_MS: Millis = 200

export const keyOf = ({ host, port }: Address) => `${host}:${port}`
export const errno = (code: string) => Object.assign(new Error(code), { code })

interface Network {
  world: World
  observe: ((route: string, content: Uint8Array | string) => void) | undefined
  route(packet: Packet): Fate
}

/** Shared by both ends. */
interface Silence {
  bytesLeft: number
  /** Cleared once it has been called. */
  onFirstDrop: (() => void) | undefined
}

type Segment = Uint8Array | 'end' | 'reset'

const sizeOf = (segment: Segment) => (typeof segment === 'string' ? 0 : segment.length)

/** One end of a connection. Its send buffer is unlimited, and it sends no keepalive probes. */
export class SimConn implements Conn {
  readonly local: Address
  readonly remote: Address
  readonly unsent = 0
  peer: SimConn | undefined
  /** The first byte that this end has sent, which selects the protocol. */
  firstByte: number | undefined
  bytesWritten = 0
  /** Hands an event to the process that owns this end. */
  inProcess = (event: () => void) => event()
  onClosed = () => {}
  readonly #network: Network
  #outbound: Segment[] = []
  #lastArrival = 0
  #backoffMs = RETRANSMIT_MS
  /** What was sent last has arrived, but its acknowledgement cannot. */
  #awaitsAck = false
  #silence: Silence | undefined
  readonly #inbound: Segment[] = []
  #handler: ConnHandler | undefined
  #isPaused = false
  #isEnded = false
  #isPeerEnded = false
  #isClosed = false
  #cancelDeadline = () => {}

  constructor(network: Network, local: Address, remote: Address) {
    this.#network = network
    this.local = local
    this.remote = remote
  }

  get isOpen(): boolean {
    return !this.#isClosed && !this.peer!.#isClosed
  }

  /** Lets so many more bytes pass, in either direction, and then drops everything for good. */
  silenceAfter(bytesLeft: number, onFirstDrop?: () => void): void {
    this.#silence ??= { bytesLeft, onFirstDrop }
    this.peer!.#silence = this.#silence
  }

  open(handler: ConnHandler): void {
    this.#handler = handler
    this.resume()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    if (this.#inbound.length > 0) this.#network.world.after(0, () => this.inProcess(() => this.#deliver()))
  }

  write(bytes: Uint8Array): boolean {
    this.firstByte ??= bytes[0]
    this.bytesWritten += bytes.length
    if (!this.#isEnded && !this.#isClosed) this.#send(Buffer.from(bytes))
    return true
  }

  cork(): void {}
  uncork(): void {}

  end(): void {
    if (this.#isEnded || this.#isClosed) return
    this.#isEnded = true
    this.#send('end')
    if (this.#isPeerEnded) this.#close(undefined)
  }

  destroy(error?: Error): void {
    if (this.#isClosed) return
    this.#send('reset')
    this.#close(error)
  }

  /** Closes it as the death of its process does. */
  kill(): void {
    this.#handler = undefined
    this.destroy()
  }

  deadline(at: number | null): void {
    this.#cancelDeadline()
    if (at === null) return
    let isSet = true
    const cancel = this.#network.world.at(at, () => this.inProcess(() => isSet && this.destroy(errno('ETIMEDOUT'))))
    this.#cancelDeadline = () => {
      isSet = false
      cancel()
    }
  }

  #send(segment: Segment): void {
    this.#network.observe?.(`tcp ${keyOf(this.local)} ${keyOf(this.remote)}`, segment)
    if (this.#outbound.push(segment) === 1) this.#network.world.after(0, () => this.#transmit())
  }

  #transmit(): void {
    const { world } = this.#network
    const route = (from: Address, to: Address, bytes = 0) => this.#network.route({ protocol: 'tcp', from, to, bytes })
    const { local, remote } = this
    const ms = route(local, remote, sizeOf(this.#outbound[0]!))
    if (ms === 'rejected') return this.#arrive(['reset'], 1)
    if (ms === Number.POSITIVE_INFINITY) return void world.after(RETRANSMIT_MS, () => this.#transmit())
    const ack = route(remote, local)
    const isAcked = ack !== 'blocked' && ack !== 'rejected'
    if (typeof ms !== 'number' || (this.#awaitsAck && !isAcked)) {
      world.after(this.#backoffMs, () => this.#transmit())
      this.#backoffMs *= 2
      return
    }
    this.#awaitsAck = !isAcked
    this.#backoffMs = RETRANSMIT_MS
    // A large segment may meet another fate than the small ones before it.
    const large = this.#outbound.findIndex((segment, i) => i > 0 && sizeOf(segment) > PACKET_BYTES)
    const stalls = large > 0 && route(local, remote, sizeOf(this.#outbound[large]!)) === 'blocked'
    const segments = this.#outbound.splice(0, stalls ? large : this.#outbound.length)
    if (stalls) world.after(RETRANSMIT_MS, () => this.#transmit())
    this.peer!.#arrive(this.#beforeSilence(segments), ms)
  }

  #beforeSilence(segments: Segment[]): Segment[] {
    const silence = this.#silence
    if (silence === undefined) return segments
    const passing: Segment[] = []
    for (const segment of segments) {
      const size = sizeOf(segment)
      if (silence.bytesLeft > 0)
        passing.push(typeof segment === 'string' ? segment : segment.subarray(0, silence.bytesLeft))
      if (size > silence.bytesLeft) {
        silence.onFirstDrop?.()
        silence.onFirstDrop = undefined
      }
      silence.bytesLeft = Math.max(0, silence.bytesLeft - size)
    }
    return passing
  }

  #arrive(segments: Segment[], afterMs: Millis): void {
    const { world } = this.#network
    this.#lastArrival = Math.max(this.#lastArrival, world.now + afterMs)
    world.at(this.#lastArrival, () => {
      this.#inbound.push(...segments)
      this.inProcess(() => this.#deliver())
    })
  }

  /** Delivers one event, since each has a tick of its own. */
  #deliver(): void {
    if (this.#handler === undefined || this.#isPaused || this.#isClosed) return
    const segment = this.#inbound.shift()
    if (segment === undefined) return
    this.resume()
    if (segment === 'reset') this.#close(errno('ECONNRESET'))
    else if (segment === 'end') {
      this.#isPeerEnded = true
      this.#handler.end()
      if (this.#isEnded) this.#close(undefined)
    } else this.#handler.data(segment)
  }

  #close(error: Error | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.onClosed()
    this.#cancelDeadline()
    this.#network.world.after(0, () => this.inProcess(() => this.#handler?.close(error)))
  }
}
