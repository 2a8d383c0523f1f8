/** Grows one case tenfold at a time up to its limit, alone, and reports the first size at which it is too expensive. */
import type { Case } from './cases.ts'
import { TOKENS } from './data.ts'
import { formatBytes, PAUSE_MS_MAX } from './findings.ts'
import type { Outcome } from './operation.ts'
import type { ReadBack } from './read-back.ts'
import type { Cost, Session } from './session.ts'

const FIRST_SIZES = { length: 990, count: 9, depth: 99 }
/** Tenfold input may take this much more CPU time, since caches and the garbage collector are not linear either. */
const GROWTH_MAX = 40
/** Shorter times are too noisy to compare. */
const COMPARED_MS_MIN = 3
/** Halvings of the step in which the outcome changed, since a request costs most just below a limit. */
const BISECTIONS = 3
/** A cost counts if it occurs this often in a row. Loading code and collecting old garbage do not. */
const CONFIRMATIONS = 3

interface Step {
  size: number
  bytes: number
  outcome: Outcome
  cost: Cost
  /** Whether the longest pause occurred while the stored rows were read. */
  whenRead: boolean
}

export class Climb {
  /** Whether a request was accepted that may have stored something. */
  wrote = false
  size = 0
  readonly #session: Session
  readonly #readBack: ReadBack
  readonly #case: Case

  constructor(session: Session, readBack: ReadBack, grown: Case) {
    this.#session = session
    this.#readBack = readBack
    this.#case = grown
  }

  /** @returns whether it found something */
  async run(): Promise<boolean> {
    const { operation, path, dimension, sizeMax } = this.#case
    const bytesMax = operation.bytesMax(path) * 0.99
    let previous: Step | undefined
    for (let size = FIRST_SIZES[dimension]; ; ) {
      const step = await this.#step(size)
      if (await this.#isTooExpensive(step, previous)) return true
      if (previous !== undefined && (await this.#bisect(previous, step))) return true
      size = Math.min(sizeMax, Math.floor(size * Math.min(10, bytesMax / step.bytes)))
      if (step.outcome.verdict === 'too-large' || size < step.size * 1.2 || size > bytesMax) return false
      previous = step
    }
  }

  async #bisect(below: Step, above: Step): Promise<boolean> {
    const reasonOf = ({ outcome }: Step) => outcome.status.replace(/(?<=.{3})\d+/g, '').slice(0, 40)
    if (reasonOf(below) === reasonOf(above)) return false
    let [low, high] = [below.size, above.size]
    for (let n = 0; n < BISECTIONS; n++) {
      const step = await this.#step(Math.round(Math.sqrt(low * high)))
      if (await this.#isTooExpensive(step)) return true
      if (reasonOf(step) === reasonOf(below)) low = step.size
      else high = step.size
    }
    return false
  }

  async #step(size: number): Promise<Step> {
    const { operation, token, id } = this.#case
    this.size = size
    const request = operation.encode(this.#case.request(size), TOKENS[token])
    const [outcome, cost] = await this.#session.measure(() => this.#session.send(request))
    let whenRead = false
    if (this.#case.stores && outcome.verdict === 'accepted') {
      this.wrote = true
      const [, { pauseMs, agent }] = await this.#session.measure(() => this.#readBack.after(operation))
      whenRead = pauseMs > cost.pauseMs
      if (whenRead) Object.assign(cost, { pauseMs, agent })
    }
    this.#session.reportExceptions(`${id} | size ${size}`)
    return { size, bytes: request.bytes, outcome, cost, whenRead }
  }

  async #isTooExpensive(first: Step, previous?: Step): Promise<boolean> {
    const growthOf = ({ cost }: Step) =>
      cost.busyMs / Math.max(COMPARED_MS_MIN, previous?.cost.busyMs ?? Number.POSITIVE_INFINITY)
    const isFine = (step: Step) => step.cost.pauseMs <= PAUSE_MS_MAX && growthOf(step) <= GROWTH_MAX
    let least = first
    // A pause of twenty times the bound is no noise.
    for (let n = 1; n < CONFIRMATIONS && !isFine(least) && (n === 1 || least.cost.pauseMs < 20 * PAUSE_MS_MAX); n++) {
      const again = await this.#step(first.size)
      if (isFine(again) || again.cost.pauseMs < least.cost.pauseMs) least = again
    }
    if (isFine(least)) return false
    const { size, bytes, outcome, cost, whenRead } = least
    const pause = `${Math.round(cost.pauseMs)} ms on the ${cost.agent}${whenRead ? ' when read' : ''}`
    const growth =
      growthOf(least) > GROWTH_MAX ? `, ${Math.round(growthOf(least))} times the work of size ${previous?.size}` : ''
    const detail = `${pause} at size ${size} (${formatBytes(bytes)})${growth}: ${JSON.stringify(outcome.status.slice(0, 70))}`
    const lines = [detail, ...(await this.#profile(least))]
    this.#session.report({ kind: growth === '' ? 'pause' : 'growth', id: this.#case.id, detail: lines.join('\n') })
    return true
  }

  /** Repeats the step to show where its time goes. */
  async #profile({ size, cost }: Step): Promise<string[]> {
    const agent = this.#session.cluster.agents.find(({ name }) => name === cost.agent)!
    await agent.ask('startProfile')
    await this.#step(size)
    return agent.ask('stopProfile')
  }
}
