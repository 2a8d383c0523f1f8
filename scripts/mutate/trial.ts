/**
 * Decides which mutants the tests kill, by group testing. Each test file runs once with all living mutants, so that
 * survivors share its cost. If it fails, a control run shows that it passes without them and which of them it reaches,
 * and ever smaller groups of those run. Only a mutant that fails the file alone is killed. One mutant can mask another,
 * which then survives wrongly: run it alone to be sure.
 */
import type { Candidate, Candidates } from './candidates.ts'
import { type Mutant, overlap } from './mutants.ts'
import type { Sandbox } from './sandbox.ts'

export interface Result {
  mutant: Mutant
  killer?: string
  /** The files that have reached the mutant, and passed. */
  passed: Set<string>
  /** The files that can load its module, and have not judged it. */
  untried: Set<string>
}

export interface TrialOptions {
  sandbox: Sandbox
  candidates: Candidates
  /** The recorded CPU time of the files that run for the sake of one mutant. */
  budgetSeconds: number
  /** When a run counts as hanging, given the usual duration of its file. */
  timeoutMs(usualMs: number): number
  log(line: string): void
}

/** The number of smaller groups into which a failing group is split. */
const PARTS = 4

export async function runTrial(mutants: Mutant[], options: TrialOptions): Promise<Result[]> {
  const results = new Map<Mutant, Result>()
  const queue: (Candidate & { result: Result })[] = []
  for (const mutant of mutants) {
    const candidates = options.candidates.of(mutant.file)
    const result: Result = { mutant, passed: new Set(), untried: new Set(candidates.map(({ path }) => path)) }
    results.set(mutant, result)
    let seconds = 0
    for (const candidate of candidates) {
      seconds += candidate.seconds
      if (seconds <= options.budgetSeconds) queue.push({ ...candidate, result })
    }
  }
  const done = new Set<string>()
  for (const { result, ...test } of queue.sort((a, b) => a.rank - b.rank)) {
    if (result.killer !== undefined || done.has(test.path)) continue
    done.add(test.path)
    const living = mutants.filter((mutant) => results.get(mutant)!.killer === undefined)
    const loadable = living.filter((mutant) => results.get(mutant)!.untried.has(test.path))
    for (const group of withoutOverlaps(loadable)) await runFile(test, group, results, options)
  }
  return [...results.values()]
}

async function runFile(
  { path, seconds }: Candidate,
  mutants: Mutant[],
  results: Map<Mutant, Result>,
  { sandbox, timeoutMs, log }: TrialOptions,
): Promise<void> {
  // Files that start agents wait for much longer than they compute.
  const firstTimeoutMs = timeoutMs(seconds * 2000)
  const first = await sandbox.run(path, mutants, 'after', firstTimeoutMs)
  const clean = first.verdict === 'passed' ? first : await sandbox.run(path, mutants, 'before', 2 * firstTimeoutMs)
  if (clean.verdict !== 'passed') return log(`ignoring ${path}: it has ${clean.verdict} without a mutant`)

  async function narrow(suspects: Mutant[]): Promise<void> {
    const size = Math.ceil(suspects.length / PARTS)
    for (let start = 0; start < suspects.length; start += size) {
      const group = suspects.slice(start, start + size)
      const { verdict, reached } = await sandbox.run(path, group, 'after', timeoutMs(clean.elapsedMs))
      if (verdict === 'passed' || reached.length === 0) continue
      if (group.length > 1) await narrow(group)
      else {
        results.get(group[0]!)!.killer = path
        log(`killed ${group[0]!.id}: ${path} has ${verdict}`)
      }
    }
  }

  if (clean !== first) await narrow(clean.reached)
  for (const mutant of mutants) results.get(mutant)!.untried.delete(path)
  for (const result of clean.reached.map((mutant) => results.get(mutant)!)) {
    if (result.killer === undefined) result.passed.add(path)
  }
}

function withoutOverlaps(mutants: Mutant[]): Mutant[][] {
  const groups: Mutant[][] = []
  for (const mutant of mutants) {
    const group = groups.find((members) => !members.some((member) => overlap(member, mutant)))
    if (group === undefined) groups.push([mutant])
    else group.push(mutant)
  }
  return groups
}
