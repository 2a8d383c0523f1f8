/** Grows one case tenfold at a time up to its limit, alone, and reports the size at which it is most expensive. */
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
/**
 * A cost counts if it recurs this often, each time after a full garbage collection, and once more under the profiler.
 * Loading code does not, nor does code that waits for the optimizing compiler, whose thread is slow on a busy machine.
 */
const CONFIRMATIONS = 4
/** After such a pause, a larger request might freeze the agent. */
const EXCESSIVE_MS = 2 * PAUSE_MS_MAX

interface Step {
  size: number
  bytes: number
  outcome: Outcome
  cost: Cost
  /** Whether the longest pause occurred while the stored rows were read. */
  whenRead: boolean
  /** The step of a tenth of the size. */
  previous?: Step
}

const growthOf = ({ cost, previous }: Step) =>
  cost.busyMs / Math.max(COMPARED_MS_MIN, previous?.cost.busyMs ?? Number.POSITIVE_INFINITY)
const isFine = (step: Step) => step.cost.pauseMs <= PAUSE_MS_MAX && growthOf(step) <= GROWTH_MAX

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
    const steps = await this.#ascend()
    // Its rows are the ones that are stored now.
    const largest = steps.findLast(({ outcome }) => outcome.verdict === 'accepted')
    if (largest !== undefined) await this.#read(largest)
    for (const step of steps.filter((each) => !isFine(each)).toSorted((a, b) => b.cost.pauseMs - a.cost.pauseMs)) {
      const least = await this.#leastOfRepeats(step)
      if (isFine(least)) continue
      const [profiled, stacks] = await this.#profile(least)
      if (isFine(profiled)) continue
      this.#report(least, stacks)
      return true
    }
    return false
  }

  async #ascend(): Promise<Step[]> {
    const { operation, path, dimension, sizeMax } = this.#case
    const bytesMax = operation.bytesMax(path) * 0.99
    const steps: Step[] = []
    let previous: Step | undefined
    for (let size = FIRST_SIZES[dimension]; ;) {
      const step = await this.#send(size, previous)
      steps.push(step)
      if (step.cost.pauseMs > EXCESSIVE_MS && previous !== undefined) {
        if (!isFine(await this.#leastOfRepeats(step))) return steps
      }
      if (previous !== undefined) steps.push(...(await this.#bisect(previous, step)))
      size = Math.min(sizeMax, Math.floor(size * Math.min(10, bytesMax / step.bytes)))
      if (step.outcome.verdict === 'too-large' || size < step.size * 1.2 || size > bytesMax) return steps
      previous = step
    }
  }

  async #bisect(below: Step, above: Step): Promise<Step[]> {
    const reasonOf = ({ outcome }: Step) => outcome.status.replace(/(?<=.{3})\d+/g, '').slice(0, 40)
    if (reasonOf(below) === reasonOf(above)) return []
    const steps: Step[] = []
    let [low, high] = [below.size, above.size]
    for (let n = 0; n < BISECTIONS; n++) {
      const step = await this.#send(Math.round(Math.sqrt(low * high)))
      steps.push(step)
      if (reasonOf(step) === reasonOf(below)) low = step.size
      else high = step.size
    }
    return steps
  }

  async #send(size: number, previous?: Step): Promise<Step> {
    const { operation, token, id, stores } = this.#case
    this.size = size
    const request = operation.encode(this.#case.request(size), TOKENS[token])
    const [outcome, cost] = await this.#session.measure(() => this.#session.send(request))
    this.wrote ||= stores && outcome.verdict === 'accepted'
    this.#session.reportExceptions(`${id} | size ${size}`)
    return { size, bytes: request.bytes, outcome, cost, whenRead: false, previous }
  }

  /** Reads what the step has stored, and counts a longer pause as its own. */
  async #read(step: Step): Promise<void> {
    const { operation, id, stores } = this.#case
    if (!stores) return
    this.size = step.size
    const [, { pauseMs, agent }] = await this.#session.measure(() => this.#readBack.after(operation))
    step.whenRead = pauseMs > step.cost.pauseMs
    if (step.whenRead) Object.assign(step.cost, { pauseMs, agent })
    this.#session.reportExceptions(`${id} | size ${step.size}`)
  }

  /** A write that changes nothing is often skipped, so its rows must be gone first. */
  async #prepareRepeat({ outcome }: Step): Promise<void> {
    if (this.#case.stores && outcome.verdict === 'accepted') await this.#session.reset()
    await this.#session.collectGarbage()
  }

  async #repeat({ size, previous, whenRead }: Step): Promise<Step> {
    const again = await this.#send(size, previous)
    if (whenRead) await this.#read(again)
    return again
  }

  async #leastOfRepeats(first: Step): Promise<Step> {
    let least = first
    for (let n = 0; n < CONFIRMATIONS && !isFine(least); n++) {
      await this.#prepareRepeat(first)
      const again = await this.#repeat(first)
      if (isFine(again) || again.cost.pauseMs < least.cost.pauseMs) least = again
    }
    return least
  }

  #report(least: Step, stacks: string[]): void {
    const { size, bytes, outcome, cost, whenRead, previous } = least
    const pause = `${Math.round(cost.pauseMs)} ms on the ${cost.agent}${whenRead ? ' when read' : ''}`
    const growth =
      growthOf(least) > GROWTH_MAX ? `, ${Math.round(growthOf(least))} times the work of size ${previous?.size}` : ''
    const detail = `${pause} at size ${size} (${formatBytes(bytes)})${growth}: ${JSON.stringify(outcome.status.slice(0, 70))}`
    const lines = [detail, ...stacks]
    this.#session.report({ kind: growth === '' ? 'pause' : 'growth', id: this.#case.id, detail: lines.join('\n') })
  }

  /** Repeats the step to show where its time goes. */
  async #profile(step: Step): Promise<[Step, string[]]> {
    const agent = this.#session.cluster.agents.find(({ name }) => name === step.cost.agent)!
    await this.#prepareRepeat(step)
    await agent.ask('startProfile')
    return [await this.#repeat(step), await agent.ask('stopProfile')]
  }
}
