/** The runner's usual output: progress, and each failure as it is reported, with what its file has printed. */
import { relative, resolve } from 'node:path'
import type { TestEvent } from 'node:test/reporters'
import { inspect } from 'node:util'
import { ROOT } from './tiers.ts'

/** A run prints at most this many lines of progress for finished files. */
const STEPS = 20
const FILES_PER_STEP_MIN = 5

export class Progress {
  readonly #files: ReadonlySet<string>
  readonly #filesPerStep: number
  readonly #print: (text: string) => void
  readonly #startedAt = performance.now()
  /** In the order of their start. */
  readonly #running = new Set<string>()
  /** What each file has printed, and no failure has shown yet. */
  readonly #outputs = new Map<string, string>()
  #finished = 0

  /** @param files all files of the run, as absolute paths or from the root */
  constructor(files: readonly string[], print: (text: string) => void) {
    this.#files = new Set(files.map((file) => resolve(ROOT, file)))
    this.#filesPerStep = Math.max(FILES_PER_STEP_MIN, Math.ceil(files.length / STEPS))
    this.#print = print
  }

  /** Unlike results, which come in the order of the files, `test:dequeue` and `test:complete` come as they happen. */
  record({ type, data }: TestEvent): void {
    if (type === 'test:dequeue' && this.#isFile(data)) this.#running.add(pathOf(data))
    else if (type === 'test:complete' && this.#isFile(data)) this.#finish(pathOf(data))
    else if (type === 'test:stdout' || type === 'test:stderr') {
      this.#outputs.set(pathOf(data), (this.#outputs.get(pathOf(data)) ?? '') + data.message)
    } else if (type === 'test:diagnostic' && data.file !== undefined) {
      this.#print(`${pathOf(data)}: ${data.message}`)
    } else if (type === 'test:fail' && !data.todo) {
      const error: Error & { failureType?: string } = data.details.error
      if (error.failureType === 'subtestsFailed') return
      const output = this.#outputs.get(pathOf(data)) ?? ''
      this.#outputs.delete(pathOf(data))
      const cause = error.cause ?? error
      const details = `${output}${typeof cause === 'string' ? cause : inspect(cause)}`
      this.#print(`\n✖ ${pathOf(data)}:${data.line}: ${data.name}\n${details.replace(/^/gm, '  ')}\n`)
    }
  }

  /** Prints how far the run is, and which file has been running longest. */
  report(): void {
    const seconds = Math.round((performance.now() - this.#startedAt) / 1000)
    const [oldest] = this.#running
    this.#print(`${this.#finished} of ${this.#files.size} files, ${seconds} s${oldest ? `: running ${oldest}` : ''}`)
  }

  #finish(file: string): void {
    this.#running.delete(file)
    if (++this.#finished % this.#filesPerStep === 0) this.report()
  }

  /** `node:test` reports each file as a test that is named by its path. */
  #isFile({ name, nesting }: { name: string; nesting: number }): boolean {
    return nesting === 0 && this.#files.has(resolve(ROOT, name))
  }
}

function pathOf({ file = '' }: { file?: string }): string {
  return relative(ROOT, resolve(ROOT, file))
}
