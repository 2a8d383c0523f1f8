/** Measures the mixed rows: three secured servers per product, and in front of them one client agent after another. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Disposables } from '../../../src/base/disposables.ts'
import { requireTool } from '../../load.ts'
import type { Agent, Product } from '../agents.ts'
import { usesLeader } from '../own-server.ts'
import type { Plan, Result } from '../plan.ts'
import { mainThreadCpuMs, preciseCpuMs, treeCpuMs, treePeakMb } from '../processes.ts'
import { profile } from '../profile.ts'
import { inPairs, type Sample, takeSample } from '../sample.ts'
import { scoped } from '../scoped.ts'
import { type Security, startClient, startProductionServers } from '../topologies.ts'
import type { Loadable } from '../workload.ts'
import { generateBurst, PACED_FACTOR, PACED_PER_SECOND, startBurstFloor } from './burst.ts'
import { CHANGES_PER_SECOND, HealthChanges, INSTANCES, KEYS, SERVICES, storeMixedData } from './data.ts'
import { generateRequests, type Target } from './requests.ts'
import {
  CLIENTS,
  type ClientName,
  MEMORY_LOADS,
  type MixedIdleRow,
  type MixedLoadRow,
  type MixedMemoryRow,
  type MixedRow,
} from './rows.ts'
import { measureFloorPeaks, measurePeaks } from './server-memory.ts'
import { Watchers } from './watchers.ts'

/** Multiplies the warm-up of DNS, in which views and cache entries are created for all names. */
const DNS_WARM_UP_FACTOR = 3
const COLD_SECONDS = 5
/** After the bulk load. */
const IDLE_SECONDS = { from: 10, to: 30 }

export const MIXED_METHOD = [
  `Mixed: three secured servers and a client agent; ${SERVICES} services of ${INSTANCES} instances, ${KEYS} keys, and ${CHANGES_PER_SECOND} health changes a second, whose CPU time is included.`,
  `Every mixed read is for a random name, and puts take their keys in turn, over UDP or HTTPS (wrk), with default consistency. DNS warms up ${DNS_WARM_UP_FACTOR} times as long.`,
  'Peak memory is VmHWM of one client agent after DNS lookups, health reads and KV gets.',
  'That of a server is the highest VmHWM of the three during one run of puts.',
  `Each run of cold DNS has a new client agent, and lasts ${COLD_SECONDS} s.`,
  `A burst is a second of each of those. ${PACED_PER_SECOND} gets a second follow it, ${PACED_FACTOR} times as long as other runs.`,
  `Idle CPU time is that from ${IDLE_SECONDS.from} to ${IDLE_SECONDS.to} s after storing the data through a client agent.`,
  "The leader's ceiling is the CPU time of Proconsul's main thread, and of all of Consul's threads, without the health changes.",
]

/** A client agent is replaced until its server is a follower. */
const START_ATTEMPTS_MAX = 36
/** Lets the servers get on with their round of probes, after all of them have offered the leader first. */
const START_PAUSE_MS = 5000
const CLIENT_SETTINGS = { limits: { http_max_conns_per_client: 2 * SERVICES } }

interface Servers {
  product: Product
  /** The first is the leader. */
  agents: Agent[]
  security: Security
  changes: HealthChanges
  /** Gives each client agent a node name of its own. */
  startedClients: number
}

type Front = Target & { product: Product; servers: Agent[] }

