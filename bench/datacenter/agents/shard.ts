/** A generator process. It runs its share of the simulated agents, as the benchmark commands (fleet.ts). */
import { setImmediate as nextTick } from 'node:timers/promises'
import { messageOf } from '../../../src/base/message-of.ts'
import { beginScenario, counted } from '../counts.ts'
import type { ShardCommand, ShardMessage, ShardSettings, ShardStatus } from '../shard-messages.ts'
import { FIRST_STAGE, isOfLostThird, type Stage, Workload } from '../workload.ts'
import { SimulatedAgent } from './agent.ts'
import { type MakeClient, prepareClients } from './clients.ts'
import { Gossip } from './gossip.ts'
import type { View } from './view.ts'
import { ViewChecker } from './view-checker.ts'

/** Agents of all shards that register their instances at the same time. */
const STARTING_MAX = 256
/** Real agents have a CPU each. If all of a process began at once, their deadlines would pass before it got to them. */
const SUBSCRIBERS_PER_TICK = 4
/** The time between two hosts of a rolling deployment. */
const ROLLOUT_STEP_MS = 50

const send = (message: ShardMessage) => process.send!(message)

class Shard {
  readonly gossip: Gossip
  readonly #settings: ShardSettings
  readonly #makeClient: MakeClient
  readonly #workload: Workload
  readonly #checker: ViewChecker
  /** The indexes of the agents that have not started. */
  readonly #waiting: number[]
  #agents: SimulatedAgent[] = []
  #stage = FIRST_STAGE
  #starting = 0
  #lastError: string | undefined

  constructor(settings: ShardSettings, makeClient: MakeClient) {
    const { size, shard, shards } = settings
    this.#workload = new Workload(size)
    this.#checker = new ViewChecker(this.#workload, FIRST_STAGE)
    this.#waiting = Array.from({ length: size.agents }, (_, n) => n).filter((n) => n % shards === shard)
    this.#settings = settings
    this.#makeClient = makeClient
    this.gossip = new Gossip({
      settings,
      share: (members) => send({ kind: 'members', members }),
      onServerEvent: (event, server) => {
        for (const { client, antiEntropy } of this.#agents) {
          client.onServerEvent?.(event, server)
          if (event === 'join') antiEntropy.onServerUp()
        }
      },
    })
  }

  join(): void {
    for (let n = 0; n < STARTING_MAX / this.#settings.shards; n++) void this.#startAgents()
  }

  async subscribe(): Promise<void> {
    for (const [n, { index, client }] of this.#agents.entries()) {
      if (n % SUBSCRIBERS_PER_TICK === 0) await nextTick()
      for (const service of this.#workload.watchedBy(index)) client.watch(service)
    }
  }

  enter(stage: Stage): void {
    const before = this.#stage
    this.#stage = stage
    this.#checker.expect(stage)
    if (stage.version !== before.version) {
      for (const { index, antiEntropy } of this.#agents.filter(({ index }) => index < this.#workload.watched)) {
        setTimeout(() => antiEntropy.set(this.#workload.instancesOn(index, stage)), index * ROLLOUT_STEP_MS)
      }
    }
    if (stage.isThirdGone && !before.isThirdGone) {
      const lost = this.#agents.filter(({ index }) => isOfLostThird(index))
      this.#agents = this.#agents.filter(({ index }) => !isOfLostThird(index))
      for (const agent of lost) agent.stop()
      this.gossip.vanish(isOfLostThird)
    }
  }

  status(): ShardStatus {
    let unsynced = this.#waiting.length + this.#starting
    const wrong: View[] = []
    for (const { antiEntropy, client } of this.#agents) {
      if (!antiEntropy.isSynced) unsynced += 1
      for (const view of client.views) if (!this.#checker.isRight(view)) wrong.push(view)
    }
    const { strays, changedAtMs } = this.#checker
    const { missedProbes } = this.gossip
    return {
      unsynced,
      wrongViews: wrong.length,
      wrongView: wrong.at(-1)?.describe(),
      strayViews: strays.size,
      changedAtMs,
      missedProbes,
      counts: counted,
      lastError: this.#lastError,
    }
  }

  async #startAgents(): Promise<void> {
    for (let index = this.#waiting.shift(); index !== undefined; index = this.#waiting.shift()) {
      this.#starting += 1
      await this.gossip.join(index)
      await this.gossip.serversKnown
      this.#starting -= 1
      const deps = { agent: index, onUpdate: this.#onUpdate, onError: this.#onError }
      const client = this.#makeClient(deps, () => this.gossip.servers())
      const agent = new SimulatedAgent(index, client, this.#settings, this.#onError)
      this.#agents.push(agent)
      await agent.antiEntropy.set(this.#workload.instancesOn(index, this.#stage))
      agent.startRenewals()
    }
  }

  readonly #onUpdate = (view: View): void => this.#checker.onUpdate(view)

  readonly #onError = (error: unknown): void => {
    this.#lastError = messageOf(error)
  }
}

let shard: Shard
process.on('disconnect', () => process.exit())
process.on('message', async (command: ShardCommand) => {
  if (command.kind === 'members') return shard.gossip.adopt(command.members)
  if (command.kind === 'configure') shard = new Shard(command.settings, await prepareClients(command.settings))
  else if (command.kind === 'join') shard.join()
  else if (command.kind === 'subscribe') await shard.subscribe()
  else if (command.kind === 'begin-scenario') beginScenario()
  else if (command.kind === 'stage') shard.enter(command.stage)
  send({ kind: 'status', status: shard.status() })
})
