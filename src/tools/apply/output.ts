/** Prints what `export`, `diff` and `apply` have to say: as it happens, or as one JSON object at the end. */
import { messageOf } from '../../base/message-of.ts'
import type { Io } from '../../cli/command.ts'
import { escapeText } from '../../cli/kv/display.ts'
import { printPainted } from '../../cli/paint.ts'
import { connectionHint } from '../../cli/remedies.ts'
import { printJson } from '../../cli/terminal.ts'
import { type Problem, Refusal } from './core/problems.ts'
import { planJson, planText, problemText, shortened, type View } from './core/render.ts'

export class Output {
  readonly isJson: boolean
  readonly #io: Io
  readonly #fields: Record<string, unknown> = {}
  readonly #warnings: string[] = []
  #problems: readonly Problem[] = []

  constructor(io: Io, isJson: boolean) {
    this.#io = io
    this.isJson = isJson
  }

  readonly warn = (text: string): void => {
    this.#warnings.push(text)
    if (!this.isJson) this.#io.err(`Warning: ${escapeText(text)}`)
  }

  /** A long list is complete only in JSON. */
  warnOfAll(texts: readonly string[]): void {
    for (const text of this.isJson ? texts : shortened(texts)) this.warn(text)
  }

  /** Prints the line, or adds the fields to the JSON object. */
  say(line: string | undefined, fields: object = {}): void {
    Object.assign(this.#fields, fields)
    if (!this.isJson && line !== undefined) this.#io.out(line)
  }

  showPlan(set: string, view: View): void {
    if (this.isJson) this.say(undefined, { Set: set, ...planJson(view) })
    else printPainted(this.#io, (paint) => planText(view, paint))
  }

  /** @param outcome what the cluster is left with */
  fail(error: unknown, outcome?: string): void {
    this.#problems = error instanceof Refusal ? error.problems : [{ message: messageOf(error) }]
    const lines = shortened(this.#problems.map((problem) => `Error: ${problemText(problem)}`))
    for (const line of [...lines, connectionHint(error), outcome]) if (line !== undefined) this.#io.err(line)
  }

  /** @param outcome what the cluster is left with if `work` throws @returns the exit code */
  async run(work: () => Promise<number>, outcome?: string): Promise<number> {
    const code = await work().catch((error) => {
      this.fail(error, outcome)
      return 1
    })
    const Errors = this.#problems.map(({ file, line, message }) => ({ File: file, Line: line, Message: message }))
    if (this.isJson) printJson(this.#io, { ...this.#fields, Warnings: this.#warnings, Errors })
    return code
  }
}
