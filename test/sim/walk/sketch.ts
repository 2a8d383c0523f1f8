/** The rough state of the cluster while a plan is drawn, which makes most of its steps applicable. */
import type { Random } from '../../../src/base/random.ts'
import { agentsOf, type Plan } from './plan.ts'

const PAUSE_SECONDS_MAX = { usual: 100, short: 40 }

export class Sketch {
  readonly running: Set<string>
  readonly stopped = new Set<string>()
  readonly spare: string
  readonly features: readonly string[]
  /** Whether the plan must take only a few minutes. */
  readonly isShort: boolean
  /** The steps so far. */
  readonly taken: string[] = []
  isPartitioned = false
  readonly #random: Random

  constructor(shape: Omit<Plan, 'actions'>, random: Random, isShort: boolean) {
    this.isShort = isShort
    const { initial, spare } = agentsOf(shape)
    this.running = new Set(initial)
    this.spare = spare
    this.features = shape.features
    this.#random = random
  }

  /** The running agents of the first datacenter. */
  get local(): string[] {
    return [...this.running].filter((id) => id !== 'w1')
  }

  get servers(): string[] {
    return this.local.filter((id) => id.startsWith('s'))
  }

  get clients(): string[] {
    return this.local.filter((id) => id.startsWith('c'))
  }

  stop(id: string): void {
    this.running.delete(id)
    this.stopped.add(id)
  }

  chance(probability: number): boolean {
    return this.#random.float() < probability
  }

  pick<T>(items: Iterable<T>): T {
    const all = [...items]
    return all[this.#random.int(all.length)]!
  }

  /** Takes each word with its probability. */
  some(chances: Record<string, number>): string[] {
    return Object.keys(chances).filter((word) => this.chance(chances[word]!))
  }

  /** In seconds, log-uniform. */
  pause(): string {
    return String(Math.round(PAUSE_SECONDS_MAX[this.isShort ? 'short' : 'usual'] ** this.#random.float()))
  }
}
