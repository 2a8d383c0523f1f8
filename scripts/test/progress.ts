/**
 * The runner's usual output: progress, and each failure with what its file has printed. A passing file prints nothing.
 */
import { relative } from 'node:path'
import type { TestEvent } from 'node:test/reporters'
import { inspect } from 'node:util'
import { ROOT } from './tiers.ts'

/** A run prints at most this many lines of progress for finished files. */
const STEPS = 20
const FILES_PER_STEP_MIN = 5

export class Progress {
  readonly #total: number
  readonly #filesPerStep: number
  readonly #print: (text: string) => void
  readonly #startedAt = performance.now()
  /** In the order of their start. */
  readonly #running = new Set<string>()
  readonly #finished = new Set<string>()

  constructor(total: number, print: (text: string) => void) {
    this.#total = total
    this.#filesPerStep = Math.max(FILES_PER_STEP_MIN, Math.ceil(total / STEPS))
    this.#print = print
  }

  start(file: string): void {
    if (this.#finished.delete(file)) this.#print(`running ${file} again, alone: it timed out`)
    this.#running.add(file)
  }

  finish(file: string): void {
    this.#running.delete(file)
    if (this.#finished.add(file).size % this.#filesPerStep === 0) this.report()
  }

  /** Prints how far the run is, and which file has been running longest. */
  report(): void {
    const seconds = Math.round((performance.now() - this.#startedAt) / 1000)
    const [oldest] = this.#running
    this.#print(`${this.#finished.size} of ${this.#total} files, ${seconds} s${oldest ? `: running ${oldest}` : ''}`)
  }
}

/** @returns a text for each failure among the events, with the output of its file since the previous one */
export function describeFailures(events: readonly TestEvent[]): string[] {
  const texts: string[] = []
  let output = ''
  for (const { type, data } of events) {
    if (type === 'test:stdout' || type === 'test:stderr') output += data.message
    else if (type === 'test:diagnostic' && data.file !== undefined) output += `${data.message}\n`
    else if (type === 'test:fail' && !data.todo) {
      const error: Error & { failureType?: string } = data.details.error
      if (error.failureType === 'subtestsFailed') continue
      const cause = error.cause ?? error
      const details = `${output}${typeof cause === 'string' ? cause : inspect(cause)}`.replace(/^/gm, '  ')
      texts.push(`\n✖ ${relative(ROOT, data.file ?? data.name)}:${data.line}: ${data.name}\n${details}\n`)
      output = ''
    }
  }
  return texts
}
