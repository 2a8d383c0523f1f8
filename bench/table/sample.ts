/** Takes one measurement of a subject under load. */
import { setTimeout as sleep } from 'node:timers/promises'
import { mainThreadCpuMs, treeCpuMs } from './processes.ts'
import type { Loadable, LoadOutcome } from './workload.ts'

export interface Sample extends LoadOutcome {
  /** CPU time per request of each process and its children, by role. */
  cpuUs: Record<string, number>
  /** CPU time per request of the main thread of the process under load. */
  mainThreadUs: number
  /** CPU time per request of the leader's threads that serve RPCs. */
  leaderUs?: number
}

const IDLE_WINDOW_MS = 100
const IDLE_CPU_MS_MAX = 20
const IDLE_WINDOWS_MAX = 20

export async function takeSample(subject: Loadable, seconds: number): Promise<Sample> {
  const { generate, processes, loaded, leaderCpuMs } = subject
  const before = processes.map(({ pid }) => treeCpuMs(pid))
  const mainBefore = mainThreadCpuMs(loaded.pid)
  const leaderBefore = leaderCpuMs?.() ?? 0
  const result = await generate(seconds)
  await untilIdle(subject)
  const perRequestUs = (ms: number) => (ms * 1000) / result.requests
  return {
    ...result,
    cpuUs: Object.fromEntries(processes.map(({ role, pid }, i) => [role, perRequestUs(treeCpuMs(pid) - before[i]!)])),
    mainThreadUs: perRequestUs(mainThreadCpuMs(loaded.pid) - mainBefore),
    leaderUs: leaderCpuMs && perRequestUs(leaderCpuMs() - leaderBefore),
  }
}

/** Samples the subjects in turn, in alternating order. @returns for each subject, one sample per pair */
export async function inPairs<T>(
  subjects: T[],
  pairs: number,
  sample: (subject: T) => Promise<Sample>,
): Promise<Sample[][]> {
  const samples = subjects.map((): Sample[] => [])
  for (let pair = 0; pair < pairs; pair++) {
    const order = [...subjects.entries()]
    for (const [i, subject] of pair % 2 === 0 ? order : order.reverse()) samples[i]!.push(await sample(subject))
  }
  return samples
}

/** Work that outlasts the load, such as a snapshot, counts for this sample and must not slow the next one. */
async function untilIdle({ processes }: Loadable): Promise<void> {
  const totalMs = () => processes.reduce((sum, { pid }) => sum + treeCpuMs(pid), 0)
  for (let i = 0; i < IDLE_WINDOWS_MAX; i++) {
    const before = totalMs()
    await sleep(IDLE_WINDOW_MS)
    if (totalMs() - before <= IDLE_CPU_MS_MAX) return
  }
}
