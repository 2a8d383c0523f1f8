/** Finds the test files that can load a module, and ranks them by how cheaply they may kill its mutants. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'

export interface TestFile {
  path: string
  /** Recorded CPU time. */
  seconds: number
}

export interface Candidate extends TestFile {
  /** Lower ranks run first. */
  rank: number
}

const RELATIVE_IMPORT = /^(?:import|export) (?!type )[^'=]*'(\.[^']+\.ts)'|(?:import|new URL)\('(\.[^']+\.ts)'/gm
/** A module that starts the command, or imports the package by its name, can load any other. */
const LOADS_EVERYTHING = /bin\/consul'|from 'proconsul/
const EVERYTHING = '*'
/** Each word that a test's path shares with the module's makes the test this many times as likely to kill. */
const SHARED_WORD_WEIGHT = 3

export class Candidates {
  readonly #root: string
  readonly #imports = new Map<string, string[]>()
  readonly #tests: (TestFile & { depths: Map<string, number> })[]

  constructor(root: string, tests: TestFile[]) {
    this.#root = root
    this.#tests = tests.map((test) => ({ ...test, depths: this.#depthsFrom(test.path) }))
  }

  of(module: string): Candidate[] {
    const words = (path: string) => new Set(path.replace(/^(src|test)\/|\..*/g, '').split(/s?(?:[/-]|$)/))
    const own = words(module)
    const found = this.#tests.flatMap(({ path, seconds, depths }) => {
      const depth = depths.get(module) ?? (depths.has(EVERYTHING) ? Math.max(...depths.values()) : undefined)
      const shared = [...words(path)].filter((word) => own.has(word)).length
      return depth === undefined ? [] : { path, seconds, rank: (seconds * depth) / SHARED_WORD_WEIGHT ** shared }
    })
    return found.sort((a, b) => a.rank - b.rank)
  }

  /** The length of the shortest chain of imports to each module. */
  #depthsFrom(test: string): Map<string, number> {
    const depths = new Map([[test, 0]])
    for (const [file, depth] of depths) {
      for (const imported of this.#importsOf(file)) if (!depths.has(imported)) depths.set(imported, depth + 1)
    }
    return depths
  }

  #importsOf(file: string): string[] {
    let imports = this.#imports.get(file)
    if (imports === undefined) {
      const path = join(this.#root, file)
      const source = existsSync(path) ? readFileSync(path, 'utf8') : ''
      imports = [...source.matchAll(RELATIVE_IMPORT)].map((match) => join(dirname(file), match[1] ?? match[2]!))
      if (LOADS_EVERYTHING.test(source)) imports.push(EVERYTHING)
      this.#imports.set(file, imports)
    }
    return imports
  }
}
