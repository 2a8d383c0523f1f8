/** Measures rows at one size of the data. The products take turns at every sample, so that other load affects both. */
import { inParallel } from '../datacenter/in-parallel.ts'
import type { Product } from '../table/agents.ts'
import { scoped } from '../table/scoped.ts'
import { median } from '../table/statistics.ts'
import { type Data, type Deployment, deploy, prepareData } from './deployment.ts'
import { type Inputs, inputsOf } from './inputs.ts'
import type { Row } from './row.ts'
import { COMMON_ROWS } from './rows/index.ts'
import { type Reply, Sampler } from './sample.ts'
import type { Measured, Times } from './summary.ts'

const WARM_UP_ROUNDS_MAX = 1000
const WARM_UP_SHARE = 2 / 3
const SAMPLES_MAX = 201
/** What a row takes even beyond its budget, as long as its samples have not taken so many budgets. */
const SAMPLES_MIN = [
  { samples: 5, withinBudgets: 4 },
  { samples: 3, withinBudgets: 30 },
]
/** On a busy machine, a phase may take so many times its budget. */
const OVERTIME = 2
/** Of each row that warms up the code that all rows share. */
const COMMON_WARM_UP = { requests: 2000, inFlight: 8 }

export interface Plan {
  consul: Product
  proconsul: Product
  rows: Row[]
  seed: number
  /** Of each row, for its warm-up and its samples. */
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
      await settled(deployments.map((deployment) => warmUpCommonCode(deployment, plan.seed, data)))
      for (const tally of tallies) await tally.attempt(undefined, () => tally.warm(plan.seconds * 1000))
    })
  }
  return tallies.map((tally) => tally.result())
}

/** V8 optimizes code only after thousands of calls, which a single row has no time for. */
async function warmUpCommonCode(deployment: Deployment, seed: number, { size, ids }: Data): Promise<void> {
  for (const row of COMMON_ROWS) {
    const draw = inputsOf(row.name, seed, size, ids)
    await inParallel(COMMON_WARM_UP.requests, COMMON_WARM_UP.inFlight, () => new Sampler(row, deployment).take(draw()))
  }
}

/** Charges each round the time of the fastest, so that other load on the machine hardly changes their number. */
class Budget {
  readonly #ms: number
  #fastestMs = Number.POSITIVE_INFINITY
  rounds = 0
  elapsedMs = 0

  constructor(ms: number) {
    this.#ms = ms
  }

  async charge<T>(round: () => Promise<T>): Promise<T> {
    const startedAt = performance.now()
    const result = await round()
    const ms = performance.now() - startedAt
    this.rounds++
    this.elapsedMs += ms
    this.#fastestMs = Math.min(this.#fastestMs, ms)
    return result
  }

  remains(): boolean {
    return this.rounds === 0 || (this.rounds * this.#fastestMs < this.#ms && this.elapsedMs < OVERTIME * this.#ms)
  }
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
    const { step, last } = this.#row
    if (step.kind !== 'command' && !last) {
      const warmUp = new Budget(budgetMs * WARM_UP_SHARE)
      const replies = await warmUp.charge(() => this.#round())
      if (this.#row.differs === undefined) compareLengths(replies)
      while (warmUp.rounds < WARM_UP_ROUNDS_MAX && warmUp.remains()) await warmUp.charge(() => this.#round())
    }
    const sampling = new Budget(budgetMs * (1 - WARM_UP_SHARE))
    const needed = () => {
      if (sampling.remains()) return SAMPLES_MAX
      return SAMPLES_MIN.find(({ withinBudgets }) => sampling.elapsedMs < withinBudgets * budgetMs)?.samples ?? 1
    }
    while (sampling.rounds < needed()) {
      const round = await sampling.charge(() => this.#round())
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
