/** Runs the workloads' steps at a fixed rate. A slow machine gets fewer steps, never a backlog. */
import { messageOf } from '../../../src/base/message-of.ts'
import type { ErrorLog } from './errors.ts'
import type { Step } from './soak.ts'

/** Per workload; keeps the clients well below the agents' connection limits while requests wait for a leader. */
const STEPS_IN_FLIGHT_MAX = 8

export interface Lane {
  name: string
  stepsPerSecond: number
  step: Step
  started: number
  succeeded: number
  inFlight: Set<Promise<void>>
}

export class Load {
  readonly lanes: Lane[] = []
  private readonly errors: ErrorLog
  private timers: NodeJS.Timeout[] = []

  constructor(errors: ErrorLog) {
    this.errors = errors
  }

  add(name: string, stepsPerSecond: number, step: Step): void {
    this.lanes.push({ name, stepsPerSecond, step, started: 0, succeeded: 0, inFlight: new Set() })
  }

  resume(): void {
    this.timers = this.lanes.map((lane) => setInterval(() => this.startStep(lane), 1000 / lane.stepsPerSecond))
  }

  /** Resolves once the steps in progress have ended. */
  async pause(): Promise<void> {
    for (const timer of this.timers) clearInterval(timer)
    await Promise.all(this.lanes.flatMap(({ inFlight }) => [...inFlight]))
  }

  private startStep(lane: Lane): void {
    if (lane.inFlight.size >= STEPS_IN_FLIGHT_MAX) return
    const running = this.runStep(lane).finally(() => lane.inFlight.delete(running))
    lane.inFlight.add(running)
  }

  private async runStep(lane: Lane): Promise<void> {
    const from = Date.now()
    try {
      await lane.step(lane.started++)
      lane.succeeded += 1
    } catch (error) {
      this.errors.add(lane.name, messageOf(error), from)
    }
  }
}
