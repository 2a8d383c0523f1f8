/** Runs each plan on real processes from a child process, so that several can run at once. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Plan } from '../../sim/walk/plan.ts'
import type { RunOptions } from '../../sim/walk/walk.ts'
import type { Result } from './processes.ts'

export interface Job extends Omit<RunOptions, 'print'> {
  plan: Plan
  hasTrace: boolean
  /** For the run's files. The child writes its result there. */
  folder: string
}

export async function runInChild(plan: Plan, { print, ...options }: RunOptions): Promise<Result> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-job-'))
  const job: Job = { ...options, plan, hasTrace: print !== undefined, folder }
  try {
    const args = ['--conditions=proconsul-source', join(import.meta.dirname, 'child.ts'), JSON.stringify(job)]
    const child = spawn(process.execPath, args, {
      stdio: ['pipe', 'pipe', 'inherit'],
      env: { ...process.env, TMPDIR: folder },
    })
    createInterface({ input: child.stdout }).on('line', (line) => print?.(line))
    const [code, signal] = await once(child, 'close')
    if (code !== 0) throw new Error(`the process that runs the plan has exited with ${code ?? signal}`)
    return JSON.parse(readFileSync(join(folder, 'result.json'), 'utf8'))
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
