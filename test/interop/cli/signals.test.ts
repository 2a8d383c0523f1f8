/** Every long-running command under every signal, compared with the recorded outcomes of Consul 1.16.4. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, CONSUL } from '../../support/process.ts'
import type { ShellJob } from '../../support/shell-job.ts'
import { type Outcome, type Outcomes, outcomesOf, RECORDED, SUBJECTS, startServer } from './signal-outcomes.ts'

const recorded: Record<string, Outcomes> = JSON.parse(readFileSync(RECORDED, 'utf8'))

/** A later effect is still noticed, but blamed on the next signal. */
const NO_EFFECT_MS = 100
const EFFECT_MS = 60_000

/** Consul's outcome, unless it is a known difference. */
function expectedOutcome(command: string, trial: string, consuls: Outcome): Outcome {
  // The packaged unit restarts an agent with it, which then shuts down without leaving the cluster.
  if (command === 'agent' && trial === 'SIGSTKFLT') return 'exit 0'
  // Go prints its stacks and exits with 2, or crashes while printing them. Node.js leaves these signals to the system.
  if (consuls === 'exit 2' || consuls === 'SIGSEGV') return trial
  // Node.js cannot listen for them, and reports such an end of a child as exit code 0.
  if (trial === 'real-time') return 'exit 0'
  return consuls
}

suite('signals', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  let agent: AgentProcess
  before(async () => {
    agent = await startServer(CONSUL)
  })
  after(() => agent?.kill())

  for (const [name, subject] of Object.entries(SUBJECTS)) {
    test(name, async () => {
      const trials = Object.entries(recorded[name]!)
      const expected = Object.fromEntries(
        trials.map(([trial, consuls]) => [trial, expectedOutcome(name, trial, consuls)]),
      )
      const patienceMs = (trial: string) => (expected[trial] === 'runs' ? NO_EFFECT_MS : EFFECT_MS)
      // Unlike Consul's, the job of a lock ends whatever has ended its holder.
      const onEnd = name === 'lock' ? (job: ShellJob) => job.closed : undefined
      assert.deepEqual(await outcomesOf(CONSUL, subject, agent, patienceMs, onEnd), expected)
    })
  }
})