export async function measureMixed(plan: Plan): Promise<Result[]> {
  const rows = plan.rows.filter((row) => 'client' in row)
  if (rows.length === 0) return []
  for (const tool of ['wrk', 'dnsperf']) requireTool(tool)
  const results: Result[] = []
  await scoped(async (disposables) => {
    const clusters: Servers[] = await Promise.all(
      plan.products.map(async (product) => {
        const { agents, security } = await startProductionServers(disposables, product)
        return { product, agents, security, changes: new HealthChanges(agents[0]!), startedClients: 0 }
      }),
    )
    const idleRows = rows.filter((row) => row.kind === 'mixed-idle')
    results.push(...(await storeAndIdle(plan, idleRows, clusters)))
    // Writes come last, since they leave the servers with snapshots to take.
    for (const name of Object.keys(CLIENTS) as ClientName[]) {
      const ofClient = rows.filter(({ client, kind }) => client === name && kind !== 'mixed-idle')
      const [first] = ofClient
      if (first?.kind === 'mixed-load' && name === 'cold') results.push(await measureCold(plan, first, clusters))
      else if (first?.kind === 'mixed-memory' && name === 'large')
        results.push(await measureServerMemory(plan, first, clusters))
      else if (first !== undefined) results.push(...(await measureClient(plan, name, ofClient, clusters)))
    }
  })
  return rows.map((row) => results.find((result) => result.row === row)!)
}

async function startFront(disposables: Disposables, name: ClientName, servers: Servers): Promise<Front> {
  const { product, agents, security, changes } = servers
  const settings = { ...security.client, ...CLIENT_SETTINGS, ...CLIENTS[name] }
  for (let attempt = 1; attempt <= START_ATTEMPTS_MAX; attempt++) {
    const role = `client-${name}-${++servers.startedClients}`
    // The server that it joins decides its first choice, and changes its mind only once per round of probes.
    const joined = agents[attempt % agents.length]!
    const agent = await startClient(disposables, product, joined, role, settings, security.managementToken)
    if (!(await usesLeader(agent, security.token)))
      return { product, client: { ...agent, role: 'client' }, servers: agents, token: security.token, changes }
    agent.child.kill('SIGKILL')
    if (attempt % agents.length === 0) await sleep(START_PAUSE_MS)
  }
  throw new Error(`${product.name}: every client agent chose the leader as its server`)
}

/** Stores the data through a client agent. That is the bulk load of the idle rows. */
function storeAndIdle(plan: Plan, rows: MixedIdleRow[], clusters: Servers[]): Promise<Result[]> {
  console.error('storing the mixed data')
  return scoped(async (disposables) => {
    const ofProducts = clusters.map(async (servers) => {
      const front = await startFront(disposables, 'idle', servers)
      await storeMixedData(front.client)
      return rows.length === 0 ? undefined : measureIdle(plan, front)
    })
    const idle = await Promise.all(ofProducts)
    return rows.map((row) => ({ row, figures: idle.map((each) => [each![row.of]]) }))
  })
}

/** @returns CPU time in ms per second. A profile is of this same run, and adds to it. */
async function measureIdle(plan: Plan, front: Front): Promise<Record<MixedIdleRow['of'], number>> {
  const { client, servers, product } = front
  const read = () => [[client], servers].map((agents) => agents.reduce((sum, { pid }) => sum + preciseCpuMs(pid), 0))
  const seconds = IDLE_SECONDS.to - IDLE_SECONDS.from
  const generate = () => sleep(seconds * 1000, { requests: seconds, rate: 1 })
  await sleep(IDLE_SECONDS.from * 1000)
  const before = read()
  if (product.profiled && plan.profileFolder)
    await profile(
      { processes: [client, ...servers], loaded: client, generate },
      seconds,
      plan.profileFolder,
      'mixed-idle',
    )
  else await generate()
  const [ofClient, ofServers] = read().map((ms, i) => (ms - before[i]!) / seconds)
  return { client: ofClient!, servers: ofServers! }
}

