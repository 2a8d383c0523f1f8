/** Compares views with what the current stage says that they hold. */
import { clockMs } from '../clock.ts'
import type { Stage, Workload } from '../workload.ts'
import type { View } from './view.ts'

type Expectation = (service: string) => number

export class ViewChecker {
  changedAtMs = 0
  /** Those that have shown what neither the current nor the previous stage has. */
  readonly strays = new Set<View>()
  readonly #workload: Workload
  #current: Expectation
  #previous: Expectation

  constructor(workload: Workload, stage: Stage) {
    this.#workload = workload
    this.#current = this.#expectationOf(stage)
    this.#previous = this.#current
  }

  expect(stage: Stage): void {
    this.#previous = this.#current
    this.#current = this.#expectationOf(stage)
    this.strays.clear()
  }

  isRight({ service, checksum }: View): boolean {
    return checksum === this.#current(service)
  }

  onUpdate(view: View): void {
    this.changedAtMs = clockMs()
    if (!this.isRight(view) && view.checksum !== this.#previous(view.service)) this.strays.add(view)
  }

  #expectationOf(stage: Stage): Expectation {
    const checksums = new Map<string, number>()
    return (service) => {
      if (!checksums.has(service)) checksums.set(service, this.#workload.checksumOf(service, stage))
      return checksums.get(service)!
    }
  }
}
