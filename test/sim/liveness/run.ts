/** One run: applications start, faults strike and stay, and the checkers judge what the applications have seen. */
import type { Millis } from '../../../src/base/text/units.ts'
import { runIn } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { STEADY_MS } from './allowance.ts'
import type { Run } from './checker.ts'
import { APP_TOKEN, Cluster, SERVER_PORT, type Shape, type Tracing, type Violation } from './cluster.ts'
import { Faults } from './faults.ts'
import type { LockStyle } from './lock-client.ts'
import { requests } from './requests.ts'
import { autopilot, catchUp, waitingReads } from './servers.ts'
import { lock, sessionsAndLeases } from './sessions.ts'
import { Versions } from './versions.ts'
import { watches } from './watches.ts'

/** The period of the agents' slow timers, such as pings and the token cache. A fault can meet them in any phase. */
const PHASE_MS: Millis = 30_000
/** For client agents to open their views. */
const WARM_UP_MS: Millis = 3000
/** After the last fault. An unrenewed session ends after two TTLs. */
const OBSERVE_MS: Millis = 35_000
/** If a client agent is cut off, a lock delay follows that. */
const LOCK_DELAY_MS: Millis = 20_000

const APP_RULES = ['key', 'session', 'node', 'service'].map((kind) => `${kind}_prefix "" { policy = "write" }`)

export interface Scenario extends Shape {
  /** The client agent whose application has the lock. By default the seed chooses. */
  holder?(cluster: Cluster): Machine
  lock?: LockStyle
  /** The server that the client agents use when the fault strikes. By default they choose. */
  via?(cluster: Cluster): Machine
  /** Runs before the applications start. */
  prepare?(cluster: Cluster): Promise<void>
  inject(faults: Faults, cluster: Cluster): void | Promise<void>
}

export interface Outcome {
  faults: string[]
  /** The longest wait of each kind. */
  measured: Map<string, Millis>
  /** All since the first fault. A reconnection replaces a connection of the same kind to the same server. */
  elections: number
  connections: number
  reconnections: number
  violations: Violation[]
  remarks: string[]
}

export async function simulate(scenario: Scenario, seed: number, tracing: Tracing = {}): Promise<Outcome> {
  const cluster = new Cluster(seed, scenario, tracing)
  const faults = new Faults(cluster)
  const { allowance } = faults
  const measured = new Map<string, Millis>()
  const measure = (name: string, ms: Millis) => void measured.set(name, Math.max(ms, measured.get(name) ?? 0))
  const run: Run = { cluster, allowance, versions: new Versions(cluster), measure }
  const counts = { elections: 0, connections: 0, reconnections: 0 }

  async function script(): Promise<void> {
    await setUp(cluster)
    await scenario.prepare?.(cluster)
    await cluster.sleep(cluster.random.int(PHASE_MS))
    const release = scenario.via && (await steer(cluster, scenario.via(cluster)))
    await run.versions.start()
    const holder = scenario.holder?.(cluster) ?? cluster.pick(cluster.clients)
    const verdicts = []
    for (const checker of [
      catchUp,
      autopilot,
      waitingReads,
      sessionsAndLeases,
      lock(holder, scenario.lock),
      watches,
      requests,
    ])
      verdicts.push(await checker(run))
    await cluster.sleep(WARM_UP_MS)
    release?.()
    await cluster.sleep(cluster.random.int(WARM_UP_MS))
    const [elections, connections] = [cluster.elections.length, cluster.connections.length]
    const open = cluster.connections.filter(({ isOpen }) => isOpen)
    await scenario.inject(faults, cluster)
    await cluster.sleep(OBSERVE_MS + (allowance.cutOff.has(holder) ? LOCK_DELAY_MS : 0))
    await cluster.sleep(Math.max(0, allowance.until + STEADY_MS - cluster.world.now))
    counts.elections = cluster.elections.length - elections
    counts.connections = cluster.connections.length - connections
    const all = [...open, ...cluster.connections.slice(connections)]
    const routes = all.map(({ local, remote, firstByte }) => `${local.host} ${remote.host} ${firstByte}`)
    counts.reconnections = all.filter((conn, i) => !conn.isOpen && routes.includes(routes[i]!, i + 1)).length
    await Promise.all(verdicts.map((verdict) => verdict()))
  }

  await runIn(cluster, script).catch((error) => cluster.fail('exception', cluster.client, error?.stack ?? error))
  return {
    faults: faults.descriptions,
    measured,
    ...counts,
    violations: cluster.violations.slice(),
    remarks: cluster.remarks,
  }
}

async function setUp(cluster: Cluster): Promise<void> {
  await cluster.json('PUT /v1/acl/policy', { Name: 'app', Rules: APP_RULES.join('\n') })
  await cluster.json('PUT /v1/acl/token', { SecretID: APP_TOKEN, Policies: [{ Name: 'app' }] })
  const succeeds = async (at: Machine, request: string) => (await cluster.call(at, request)).status === 200
  for (const at of cluster.machines)
    for (const dc of ['dc1', 'dc2'])
      await cluster.until(`${at.name} writes to ${dc}`, () => succeeds(at, `PUT /v1/kv/ready?dc=${dc}`))
  await cluster.until('every agent is in the catalog, and every server votes', async () => {
    const checks = await cluster.json<unknown[]>('GET /v1/health/state/passing')
    const { Servers } = await cluster.json<{ Servers: { Voter: boolean }[] }>('GET /v1/operator/raft/configuration')
    const voters = Servers.filter(({ Voter }) => Voter)
    return checks.length === cluster.machines.length - 1 && voters.length === cluster.servers.length
  })
}

/** Has the other servers reject the client agents. @returns the function that ends this */
async function steer(cluster: Cluster, server: Machine): Promise<() => void> {
  const fault = {
    from: cluster.clients,
    to: cluster.servers.filter((other) => other !== server),
    port: SERVER_PORT,
    rejects: true,
  }
  cluster.network.faults.add(fault)
  for (const at of cluster.clients)
    await cluster.until('a write', async () => (await cluster.call(at, 'PUT /v1/kv/ready')).status === 200)
  return () => cluster.network.faults.delete(fault)
}
