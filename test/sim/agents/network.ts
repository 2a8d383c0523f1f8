/**
 * TCP and UDP between simulated machines. A cut link drops packets, and holds the bytes of connections until it heals.
 */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import type { Address } from '../../../src/host/host.ts'
import type { World } from '../../../src/sim/world.ts'
import { errno, keyOf, RETRANSMIT_MS, SimConn } from './conn.ts'
import { type Fate, fateOf, type LinkFault, type Packet } from './links.ts'

export { keyOf }

/** Linux's first timeout of a SYN. It doubles with each attempt. */
const SYN_RETRANSMIT_MS: Millis = 1000

export class IpNetwork {
  readonly listeners = new Map<string, (conn: SimConn) => void>()
  readonly udpPorts = new Map<string, (bytes: Uint8Array, from: Address) => void>()
  readonly world: World
  /** Sees everything that is sent. */
  observe: ((route: string, content: Uint8Array | string) => void) | undefined
  /** Sees the dialing end of each new connection. */
  readonly onConnect = new Set<(conn: SimConn) => void>()
  readonly faults = new Set<LinkFault>()
  /** The IP addresses of the machines that have no power. */
  readonly poweredOff = new Set<string>()
  /** The addresses of host names. Any other name stands for itself. */
  readonly names = new Map<string, string[]>()
  /** Extra delays by "from>to"; infinite for a cut link. */
  readonly #delays = new Map<string, Millis>()
  readonly #seed: number
  readonly #losses: Random
  #lastPort = 32_768

  constructor(world: World, seed: number) {
    this.world = world
    this.#seed = seed
    this.#losses = seededRandom(seed)
  }

  /** Delays both directions between two IP addresses. Unlike `faults`, an infinite delay causes no backoff. */
  delay(a: string, b: string, ms: Millis): void {
    this.#delays.set(`${a}>${b}`, ms).set(`${b}>${a}`, ms)
  }

  heal(): void {
    this.#delays.clear()
  }

  /**
   * Depends on the time and not on the number of packets, so that one more packet does not change the rest of a run.
   */
  latency(from: string, to: string): Millis {
    const jitter = seededRandom(this.#seed + this.world.now + 7919 * Number(from.at(-1))).int(2)
    return 1 + jitter + (this.#delays.get(`${from}>${to}`) ?? 0)
  }

  /** @returns if the packet arrives, the time that it takes */
  route(packet: Packet): Fate {
    const { from, to } = packet
    if (this.poweredOff.has(from.host) || this.poweredOff.has(to.host)) return 'blocked'
    const fate = from.host === to.host ? 0 : fateOf(packet, this.faults, this.world.now, this.#losses)
    return typeof fate === 'number' ? fate + this.latency(from.host, to.host) : fate
  }

  freePort(): number {
    this.#lastPort = this.#lastPort === 65_535 ? 32_768 : this.#lastPort + 1
    return this.#lastPort
  }

  sendPacket(from: Address, to: Address, bytes: Uint8Array): void {
    const ms = this.route({ protocol: 'udp', from, to, bytes: bytes.length })
    this.observe?.(`udp ${keyOf(from)} ${keyOf(to)}`, bytes)
    const copy = Buffer.from(bytes)
    if (typeof ms === 'number' && Number.isFinite(ms))
      this.world.after(ms, () => this.udpPorts.get(keyOf(to))?.(copy, from))
  }

  dial(from: string, { host, port }: Address, timeoutMs: Millis = 10_000): Promise<SimConn> {
    const to = { host: this.names.get(host)?.[0] ?? host, port }
    const { promise, resolve, reject } = Promise.withResolvers<SimConn>()
    const deadline = this.world.now + timeoutMs
    const local = { host: from, port: this.freePort() }
    const retry = (afterMs: Millis, backoffMs: Millis) => {
      if (this.world.now + afterMs < deadline) this.world.after(afterMs, () => attempt(backoffMs))
      else this.world.at(deadline, () => reject(errno('ETIMEDOUT')))
    }
    const attempt = (backoffMs: Millis) => {
      const there = this.route({ protocol: 'tcp', from: local, to, bytes: 0 })
      const back = this.route({ protocol: 'tcp', from: to, to: local, bytes: 0 })
      if (there === 'rejected') this.world.after(1, () => reject(errno('ECONNREFUSED')))
      else if (typeof there !== 'number' || typeof back !== 'number') retry(backoffMs, 2 * backoffMs)
      else if (this.world.now + there + back <= deadline) this.world.after(there + back, connect)
      else retry(RETRANSMIT_MS, backoffMs)
    }
    const connect = () => {
      if (this.poweredOff.has(to.host)) return retry(SYN_RETRANSMIT_MS, SYN_RETRANSMIT_MS)
      const accept = this.listeners.get(keyOf(to))
      if (accept === undefined) return reject(errno('ECONNREFUSED'))
      const [near, far] = [new SimConn(this, local, to), new SimConn(this, to, local)]
      near.peer = far
      far.peer = near
      for (const run of this.onConnect) run(near)
      accept(far)
      resolve(near)
    }
    attempt(SYN_RETRANSMIT_MS)
    return promise
  }
}
