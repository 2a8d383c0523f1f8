/**
 * `npm run bench -- envoy`: what serving xDS costs the agents, on the secured setup
 * (docs/reference/performance.md).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { figure } from '../figure.ts'
import { median } from '../load.ts'
import type { Product } from '../table/agents.ts'
import { treeCpuMs, treeResidentMb } from '../table/processes.ts'
import { formatTable } from '../table/report.ts'
import { scoped } from '../table/scoped.ts'
import type { TargetName } from '../targets.ts'
import { BACKENDS, Mesh, UPSTREAMS } from './mesh.ts'

const SIDECARS = Number(process.env.SIDECARS ?? 500)
/** Between health changes, so that each meets idle agents. */
const PAUSE_MS = 50
const CHANGED_BACKENDS = 50
const SETTLE_MS = 2_000

interface Figure {
  name: string
  unit: string
  value: number
  /** The highest acceptable ratio to Consul. */
  goal?: number
}

/** Fails and restores one instance of each backend. @returns the median time until the endpoints show a failure */
async function changeHealth(mesh: Mesh, backends: number): Promise<number> {
  const times: number[] = []
  for (let backend = 0; backend < backends; backend++) {
    for (const status of ['fail', 'pass'] as const) {
      await sleep(PAUSE_MS)
      const ms = await mesh.setHealth(backend, status)
      if (status === 'fail') times.push(ms)
    }
  }
  return median(times)
}

function measureOne(product: Product): Promise<Figure[]> {
  return scoped(async (disposables) => {
    const mesh = await Mesh.start(disposables, product, false)
    await mesh.prepareSidecars(1)
    await mesh.registerSidecars()
    await mesh.connect()
    await sleep(SETTLE_MS)
    const value = await changeHealth(mesh, UPSTREAMS)
    return [{ name: 'one sidecar: critical check to endpoints', unit: 'ms', value, goal: 1 }]
  })
}

function measureMany(product: Product, inCatalog: boolean): Promise<Figure[]> {
  return scoped(async (disposables) => {
    const mesh = await Mesh.start(disposables, product, inCatalog)
    const sum = (measure: (pid: number) => number) => measure(mesh.server.pid) + measure(mesh.client.pid)
    await mesh.prepareSidecars(SIDECARS)
    await sleep(SETTLE_MS)
    const [cpuAtStart, startedAt] = [sum(treeCpuMs), performance.now()]
    // A client agent of Consul's starts a sidecar's watches at its registration, and Proconsul when it connects.
    await mesh.registerSidecars()
    await mesh.connect()
    const connectMs = performance.now() - startedAt
    await sleep(SETTLE_MS)
    const cpuConnected = sum(treeCpuMs)
    const latencyMs = await changeHealth(mesh, CHANGED_BACKENDS)
    const figures = [
      { name: 'time to register and configure', unit: 'ms', value: connectMs },
      { name: 'CPU time for that', unit: 'ms', value: cpuConnected - cpuAtStart, goal: 0.5 },
      {
        name: `CPU time for ${2 * CHANGED_BACKENDS} health changes`,
        unit: 'ms',
        value: sum(treeCpuMs) - cpuConnected,
        goal: 0.5,
      },
      { name: 'critical check to the last endpoints', unit: 'ms', value: latencyMs, goal: 1 },
      { name: 'memory', unit: 'MB', value: sum(treeResidentMb), goal: 0.5 },
    ]
    const prefix = `${SIDECARS} ${inCatalog ? 'on the server' : 'on a client'}`
    return figures.map((each) => ({ ...each, name: `${prefix}: ${each.name}` }))
  })
}

const SCENARIOS = [
  measureOne,
  (product: Product) => measureMany(product, false),
  (product: Product) => measureMany(product, true),
]

export async function benchEnvoy(commands: Record<TargetName, string>, options: { pairs: string }): Promise<void> {
  const pairs: Record<TargetName, Figure[]>[] = []
  for (let i = 0; i < Number(options.pairs); i++) {
    const pair = {} as Record<TargetName, Figure[]>
    for (const name of (i % 2 === 0 ? ['consul', 'proconsul'] : ['proconsul', 'consul']) as TargetName[]) {
      const product = { name, command: commands[name], config: [], serverConfig: [] }
      pair[name] = []
      for (const measure of SCENARIOS) {
        const figures = await measure(product)
        console.error(`  ${name}: ${figures.map(({ value, unit }) => figure(value, unit)).join(', ')}`)
        pair[name].push(...figures)
      }
    }
    pairs.push(pair)
  }
  const rows = pairs[0]!.consul.map(({ name, unit, goal }, row) => {
    const medianOf = (who: TargetName) => figure(median(pairs.map((pair) => pair[who][row]!.value)), unit)
    const ratio = median(pairs.map(({ consul, proconsul }) => proconsul[row]!.value / consul[row]!.value))
    const verdict = goal === undefined ? '' : `≤ ${goal}${ratio <= goal ? '' : ' missed'}`
    return [name, medianOf('consul'), medianOf('proconsul'), ratio.toFixed(2), verdict]
  })
  console.log(formatTable([['', 'Consul', 'Proconsul', 'ratio', 'goal'], ...rows], false))
  console.log(`Median of ${pairs.length} pairs. CPU time and memory are those of server and client agent together.`)
  console.log(`Each sidecar has its own token, and ${UPSTREAMS} of ${BACKENDS} HTTP services as upstreams.`)
}
