/** The sync's log: each change once, and each problem when it begins or changes, instead of at every attempt. */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Container } from './core/container.ts'
import type { Change, Plan } from './core/plan.ts'

const OUTAGES = {
  engine: ['Waiting for the container engine', 'Reached the container engine'],
  events: ["Polling, since the engine's events cannot be read", "Reading the engine's events"],
  agent: ['Waiting for the agent', 'Reached the agent'],
} as const

/** What became of the changes of one pass. */
export interface Outcome {
  done(change: Change, refusal?: Error): void
  /** Logs the problems that the previous pass did not have. */
  end(): void
  hasRefusals(): boolean
  firstRegistered(): string | undefined
}

export class Report {
  readonly #log: Log
  readonly #signal: AbortSignal
  readonly #outages = new Map<keyof typeof OUTAGES, string>()
  #problems = new Set<string>()

  constructor(log: Log, signal: AbortSignal) {
    this.#log = log
    this.#signal = signal
  }

  failed(part: keyof typeof OUTAGES, cause: unknown): void {
    const error = messageOf(cause)
    const isExplained = part === 'events' && this.#outages.has('engine')
    if (this.#signal.aborted || isExplained || this.#outages.get(part) === error) return
    this.#outages.set(part, error)
    this.#log.warn(OUTAGES[part][0], { error })
  }

  succeeded(part: keyof typeof OUTAGES): void {
    if (this.#outages.delete(part)) this.#log.info(OUTAGES[part][1])
  }

  begin(containers: readonly Container[], { notes }: Plan): Outcome {
    const problems = new Set<string>()
    const warn = (message: string, fields: Record<string, string>) => {
      const key = JSON.stringify(fields)
      if (!this.#problems.has(key)) this.#log.warn(message, fields)
      this.#problems.add(key)
      problems.add(key)
    }
    for (const { id, name } of containers)
      for (const reason of notes.get(id) ?? []) warn('A container is not fully registered', { container: name, reason })
    let hasRefusals = false
    let firstRegistered: string | undefined
    return {
      done: (change, refusal) => {
        const fields = { container: change.container, service: change.serviceName, id: change.serviceId }
        if (refusal === undefined) {
          if (change.steps.some(({ kind }) => kind === 'register')) firstRegistered ??= change.serviceId
          return this.#logChange(change, fields)
        }
        hasRefusals = true
        warn('The agent refused a change', { ...fields, error: refusal.message })
      },
      end: () => {
        this.#problems = problems
      },
      hasRefusals: () => hasRefusals,
      firstRegistered: () => firstRegistered,
    }
  }

  #logChange({ steps, isMissing }: Change, fields: Record<string, string>): void {
    const state = steps.find((step) => step.kind === 'update-check')
    if (steps.every(({ kind }) => kind === 'deregister')) this.#log.info('Deregistered an instance', fields)
    else
      this.#log.info(isMissing ? 'Registered an instance' : 'Updated an instance', { ...fields, state: state?.output })
  }
}
