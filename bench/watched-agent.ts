/** Runs a durable single-server agent as a separate process that reports its event loop stalls (stalls.ts). */
import type { ChildProcess } from 'node:child_process'
import { join, resolve } from 'node:path'
import type { StallStats } from './stalls.ts'
import { launch, stopChild } from './targets.ts'

const ROOT = resolve(import.meta.dirname, '..')

export interface Agent {
  port: number
  child: ChildProcess
  /** Time from process start until a leader responded. */
  startMs: number
  output(): string
  stalls(request: 'reset' | 'read'): Promise<StallStats>
  kill(): Promise<void>
}

/** @param flags additional agent flags */
export async function start(folder: string, ports: number[], flags: string[] = []): Promise<Agent> {
  const program = ['--import', join(import.meta.dirname, 'stalls.ts'), join(ROOT, 'src/cli/main.ts')]
  const args = ['-server', '-bootstrap', `-data-dir=${folder}`, '-node=bench', ...flags]
  const launched = await launch([process.execPath, ...program], args, ports)
  const { child } = launched
  return {
    ...launched,
    port: ports[0]!,
    stalls(request) {
      child.send(request)
      if (request === 'reset') return Promise.resolve({ clockMs: 0, processorMs: 0, busyMs: 0, residentMb: 0 })
      return new Promise((done) => child.once('message', (stats) => done(stats as StallStats)))
    },
    kill: () => stopChild(child),
  }
}
