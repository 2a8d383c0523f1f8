/**
 * Decides which mutants the tests kill, by group testing. Each test file runs once with all living mutants, so that
 * survivors share its cost. If it fails, a control run shows that it passes without them and which of them it reaches,
 * and smaller groups of those run. Only a mutant that fails the file alone is killed. One mutant can mask another,
 * which then survives wrongly: run it alone to be sure.
 */
import type { Candidate, Candidates } from './candidates.ts'
import { type Mutant, overlap } from './mutants.ts'
import type { Outcome, Sandbox, Target } from './sandbox.ts'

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

/** The search for culprits enlarges its group by this factor after a pass, and reduces it after a failure. */
const GROWTH = 3
/** In a slower file, that search runs only the test that has failed. */
const SLOW_SECONDS = 1.5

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
  const resultOf = (mutant: Mutant) => results.get(mutant)!
  const living = () => mutants.filter((mutant) => resultOf(mutant).killer === undefined)
  // Files that start agents wait for much longer than they compute.
  const firstTimeoutMs = timeoutMs(seconds * 2000)

  /** Kills the mutants that fail the target alone. @returns its control run */
  async function blame(target: Target): Promise<Outcome> {
    const control = await sandbox.run(target, living(), 'before', 2 * firstTimeoutMs)
    if (control.verdict !== 'passed') return control
    // A mutant that many files have reached and passed is an unlikely culprit, so it comes last.
    const suspects = control.reached.toSorted((a, b) => resultOf(a).passed.size - resultOf(b).passed.size)
    for (let size = 1; suspects.length > 0;) {
      const group = suspects.slice(0, size)
      const { verdict, reached } = await sandbox.run(target, group, 'after', timeoutMs(control.elapsedMs))
      const isGuilty = verdict !== 'passed' && reached.length > 0
      if (isGuilty && group.length === 1) {
        resultOf(group[0]!).killer = path
        log(`killed ${group[0]!.id}: ${path} has ${verdict}`)
      }
      if (!isGuilty || group.length === 1) suspects.splice(0, size)
      size = isGuilty ? Math.ceil(group.length / GROWTH) : size * GROWTH
    }
    return control
  }

  let outcome: Outcome | undefined
  while (outcome?.verdict !== 'passed' && living().length > 0) {
    const count = living().length
    outcome = await sandbox.run({ path }, living(), 'after', firstTimeoutMs)
    if (outcome.verdict === 'passed') break
    if (seconds > SLOW_SECONDS && outcome.failedTest !== undefined) await blame({ path, name: outcome.failedTest })
    if (living().length < count) continue
    outcome = await blame({ path })
    if (outcome.verdict !== 'passed') return log(`ignoring ${path}: it has ${outcome.verdict} without a mutant`)
  }
  for (const mutant of living()) {
    resultOf(mutant).untried.delete(path)
    if (outcome?.reached.includes(mutant)) resultOf(mutant).passed.add(path)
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
