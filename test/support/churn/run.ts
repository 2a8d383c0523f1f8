/**
 * The churn soak. Each cycle creates and removes objects of every kind, so the cluster is in the same state after N and
 * after 3 N cycles. Whatever is larger the second time has leaked, or grows with the cluster's age.
 *
 * It compares memory, disk, the records of a snapshot, the metric series, and how soon a crashed agent is noticed. Each
 * figure has a fixed allowance for tables that are bounded but still filling, so only a long run finds a small leak.
 * Years pass while all simulated machines are suspended. Logins and peerings are churned only with real processes, and
 * Envoy's streams not at all. A new kind of object is one exported function in data.ts or catalog.ts.
 */
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { TOMBSTONE_BIN_MS, TOMBSTONE_TTL_MS } from '../../../src/core/leader/tombstones.ts'
import { failingAgents, leavingAgents } from './agents.ts'
import * as catalog from './catalog.ts'
import { type ChurnCluster, call, type Figure, flushLog, SERIES_RETENTION_MS, until } from './cluster.ts'
import { type Churn, Cycle } from './cycle.ts'
import * as data from './data.ts'
import { detectionTime, series, snapshotRecords } from './figures.ts'

export const KINDS: Churn[] = Object.values({ ...data, ...catalog, leavingAgents, failingAgents })

const DAY_MS: Millis = 86_400_000
/** Agents remember things for a limited time: a cached result for three days, and a departed member for one. */
const FORGETTING_MS: Millis = 4 * DAY_MS

export interface ChurnOptions {
  seed: number
  /** N, or the time after which the cycles so far count as N. */
  first: { cycles: number } | { ms: Millis }
  /** The time that the 3 N cycles are spread over, in a cluster that can skip it. */
  skippedMs?: Millis
  print?(line: string): void
}

/** @returns a line for each figure that has grown */
export async function runChurn(cluster: ChurnCluster, options: ChurnOptions): Promise<string[]> {
  const { first, print = () => {} } = options
  const run = new ChurnRun(cluster, options.seed)
  await run.setUp()
  // The first N cycles may already have slowed it down.
  const young = await detectionTime(run.nextCycle())
  const thirdMs = (options.skippedMs ?? 0) / 3
  const cycles = 'cycles' in first ? await run.churn(first.cycles, thirdMs) : await run.churnFor(first.ms)
  const before = await run.measure('n')
  print(`measured after ${cycles} cycles`)
  await run.churn(2 * cycles, 2 * thirdMs)
  const after = await run.measure('3n')
  print(`measured after ${3 * cycles} cycles, and ${(cluster.now() / DAY_MS).toFixed(2)} days`)

  const earlier = new Map([...before, young].map(({ name, value }) => [name, value]))
  const grown: string[] = []
  for (const { name, value, unit, allowance } of after) {
    const from = earlier.get(name) ?? 0
    const line = `${name}: ${format(from, unit)}, then ${format(value, unit)}`
    print(line)
    if (value > from + allowance) grown.push(line)
  }
  return grown
}

class ChurnRun {
  readonly #cluster: ChurnCluster
  readonly #random: Random
  #cycles = 0

  constructor(cluster: ChurnCluster, seed: number) {
    this.#cluster = cluster
    this.#random = seededRandom(seed)
  }

  async setUp(): Promise<void> {
    const cluster = this.#cluster
    await this.#healthy()
    await until(cluster, 'the history is on', () =>
      call(cluster, cluster.client, 'PUT /v1/kv-retention/retained/?age=10s'),
    )
  }

  nextCycle(): Cycle {
    return new Cycle(this.#cluster, this.#cycles++, this.#random)
  }

  /** Skips time only in the first half, so that the agents still remember many cycles at the end. @returns `cycles` */
  async churn(cycles: number, skippedMs: Millis): Promise<number> {
    const skips = skippedMs > 0 ? Math.ceil(cycles / 2) : 0
    for (let n = 0; n < cycles; n++) {
      if (n < skips) await this.#skip(skippedMs / skips)
      await this.#runCycle()
    }
    return cycles
  }

  /** @returns the number of cycles */
  async churnFor(ms: Millis): Promise<number> {
    let cycles = 0
    for (const end = this.#cluster.now() + ms; cycles === 0 || this.#cluster.now() < end; cycles++)
      await this.#runCycle()
    return cycles
  }

  async measure(label: string): Promise<Figure[]> {
    const cluster = this.#cluster
    const detection = await detectionTime(this.nextCycle())
    // Twice, because a leader that is elected after the first time starts its own timers.
    for (let n = 0; n < 2 && cluster.skip !== undefined; n++) await this.#skip(FORGETTING_MS)
    // Their timers stand still while a machine is suspended.
    if (cluster.skip !== undefined) await cluster.sleep(TOMBSTONE_TTL_MS + TOMBSTONE_BIN_MS)
    const quietUntil = cluster.now() + 2 * SERIES_RETENTION_MS
    await flushLog(cluster)
    await cluster.sleep(Math.max(0, quietUntil - cluster.now()))
    const resources = await cluster.resources(label)
    return [detection, ...resources, ...(await series(cluster)), ...(await snapshotRecords(cluster))]
  }

  async #runCycle(): Promise<void> {
    const cycle = this.nextCycle()
    await Promise.all(KINDS.map((churn) => churn(cycle)))
  }

  async #skip(ms: Millis): Promise<void> {
    await this.#cluster.skip?.(ms)
    await this.#healthy()
  }

  async #healthy(): Promise<void> {
    const cluster = this.#cluster
    const agents = [...cluster.servers, cluster.client]
    for (const agent of agents) {
      await until(cluster, `${agent} is healthy`, async () => {
        await call(cluster, agent, 'PUT /v1/kv/filler', '0')
        const passing = JSON.parse(String(await call(cluster, agent, 'GET /v1/health/state/passing')))
        const { Roots } = JSON.parse(String(await call(cluster, agent, 'GET /v1/connect/ca/roots')))
        return passing.length === agents.length && Roots.length > 0
      })
    }
  }
}

function format(value: number, unit: Figure['unit']): string {
  if (unit === 'bytes') return `${Math.round(value / 1024).toLocaleString('en')} KiB`
  return unit === 'ms' ? `${(value / 1000).toFixed(1)} s` : String(value)
}
