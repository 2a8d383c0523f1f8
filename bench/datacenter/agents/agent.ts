/** One simulated client agent without its gossip: anti-entropy, watches, coordinate updates and renewals. */
import { originCoordinate } from '../../../src/core/gossip/coordinate.ts'
import type { ShardSettings } from '../shard-messages.ts'
import { agentToken, isHolder, nodeName } from '../workload.ts'
import { AntiEntropy } from './anti-entropy.ts'
import type { Client } from './client.ts'
import { holdLease, holdSession } from './renewals.ts'
import { jitter, repeat } from './timing.ts'

const COORDINATES_PER_SECOND = 64
const COORDINATE_INTERVAL_MS_MIN = 15_000

/** The part of an agent's first interval that is still to come. */
export const firstShareOf = ({ isPreloaded }: ShardSettings) => (isPreloaded ? jitter(1) : 1)

export class SimulatedAgent {
  readonly index: number
  readonly antiEntropy: AntiEntropy
  readonly client: Client
  readonly #settings: ShardSettings
  readonly #onError: (error: unknown) => void
  #isStopped = false

  constructor(index: number, client: Client, settings: ShardSettings, onError: (error: unknown) => void) {
    const { agents } = settings.size
    this.index = index
    this.client = client
    this.#settings = settings
    this.#onError = onError
    const firstShare = firstShareOf(settings)
    this.antiEntropy = new AntiEntropy({ agent: index, agents, rpc: client, firstShare, onError })
    const coordinateMs = Math.max(COORDINATE_INTERVAL_MS_MIN, (agents / COORDINATES_PER_SECOND) * 1000)
    repeat(
      () => coordinateMs + jitter(coordinateMs),
      () => this.#isStopped || this.#sendCoordinate().catch(onError),
      firstShareOf(settings),
    )
  }

  /** Call once the node is registered. */
  startRenewals(): void {
    if (!isHolder(this.index)) return
    const holder = { agent: this.index, client: this.client, isStopped: () => this.#isStopped, onError: this.#onError }
    void holdSession(holder)
    if (this.#settings.hasLeases) void holdLease(holder)
  }

  stop(): void {
    this.#isStopped = true
    this.antiEntropy.stop()
    this.client.stop()
  }

  async #sendCoordinate(): Promise<void> {
    const Coord = originCoordinate()
    Coord.Vec = Coord.Vec!.map(() => jitter(0.001))
    const update = { Datacenter: 'dc1', Node: nodeName(this.index), Token: agentToken(this.index), Coord }
    await this.client.call('Coordinate.Update', update, 'write')
  }
}
