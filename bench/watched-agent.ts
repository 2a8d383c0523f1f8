/** Runs a durable single-server agent as a separate process that reports its event loop stalls (stalls.ts). */
import { join, resolve } from 'node:path'
import type { StallStats } from './stalls.ts'
import { type ReadyAgent, startOnPorts } from './targets.ts'

const ROOT = resolve(import.meta.dirname, '..')

export interface Agent extends ReadyAgent {
  port: number
  stalls(request: 'reset' | 'read'): Promise<StallStats>
}

/** @param flags additional agent flags */
export async function start(folder: string, ports: number[], flags: string[] = []): Promise<Agent> {
  const program = ['--import', join(import.meta.dirname, 'stalls.ts'), join(ROOT, 'src/main/main.ts')]
  const args = ['-server', '-bootstrap', `-data-dir=${folder}`, '-node=bench', ...flags]
  const launched = await startOnPorts([process.execPath, ...program], args, ports)
  const { child } = launched
  return {
    ...launched,
    port: ports[0]!,
    stalls(request) {
      child.send(request)
      if (request === 'reset') return Promise.resolve({ clockMs: 0, processorMs: 0, busyMs: 0, residentMb: 0 })
      return new Promise((done) => child.once('message', (stats) => done(stats as StallStats)))
    },
  }
}
