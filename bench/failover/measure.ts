/** Runs one scenario in a process with its own network and mount namespaces, so that it can reach and leave nothing. */
import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { CACHE } from '../load.ts'
import { makeDataFolder } from '../table/agents.ts'
import { scoped } from '../table/scoped.ts'
import { TIED } from './network.ts'
import type { Figure } from './outages.ts'
import type { Measure } from './probes.ts'

export interface Job {
  /** A key of `FAULTS`. */
  fault: string
  /** The path of `consul`. */
  command: string
  logFolder?: string
}

export interface Result {
  /** When the fault began, and the roles at that time: for reading the logs. */
  startedAt: string
  leader: string
  clientServer: string
  heldSeconds: number
  figures: Partial<Record<Measure, Figure>>
  /** When the application at the client agent gave up its lock, and when the contender acquired it. */
  lockLostSeconds?: number
  lockTakenSeconds?: number
  /** The writes at the client agent that got an error, or no response within 16 s. */
  failedWrites?: number
  /** SYN packets to RPC ports. */
  dials: number
  /** The rise of the Raft term; only for harmless faults. */
  elections?: number
}

const SCENARIO_TIMEOUT_MS = 300_000

export function measure(job: Job): Promise<Result> {
  return runScenario(join(import.meta.dirname, 'scenario.ts'), job)
}

/** @param program gets the job and a `folder` as JSON in its argument, and prints its result as JSON */
export function runScenario<T>(program: string, job: object): Promise<T> {
  mkdirSync(CACHE, { recursive: true })
  return scoped(async (disposables) => {
    const argument = JSON.stringify({ ...job, folder: makeDataFolder(disposables) })
    const scenario = [process.execPath, program, argument]
    const args = [...TIED.slice(1), 'unshare', '--net', '--mount', ...scenario]
    const { stdout } = await promisify(execFile)(TIED[0], args, { timeout: SCENARIO_TIMEOUT_MS })
    return JSON.parse(stdout)
  })
}
