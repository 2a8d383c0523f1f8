/** Measures the peak memory of servers under large puts. Each figure is that of the largest server in one run. */
import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import type { Disposables } from '../../../src/base/disposables.ts'
import { selfSigned, serverNames } from '../../../test/support/certificates.ts'
import { startFloorServers } from '../floor/cluster.ts'
import { generateLoad } from '../generators.ts'
import type { Plan } from '../plan.ts'
import { type Process, treePeakMb } from '../processes.ts'
import type { Loadable } from '../workload.ts'
import { LARGE_BYTES, LARGE_KEYS, workloadOf } from './requests.ts'

export async function measurePeaks(
  plan: Plan,
  name: string,
  servers: Process[],
  generate: Loadable['generate'],
): Promise<number[]> {
  await generate(plan.warmUpSeconds)
  const peaks: number[] = []
  while (peaks.length < plan.pairs) {
    for (const { pid } of servers) resetPeak(pid)
    const { requests, failed, wrong } = await generate(plan.seconds)
    if (requests === 0 || failed || wrong?.length) throw new Error(`${name}: puts failed or stored a wrong value`)
    peaks.push(Math.max(...servers.map(({ pid }) => treePeakMb(pid))))
  }
  return peaks
}

/** The puts go straight to the floor's leader. */
export async function measureFloorPeaks(disposables: Disposables, plan: Plan): Promise<number[]> {
  const tls = await selfSigned(serverNames())
  const servers = await startFloorServers(disposables, tls, { count: LARGE_KEYS, bytes: LARGE_BYTES })
  const { port } = servers[0]!
  const workload = workloadOf('put', { dns: port, https: port }, randomUUID())
  return measurePeaks(plan, 'the floor', servers, (seconds) => generateLoad(workload, seconds))
}

/** Lowers VmHWM to the current resident size; see proc(5). */
function resetPeak(pid: number): void {
  writeFileSync(`/proc/${pid}/clear_refs`, '5')
}
