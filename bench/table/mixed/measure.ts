/** Measures the mixed rows: three secured servers per product, and in front of them one client agent after another. */
import type { Disposables } from '../../../src/base/disposables.ts'
import { requireTool } from '../../load.ts'
import type { Agent, Product } from '../agents.ts'
import type { Plan, Result } from '../plan.ts'
import { treePeakMb } from '../processes.ts'
import { profile } from '../profile.ts'
import { inPairs, takeSample } from '../sample.ts'
import { scoped } from '../scoped.ts'
import { makeSecurity, type Security, startClient, startServers } from '../topologies.ts'
import type { Loadable } from '../workload.ts'
import { CHANGES_PER_SECOND, HealthChanges, INSTANCES, KEYS, SERVICES, storeMixedData } from './data.ts'
import { generateRequests, type Target } from './requests.ts'
import { CLIENTS, type ClientName, MEMORY_LOADS, type MixedLoadRow, type MixedRow } from './rows.ts'
import { Watchers } from './watchers.ts'

/** Multiplies the warm-up of DNS, in which views and cache entries are created for all names. */
const DNS_WARM_UP_FACTOR = 3

export const MIXED_METHOD = [
  `Mixed: three secured servers and a client agent; ${SERVICES} services of ${INSTANCES} instances, ${KEYS} keys, and ${CHANGES_PER_SECOND} health changes a second, whose CPU time is included.`,
  `Every mixed read is for a random name, and puts take their keys in turn, over UDP or HTTPS (wrk), with default consistency. DNS warms up ${DNS_WARM_UP_FACTOR} times as long.`,
  'Peak memory is VmHWM of one client agent after DNS lookups, health reads and KV gets.',
]

/** Consul's fastest log store. Proconsul gets the same configuration. */
const SERVER_SETTINGS = { raft_logstore: { backend: 'wal' } }
const CLIENT_SETTINGS = { limits: { http_max_conns_per_client: 2 * SERVICES } }

interface Servers {
  product: Product
  /** The first is the leader. */
  agents: Agent[]
  security: Security
  changes: HealthChanges
}

type Front = Target & { servers: Agent[] }

export async function measureMixed(plan: Plan): Promise<Result[]> {
  const rows = plan.rows.filter((row) => row.kind === 'mixed-load' || row.kind === 'mixed-memory')
  if (rows.length === 0) return []
  for (const tool of ['wrk', 'dnsperf']) requireTool(tool)
  const results: Result[] = []
  await scoped(async (disposables) => {
    const clusters: Servers[] = []
    for (const product of plan.products) clusters.push(await startFilled(disposables, product))
    // Writes come last, since they leave the servers with snapshots to take.
    for (const name of Object.keys(CLIENTS) as ClientName[]) {
      const ofClient = rows.filter(({ client }) => client === name)
      if (ofClient.length > 0) results.push(...(await measureClient(plan, name, ofClient, clusters)))
    }
  })
  return rows.map((row) => results.find((result) => result.row === row)!)
}

async function startFilled(disposables: Disposables, product: Product): Promise<Servers> {
  console.error(`storing the mixed data in ${product.name}`)
  const security = await makeSecurity(disposables)
  const agents = await startServers(
    disposables,
    product,
    { ...security.server, ...SERVER_SETTINGS },
    security.managementToken,
  )
  const leader = agents[0]!
  await security.createTokens(leader)
  await storeMixedData(leader)
  return { product, agents, security, changes: new HealthChanges(leader) }
}

function measureClient(plan: Plan, name: ClientName, rows: MixedRow[], clusters: Servers[]): Promise<Result[]> {
  return scoped(async (disposables) => {
    const fronts: Front[] = []
    for (const { product, agents, security, changes } of clusters) {
      const settings = { ...security.client, ...CLIENT_SETTINGS, ...CLIENTS[name] }
      const agent = await startClient(
        disposables,
        product,
        agents[0]!,
        `client-${name}`,
        settings,
        security.managementToken,
      )
      fronts.push({ client: { ...agent, role: 'client' }, servers: agents, token: security.token, changes })
    }
    const loadRows = rows.filter((row) => row.kind === 'mixed-load')
    const memoryRow = rows.find((row) => row.kind === 'mixed-memory')
    const results: Result[] = []
    for (const operation of memoryRow ? MEMORY_LOADS : loadRows.map((row) => row.operation)) {
      const row = loadRows.find((each) => each.operation === operation)
      console.error(`measuring ${(row ?? memoryRow)?.id}${row ? '' : `: ${operation}`}`)
      const subjects: Loadable[] = []
      for (const front of fronts) subjects.push(await loadableOf(disposables, operation, front))
      for (const { generate } of subjects)
        await generate(plan.warmUpSeconds * (operation === 'dns' ? DNS_WARM_UP_FACTOR : 1))
      if (row !== undefined) results.push(await measureLoad(plan, row, subjects))
    }
    if (memoryRow) results.push({ row: memoryRow, megabytes: fronts.map(({ client }) => [treePeakMb(client.pid)]) })
    return results
  })
}

async function loadableOf(
  disposables: Disposables,
  operation: MixedLoadRow['operation'],
  front: Front,
): Promise<Loadable> {
  const agents = { processes: [front.client, ...front.servers], loaded: front.client }
  if (operation !== 'watch') return { ...agents, generate: (seconds) => generateRequests(operation, front, seconds) }
  const watchers = new Watchers(front)
  disposables.defer(() => watchers.stop())
  await watchers.start()
  return { ...agents, generate: (seconds) => watchers.generate(seconds) }
}

async function measureLoad(plan: Plan, row: MixedLoadRow, subjects: Loadable[]): Promise<Result> {
  const samples = await inPairs(subjects, plan.pairs, (subject) => takeSample(subject, plan.seconds))
  for (const [i, { profiled }] of plan.products.entries()) {
    if (profiled && plan.profileFolder) await profile(subjects[i]!, plan.seconds, plan.profileFolder, row.id)
  }
  return { row, samples }
}
