/** Runs test files, each in a process of its own: decides what runs beside what, and repeats those that timed out. */
import type { TestEvent } from 'node:test/reporters'
import { mayRepeat, REPEATS_MAX } from './repeats.ts'
import { merge, type Results, resultsOf } from './results.ts'
import { batches } from './tiers.ts'

export interface Plan {
  files: readonly string[]
  /** These run beside the others. */
  background: readonly string[]
  concurrency: number
  /** @returns all events of the file, once it has ended */
  runFile(file: string): Promise<TestEvent[]>
}

export async function runFiles({ files, background, concurrency, runFile }: Plan): Promise<Results> {
  const results = new Map<string, Results>()
  const timedOut: string[] = []

  async function work(queue: Iterable<string>): Promise<void> {
    for (const file of queue) {
      const events = await runFile(file)
      results.set(file, resultsOf(events))
      if (mayRepeat(file, events)) timedOut.push(file)
    }
  }

  async function runForeground(): Promise<void> {
    for (const batch of batches(files)) {
      const queue = batch.values()
      await Promise.all(Array.from({ length: concurrency }, () => work(queue)))
    }
    await work(backgroundQueue)
  }

  const backgroundQueue = background.values()
  await Promise.all([runForeground(), work(backgroundQueue)])
  for (const file of timedOut.length <= REPEATS_MAX ? timedOut : []) {
    const { failures } = results.get(file)!
    const reason = failures.find((failure) => /time(d )?out/.test(failure)) ?? failures[0]!
    const repeated = [reason.startsWith(file) ? reason : `${file}: ${reason}`]
    results.set(file, { ...resultsOf(await runFile(file)), repeated })
  }
  return merge([...results.values()])
}
