/**
 * What an agent knows of its paths to other agents. Loss that one connection has met will also stall the others to that
 * peer, and a quiet connection would learn of it only by timing out.
 */
import { PathTiming } from './watchdog.ts'

/** This many peers are remembered. Addresses can change without limit. */
const PEERS_MAX = 1_024

/** Not Raft's appends: a slow disk stalls those too. */
type Kind = 'rpc' | 'grpc' | 'heartbeat'

export class Paths {
  readonly #byAddress = new Map<string, Partial<Record<Kind, PathTiming>>>()

  /** @param address `host:port` */
  to(address: string, kind: Kind): PathTiming {
    const timings = this.#byAddress.get(address) ?? {}
    if (timings[kind] !== undefined) return timings[kind]
    if (this.#byAddress.size >= PEERS_MAX) this.#byAddress.clear()
    this.#byAddress.set(address, timings)
    timings[kind] = new PathTiming(Object.values(timings)[0])
    return timings[kind]
  }
}