function measureClient(plan: Plan, name: ClientName, rows: MixedRow[], clusters: Servers[]): Promise<Result[]> {
  return scoped(async (disposables) => {
    const fronts = await Promise.all(clusters.map((servers) => startFront(disposables, name, servers)))
    const loadRows = rows.filter((row) => row.kind === 'mixed-load')
    const memoryRow = rows.find((row) => row.kind === 'mixed-memory')
    const results: Result[] = []
    for (const operation of memoryRow ? MEMORY_LOADS : new Set(loadRows.map((row) => row.operation))) {
      const sharing = loadRows.filter((row) => row.operation === operation)
      const [first] = sharing
      console.error(`measuring ${first?.id ?? `${memoryRow?.id}: ${operation}`}`)
      const subjects: Loadable[] = []
      for (const front of fronts) subjects.push(await loadableOf(disposables, operation, front))
      if (operation === 'burst' && plan.floor) subjects.push(await startBurstFloor(disposables))
      for (const { generate } of subjects) await generate(warmUpSecondsOf(plan, operation))
      if (first === undefined) continue
      const samples = await measureLoad(plan, first, subjects)
      const [floor] = samples.splice(fronts.length)
      results.push(...sharing.map((row) => ({ row, samples, floor })))
    }
    if (memoryRow) results.push({ row: memoryRow, figures: fronts.map(({ client }) => [treePeakMb(client.pid)]) })
    return results
  })
}

/** The servers are warmed up through another client agent. */
async function measureCold(plan: Plan, row: MixedLoadRow, clusters: Servers[]): Promise<Result> {
  console.error(`measuring ${row.id}`)
  const withNewClient = <T>(servers: Servers, run: (subject: Loadable) => Promise<T>) =>
    scoped(async (disposables) =>
      run(await loadableOf(disposables, row.operation, await startFront(disposables, row.client, servers))),
    )
  const sample = (servers: Servers) => withNewClient(servers, (subject) => takeSample(subject, COLD_SECONDS))
  for (const servers of clusters) await withNewClient(servers, ({ generate }) => generate(plan.warmUpSeconds))
  const samples = await inPairs(clusters, plan.pairs, sample)
  const { profileFolder } = plan
  for (const servers of clusters) {
    if (servers.product.profiled && profileFolder)
      await withNewClient(servers, (subject) => profile(subject, COLD_SECONDS, profileFolder, row.id))
  }
  return { row, samples }
}

function measureServerMemory(plan: Plan, row: MixedMemoryRow, clusters: Servers[]): Promise<Result> {
  console.error(`measuring ${row.id}`)
  return scoped(async (disposables) => {
    const figures: number[][] = []
    for (const servers of clusters) {
      const front = await startFront(disposables, row.client, servers)
      const generate = (seconds: number) => generateRequests('put', front, seconds)
      figures.push(await measurePeaks(plan, servers.product.name, servers.agents, generate))
    }
    return { row, figures, floor: plan.floor ? await measureFloorPeaks(disposables, plan) : undefined }
  })
}

function warmUpSecondsOf({ warmUpSeconds }: Plan, operation: MixedLoadRow['operation']): number {
  if (operation === 'burst') return Math.ceil(warmUpSeconds / PACED_FACTOR)
  return warmUpSeconds * (operation === 'dns' ? DNS_WARM_UP_FACTOR : 1)
}

async function loadableOf(
  disposables: Disposables,
  operation: MixedLoadRow['operation'],
  front: Front,
): Promise<Loadable> {
  const { product, client, servers } = front
  const leaderCpuMs = () => (product.isParallel ? treeCpuMs : mainThreadCpuMs)(servers[0]!.pid)
  const agents = { processes: [client, ...servers], loaded: client, leaderCpuMs }
  if (operation === 'burst') return { ...agents, generate: (seconds) => generateBurst(front, seconds) }
  if (operation === 'get-alone')
    return { ...agents, generate: (seconds) => generateRequests('get', front, seconds, false) }
  if (operation !== 'watch') return { ...agents, generate: (seconds) => generateRequests(operation, front, seconds) }
  const watchers = new Watchers(front)
  disposables.defer(() => watchers.stop())
  await watchers.start()
  return { ...agents, generate: (seconds) => watchers.generate(seconds) }
}

async function measureLoad(plan: Plan, row: MixedLoadRow, subjects: Loadable[]): Promise<Sample[][]> {
  const samples = await inPairs(subjects, plan.pairs, (subject) => takeSample(subject, plan.seconds))
  for (const [i, { profiled }] of plan.products.entries()) {
    if (profiled && plan.profileFolder) await profile(subjects[i]!, plan.seconds, plan.profileFolder, row.id)
  }
  return samples
}
