/**
 * Measures each process while no client is active, and decides whether it leaks. Neither verdict depends on the
 * machine's speed: descriptors get time to close, and the heap is read after a full garbage collection.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Daemon } from './daemon.ts'
import type { Datacenter } from './datacenter.ts'

export const MIB = 2 ** 20
/** Pooled connections between agents, the Go client's shared connection, and log segments. */
export const DESCRIPTORS_ALLOWED = 25
/** Compiled code and bounded caches, which still fill up after the warm-up. */
export const HEAP_ALLOWED = 6 * MIB
/** For a sidecar, which does not report its heap. Resident memory includes garbage and V8's young generation. */
export const RESIDENT_ALLOWED = 64 * MIB
const CLOSE_TIMEOUT_MS = 30_000
const POLL_MS = 100

export class Usage {
  readonly daemon: Daemon
  readonly memoryKind: 'heap' | 'resident memory'
  /** The first sample is the baseline, taken before any load. */
  readonly descriptors: number[] = []
  /** In bytes, since the process last began to warm up. */
  memory: number[] = []
  descriptorLeak: string | undefined
  private readonly datacenter: Datacenter
  private warmUps = 0

  constructor(datacenter: Datacenter, daemon: Daemon) {
    this.datacenter = datacenter
    this.daemon = daemon
    this.memoryKind = this.agent() === undefined ? 'resident memory' : 'heap'
  }

  async sample(): Promise<void> {
    await this.sampleDescriptors()
    if (this.warmUps !== this.daemon.warmUps) this.memory = []
    this.warmUps = this.daemon.warmUps
    this.memory.push(await this.readMemory())
  }

  get memoryLeak(): string | undefined {
    const growth = sustainedGrowth(this.memory)
    if (growth <= (this.memoryKind === 'heap' ? HEAP_ALLOWED : RESIDENT_ALLOWED)) return undefined
    const series = this.memory.map((bytes) => (bytes / MIB).toFixed(1)).join(' ')
    return `${this.daemon.name}: ${this.memoryKind} grew by ${(growth / MIB).toFixed(1)} MiB: ${series}`
  }

  private agent() {
    return [...this.datacenter.agents, ...this.datacenter.peers].find(({ daemon }) => daemon === this.daemon)
  }

  private async sampleDescriptors(): Promise<void> {
    const baseline = this.descriptors[0] ?? Number.POSITIVE_INFINITY
    const limit = baseline + DESCRIPTORS_ALLOWED
    const deadline = Date.now() + CLOSE_TIMEOUT_MS
    let open = this.daemon.descriptors()
    while (open.length > limit && this.descriptorLeak === undefined && Date.now() < deadline) {
      await sleep(POLL_MS)
      open = this.daemon.descriptors()
    }
    this.descriptors.push(open.length)
    if (open.length <= limit) return
    const sockets = open.filter((target) => target.startsWith('socket:')).length
    this.descriptorLeak = `${this.daemon.name}: ${open.length} descriptors when idle (${sockets} sockets), ${baseline} at the start`
  }

  private async readMemory(): Promise<number> {
    const agent = this.agent()
    if (agent === undefined) return this.daemon.residentBytes()
    await this.datacenter.request(agent, 'GET', '/debug/pprof/heap?gc=1')
    const metrics = await this.datacenter.request(agent, 'GET', '/v1/agent/metrics?format=prometheus')
    return Number(/^go_memstats_heap_alloc_bytes (\S+)$/m.exec(String(metrics))![1])
  }
}

/**
 * The first third of the samples is warm-up. Of the rest, compares the lowest of the last third with the lowest of the
 * first third: a spike or a sawtooth raises no minimum, a leak does.
 * @returns 0 for fewer than three samples
 */
export function sustainedGrowth(samples: readonly number[]): number {
  if (samples.length < 3) return 0
  const warm = samples.slice(Math.floor(samples.length / 3))
  const third = Math.ceil(warm.length / 3)
  return Math.min(...warm.slice(-third)) - Math.min(...warm.slice(0, third))
}
