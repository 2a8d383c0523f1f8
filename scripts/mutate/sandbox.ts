/** Runs a test file against mutants in a temporary copy of the checkout, which agents in child processes also load. */
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runToFirstFailure, type Verdict } from '../test/first-failure.ts'
import { instrument, type Mutant } from './mutants.ts'

/** A test file, or one of its tests. */
export interface Target {
  path: string
  name?: string
}

export interface Outcome extends Verdict {
  reached: Mutant[]
  elapsedMs: number
}

/** Large folders that tests only read. The bundle in `.cache/command` is left out, so that agents run the source. */
const LINKED = ['node_modules', 'dist/ui', '.cache/programs']

export class Sandbox {
  readonly #folder = mkdtempSync(join(tmpdir(), 'mutate-'))
  readonly #copy = join(this.#folder, 'checkout')
  readonly #reachedPath = join(this.#folder, 'reached')
  readonly #nodeArgs: string[]

  /** @param nodeArgs what precedes the test file on the command line of Node.js */
  constructor(root: string, files: string[], nodeArgs: string[]) {
    this.#nodeArgs = nodeArgs
    for (const file of files) cpSync(join(root, file), join(this.#copy, file), { verbatimSymlinks: true })
    for (const path of LINKED.filter((each) => existsSync(join(root, each)) && !files.includes(each))) {
      mkdirSync(join(this.#copy, path, '..'), { recursive: true })
      symlinkSync(join(root, path), join(this.#copy, path))
    }
  }

  /** With the side `before`, this is the control: it has the probes, and the original behaviour. */
  async run(target: Target, mutants: Mutant[], side: 'before' | 'after', timeoutMs: number): Promise<Outcome> {
    const modules = [...Map.groupBy(mutants, ({ file }) => join(this.#copy, file))].map(([path, own]) => {
      const original = readFileSync(path, 'utf8')
      writeFileSync(path, instrument(original, own, side, this.#reachedPath))
      return { path, original }
    })
    writeFileSync(this.#reachedPath, '')
    const startMs = performance.now()
    const { verdict, failedTest } = await this.#execute(target, timeoutMs)
    for (const { path, original } of modules) writeFileSync(path, original)
    const ids = readFileSync(this.#reachedPath, 'utf8').split('\n')
    return {
      verdict,
      failedTest,
      reached: mutants.filter(({ id }) => ids.includes(id)),
      elapsedMs: performance.now() - startMs,
    }
  }

  close(): void {
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 })
  }

  #execute({ path, name }: Target, timeoutMs: number): Promise<Verdict> {
    const { NODE_TEST_CONTEXT: _, ...inherited } = process.env
    // A killed test cannot remove its temporary files, so they go into the sandbox.
    const env = { ...inherited, TMPDIR: this.#folder, PROCONSUL_TEST_CACHE: join(this.#folder, 'compile-cache') }
    const filter = name === undefined ? [] : [`--name=^${name.replace(/\W/g, '.')}$`]
    return runToFirstFailure({
      path,
      args: [...this.#nodeArgs, path, ...filter],
      cwd: this.#copy,
      env: { ...env, NODE_COMPILE_CACHE: env.PROCONSUL_TEST_CACHE },
      timeoutMs,
    })
  }
}
