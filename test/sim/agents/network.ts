/** TCP and UDP between simulated machines. A cut link drops packets, and holds the bytes of connections until it heals. */
import { seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/units.ts'
import type { Address, Conn, ConnHandler } from '../../../src/host/host.ts'
import type { World } from '../../../src/sim/world.ts'

const RETRANSMIT_MS: Millis = 200

export const keyOf = ({ host, port }: Address) => `${host}:${port}`
const errno = (code: string) => Object.assign(new Error(code), { code })

export class IpNetwork {
  readonly listeners = new Map<string, (conn: SimConn) => void>()
  readonly udpPorts = new Map<string, (bytes: Uint8Array, from: Address) => void>()
  readonly world: World
  /** Sees everything that is sent. */
  observe: ((route: string, content: Uint8Array | string) => void) | undefined
  /** Extra delays by "from>to"; infinite for a cut link. */
  readonly #delays = new Map<string, Millis>()
  readonly #seed: number
  #lastPort = 32_768

  constructor(world: World, seed: number) {
    this.world = world
    this.#seed = seed
  }

  /** Delays both directions between two IP addresses. */
  delay(a: string, b: string, ms: Millis): void {
    this.#delays.set(`${a}>${b}`, ms).set(`${b}>${a}`, ms)
  }

  heal(): void {
    this.#delays.clear()
  }

  /** Depends on the time and not on the number of packets, so that one more packet does not change the rest of a run. */
  latency(from: string, to: string): Millis {
    const jitter = seededRandom(this.#seed + this.world.now + 7919 * Number(from.at(-1))).int(2)
    return 1 + jitter + (this.#delays.get(`${from}>${to}`) ?? 0)
  }

  freePort(): number {
    this.#lastPort = this.#lastPort === 65_535 ? 32_768 : this.#lastPort + 1
    return this.#lastPort
  }

  sendPacket(from: Address, to: Address, bytes: Uint8Array): void {
    const ms = this.latency(from.host, to.host)
    this.observe?.(`udp ${keyOf(from)} ${keyOf(to)}`, bytes)
    const copy = Buffer.from(bytes)
    if (Number.isFinite(ms)) this.world.after(ms, () => this.udpPorts.get(keyOf(to))?.(copy, from))
  }

  dial(from: string, to: Address, timeoutMs: Millis = 10_000): Promise<SimConn> {
    const { promise, resolve, reject } = Promise.withResolvers<SimConn>()
    const deadline = this.world.now + timeoutMs
    const attempt = () => {
      const ms = 2 * this.latency(from, to.host)
      if (this.world.now + ms <= deadline) this.world.after(ms, connect)
      else if (this.world.now >= deadline) reject(errno('ETIMEDOUT'))
      else this.world.after(RETRANSMIT_MS, attempt)
    }
    const connect = () => {
      const accept = this.listeners.get(keyOf(to))
      if (accept === undefined) return reject(errno('ECONNREFUSED'))
      const local = { host: from, port: this.freePort() }
      const [near, far] = [new SimConn(this, local, to), new SimConn(this, to, local)]
      near.peer = far
      far.peer = near
      accept(far)
      resolve(near)
    }
    attempt()
    return promise
  }
}

type Segment = Uint8Array | 'end' | 'reset'

/** One end of a connection. Its send buffer is unlimited. */
export class SimConn implements Conn {
  readonly local: Address
  readonly remote: Address
  readonly unsent = 0
  peer: SimConn | undefined
  readonly #network: IpNetwork
  #outbound: Segment[] = []
  #lastArrival = 0
  readonly #inbound: Segment[] = []
  #handler: ConnHandler | undefined
  #isPaused = false
  #isEnded = false
  #isPeerEnded = false
  #isClosed = false
  #cancelDeadline = () => {}

  constructor(network: IpNetwork, local: Address, remote: Address) {
    this.#network = network
    this.local = local
    this.remote = remote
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
    if (this.#inbound.length > 0) this.#network.world.after(0, () => this.#deliver())
  }

  write(bytes: Uint8Array): boolean {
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
    if (at !== null) this.#cancelDeadline = this.#network.world.at(at, () => this.destroy(errno('ETIMEDOUT')))
  }

  #send(segment: Segment): void {
    this.#network.observe?.(`tcp ${keyOf(this.local)} ${keyOf(this.remote)}`, segment)
    if (this.#outbound.push(segment) === 1) this.#network.world.after(0, () => this.#transmit())
  }

  #transmit(): void {
    const { world } = this.#network
    const ms = this.#network.latency(this.local.host, this.remote.host)
    if (!Number.isFinite(ms)) return void world.after(RETRANSMIT_MS, () => this.#transmit())
    const segments = this.#outbound
    this.#outbound = []
    this.#lastArrival = Math.max(this.#lastArrival, world.now + ms)
    world.at(this.#lastArrival, () => {
      this.peer!.#inbound.push(...segments)
      this.peer!.#deliver()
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
    this.#cancelDeadline()
    this.#network.world.after(0, () => this.#handler?.close(error))
  }
}
