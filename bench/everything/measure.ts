/** Measures rows at one size of the data. The products take turns at every sample, so that other load affects both. */
import type { Product } from '../table/agents.ts'
import { scoped } from '../table/scoped.ts'
import { median } from '../table/statistics.ts'
import { type Deployment, deploy, prepareData } from './deployment.ts'
import { type Inputs, inputsOf } from './inputs.ts'
import type { Row } from './row.ts'
import { type Reply, Sampler } from './sample.ts'
import type { Measured, Times } from './summary.ts'

const WARM_UP_ROUNDS_MAX = 1000
const SAMPLES = { min: 5, max: 201 }
/** A row that has taken so many times its seconds stops at three samples. */
const OVERTIME = 4

export interface Plan {
  consul: Product
  proconsul: Product
  rows: Row[]
  seed: number
  /** Of each row: half for the warm-up, and half for the samples. */
  seconds: number
}

/** @param starts how often new agents are started; each gives one sample of every first use */
export async function measureSize(plan: Plan, size: number, starts: number): Promise<Measured[]> {
  const data = await prepareData(plan.consul, size, plan.seed)
  const rows = [...plan.rows.filter(({ last }) => !last), ...plan.rows.filter(({ last }) => last)]
  const tallies = rows.map((row) => new Tally(row, inputsOf(row.name, plan.seed, size, data.ids)))
  for (let start = 1; start <= starts; start++) {
    console.error(`size ${size}: start ${start} of ${starts}`)
    await scoped(async (disposables) => {
      const deployments = await settled(
        [plan.consul, plan.proconsul].map((product) => deploy(disposables, product, data)),
      )
      for (const tally of tallies) await tally.attempt(deployments, () => tally.firstUse())
      if (start < starts) return
      console.error(`size ${size}: ${rows.length} rows, warmed up`)
      for (const tally of tallies) await tally.attempt(undefined, () => tally.warm(plan.seconds * 1000))
    })
  }
  return tallies.map((tally) => tally.result())
}

/** Waits for all even if one fails, so that no agent starts after the cleanup. */
async function settled<T>(promises: Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises)
  return Promise.all(promises)
}

/** Consul's reply unless it lacks the feature, then Proconsul's. */
type Round = Reply[]

class Tally {
  readonly #row: Row
  readonly #draw: () => Inputs
  #samplers: Sampler[] = []
  readonly #firstMs: number[][] = []
  readonly #warmMs: number[][] = []
  #bytes = 0
  #rounds = 0
  #error: string | undefined

  constructor(row: Row, draw: () => Inputs) {
    this.#row = row
    this.#draw = draw
    // So that each product goes first in half of the first uses.
    this.#rounds = row.name.length
  }

  /** A failure ends the row, and not the run. @param deployments replace the earlier ones */
  async attempt(deployments: Deployment[] | undefined, measure: () => Promise<void>): Promise<void> {
    if (deployments !== undefined)
      this.#samplers = deployments.slice(this.#row.own ? 1 : 0).map((each) => new Sampler(this.#row, each))
    if (this.#error !== undefined) return
    try {
      await measure()
    } catch (error) {
      this.#error = (error as Error).message
      console.error(`${this.#row.name} failed: ${this.#error}`)
    }
  }

  /** Every run of a command is a new process, and the routes that it calls have their own rows. */
  async firstUse(): Promise<void> {
    const { step, afterWrite, last } = this.#row
    if (step.kind !== 'command' && !afterWrite && !last) this.#firstMs.push(timesOf(await this.#round()))
  }

  async warm(budgetMs: number): Promise<void> {
    let startedAt = performance.now()
    const spentMs = () => performance.now() - startedAt
    const replies = await this.#round()
    if (this.#row.differs === undefined) compareLengths(replies)
    for (let n = 1; n < WARM_UP_ROUNDS_MAX && spentMs() < budgetMs / 2; n++) await this.#round()
    startedAt = performance.now()
    const needed = () => (spentMs() < budgetMs / 2 ? SAMPLES.max : spentMs() < OVERTIME * budgetMs ? SAMPLES.min : 3)
    while (this.#warmMs.length < needed()) {
      const round = await this.#round()
      this.#warmMs.push(timesOf(round))
      this.#bytes = round.at(-1)!.content.length
    }
  }

  async #round(): Promise<Round> {
    const inputs = this.#draw()
    const order = this.#rounds++ % 2 === 0 ? this.#samplers : this.#samplers.toReversed()
    const replies = new Map<Sampler, Reply>()
    for (const sampler of order) replies.set(sampler, await sampler.take(inputs))
    return this.#samplers.map((sampler) => replies.get(sampler)!)
  }

  result(): Measured {
    const { name, scans } = this.#row
    if (this.#error !== undefined) return { name, error: this.#error }
    const first = this.#firstMs.length === 0 ? undefined : medians(this.#firstMs)
    return { name, scans, warm: medians(this.#warmMs), first, bytes: this.#bytes, samples: this.#warmMs.length }
  }
}

const timesOf = (round: Round) => round.map(({ ms }) => ms)

function medians(rounds: number[][]): Times {
  const at = (product: number) => median(rounds.map((round) => round.at(product)!))
  return [rounds[0]!.length === 2 ? at(0) : null, at(-1)]
}

/** Both products must do the same work. Their lists may differ a little, by what anti-entropy has yet to sync. */
function compareLengths(round: Round): void {
  if (round.length < 2 || !round.every(({ content }) => content.subarray(0, 2).equals(Buffer.from('[{')))) return
  const [theirs, ours] = round.map(({ content }) => JSON.parse(String(content)).length) as [number, number]
  if (Math.abs(theirs - ours) > 1 + theirs / 10) throw new Error(`Consul lists ${theirs} items, and Proconsul ${ours}`)
}
