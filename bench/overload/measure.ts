/** Measures one kind of load on a new cluster: its capacity, and then each multiple of that. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { Disposables } from '../../src/base/disposables.ts'
import { raftOf } from '../agentless/cluster.ts'
import type { Product } from '../table/agents.ts'
import { treeCpuMs, treePeakMb } from '../table/processes.ts'
import { type Cluster, startCluster } from './cluster.ts'
import type { Counts, Phase, Target } from './generator.ts'
import { KINDS } from './kinds.ts'
import { type Experience, startModest } from './modest.ts'

/** The closed loop that finds the capacity. Its requests have no timeout to speak of. */
const CAPACITY: Phase = { ms: 3_000, connections: 32, timeoutMs: 60_000 }
const RECOVERY_MS = 3_000
const AFTERWARDS_MS = 1_500

export interface Options {
  loads: number[]
  ms: number
  timeoutMs: number
  connections: number
  via: 'client' | 'leader'
}

export interface Measured extends Counts {
  load: number
  perSecond: number
  /** Successes per CPU second of the servers, as a share of that at capacity. */
  efficiency: number
  modest: Experience
  elections: number
  leaderPeakMb: number
  /** The modest tenant, and the heavy one at a tenth of the capacity, once the recovery time is over. */
  afterwards: { modest: Experience; heavy: Counts }
}

export interface Result {
  capacity: number
  loads: Measured[]
}

export async function measure(product: Product, kind: string, options: Options): Promise<Result> {
  const disposables = new Disposables()
  try {
    return await measureOn(await startCluster(disposables, product), kind, options, disposables)
  } finally {
    await disposables.disposeAsync()
  }
}

async function measureOn(cluster: Cluster, kind: string, options: Options, disposables: Disposables): Promise<Result> {
  const { servers, heavy } = cluster
  const leader = servers[0]!
  const { prepare, connects, multiplexed, concurrency = CAPACITY.connections } = KINDS[kind]!
  const port =
    connects || multiplexed ? leader.ports.https : (options.via === 'leader' ? leader : heavy.agent).ports.http
  const prepared = (await prepare?.(cluster)) ?? ''
  const workerData: Target = { kind, prepared, port, token: heavy.token }
  const generator = new Worker(new URL('./generator.ts', import.meta.url), { workerData })
  disposables.defer(() => generator.terminate())
  const modest = await startModest(cluster, multiplexed && leader)
  disposables.defer(() => modest.stop())

  const cpuMs = () => servers.reduce((sum, { pid }) => sum + treeCpuMs(pid), 0)
  async function offer(phase: Phase) {
    const before = cpuMs()
    generator.postMessage(phase)
    const [counts] = (await once(generator, 'message')) as [Counts]
    return { counts, perSecond: (1000 * counts.succeeded) / phase.ms, perCpu: counts.succeeded / (cpuMs() - before) }
  }

  await offer({ ...CAPACITY, connections: concurrency })
  const capacity = await offer({ ...CAPACITY, connections: concurrency })
  if (capacity.perSecond === 0) throw new Error(`no request succeeds: ${JSON.stringify(capacity.counts)}`)
  const loads: Measured[] = []
  for (const load of multiplexed ? [undefined] : options.loads) {
    const { term } = await raftOf(leader)
    const { ms, timeoutMs } = options
    const connections = multiplexed ? multiplexed.connections * multiplexed.streams : options.connections
    modest.take()
    const { counts, perSecond, perCpu } = await offer({
      ms,
      connections,
      timeoutMs,
      ...(load && { perSecond: load * capacity.perSecond }),
    })
    await sleep(RECOVERY_MS)
    const during = modest.take()
    const later = await offer({
      ms: AFTERWARDS_MS,
      connections,
      timeoutMs,
      perSecond: Math.max(2, capacity.perSecond / 10),
    })
    loads.push({
      ...counts,
      load: load ?? (1000 * counts.sent) / ms / capacity.perSecond,
      perSecond,
      efficiency: perCpu / capacity.perCpu,
      modest: during,
      afterwards: { modest: modest.take(), heavy: later.counts },
      elections: (await raftOf(leader)).term - term,
      leaderPeakMb: treePeakMb(leader.pid),
    })
  }
  return { capacity: capacity.perSecond, loads }
}
