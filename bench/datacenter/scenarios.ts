/** What happens to the datacenter, in order. Each scenario ends when the agents and their views have caught up. */
import { setTimeout as sleep } from 'node:timers/promises'
import { median } from '../table/statistics.ts'
import { clockMs } from './clock.ts'
import type { Datacenter } from './datacenter.ts'
import type { Deadline } from './deadline.ts'
import { inParallel } from './in-parallel.ts'
import type { Meter } from './meter.ts'
import { errorOf, listReads, pageReads, type Read } from './reads.ts'
import type { RealAgent } from './real-agent.ts'
import { nodeName, type Workload } from './workload.ts'

export interface Context {
  datacenter: Datacenter
  /** At the scenario's start. */
  leader: RealAgent
  deadline: Deadline
  meter: Meter
  steadyMs: number
}

/** A time that the scenario measures besides its duration. */
export interface Latency {
  what: string
  ms: number
  targetMs?: number
}

export interface Scenario {
  id: string
  title: string
  /** The scenarios that must have succeeded before it. */
  needs: string[]
  /** The elections that it provokes. */
  elections?: number
  /** Views pass through states between the two stages. */
  isGradual?: boolean
  /** Nothing changes, so the search for pauses must cost next to nothing. */
  isIdle?: boolean
  /** Thousands of agents subscribe at once, so the work per agent is reported. */
  isStorm?: boolean
  run(context: Context): Promise<Latency | undefined>
  /** Restores the datacenter, outside of the measurement. */
  after?(datacenter: Datacenter, deadline: Deadline): Promise<void>
}

const REMOVALS = 5
const REMOVAL_TARGET_MS = 1000
const FAILOVER_TARGET_MS = 10_000
const WRITE_POLL_MS = 50
const READS_IN_FLIGHT = 16
const SUBSCRIBED = ['join', 'subscribe']
const WITH_CLIENT = [...SUBSCRIBED, 'client-join']

export const SCENARIOS: Scenario[] = [
  { id: 'join', title: 'agents join and register', needs: [], run: join },
  { id: 'subscribe', title: 'all subscribe at once', needs: ['join'], isStorm: true, run: subscribe },
  { id: 'client-join', title: 'a real client agent joins', needs: ['join'], run: joinClient },
  { id: 'steady', title: 'steady state', needs: SUBSCRIBED, isIdle: true, run: rest },
  { id: 'removal', title: 'an instance is removed', needs: SUBSCRIBED, run: removeInstances },
  { id: 'deployment', title: 'a service that all watch is replaced', needs: SUBSCRIBED, isGradual: true, run: deploy },
  { id: 'policy', title: 'the policy of all tokens changes', needs: SUBSCRIBED, run: changePolicy },
  { id: 'lists', title: 'list endpoints', needs: SUBSCRIBED, run: reading(listReads, 'leader') },
  { id: 'lists-client', title: 'list endpoints, client agent', needs: WITH_CLIENT, run: reading(listReads, 'client') },
  { id: 'ui', title: 'UI pages', needs: SUBSCRIBED, run: reading(pageReads, 'leader') },
  { id: 'ui-client', title: 'UI pages, client agent', needs: WITH_CLIENT, run: reading(pageReads, 'client') },
  {
    id: 'leader',
    title: 'the leader is killed',
    needs: SUBSCRIBED,
    elections: 1,
    isStorm: true,
    run: killLeader,
    after: restore,
  },
  {
    id: 'restart',
    title: 'all servers restart',
    needs: SUBSCRIBED,
    elections: 1,
    isStorm: true,
    run: restartAll,
    after: restore,
  },
  { id: 'third', title: 'a third of the agents vanish', needs: SUBSCRIBED, isGradual: true, run: loseThird },
]

/** @param only IDs; their prerequisites are added. `probes` is another name of `steady`. */
export function selectScenarios(only: string[] | undefined): Scenario[] {
  if (only === undefined) return SCENARIOS
  const wanted = only.flatMap((name) => {
    const id = name === 'probes' ? 'steady' : name
    const scenario = SCENARIOS.find((each) => each.id === id)
    if (scenario === undefined) throw new Error(`unknown scenario "${id}": see --help`)
    return [id, ...scenario.needs]
  })
  return SCENARIOS.filter(({ id }) => wanted.includes(id))
}

async function join({ datacenter, leader, deadline }: Context): Promise<undefined> {
  await datacenter.fleet.command({ kind: 'join' })
  await datacenter.converged(deadline)
  for (const agent of datacenter.realClients.agents) agent.start()
  await datacenter.allMembersKnown(deadline)
  await inParallel(datacenter.workload.agents, READS_IN_FLIGHT, (agent) =>
    deadline.until(`the leader to register the member ${nodeName(agent)}`, async () => {
      const path = `/v1/health/node/${nodeName(agent)}?filter=CheckID==serfHealth`
      return (await leader.api<{ Status: string }[]>('GET', path))[0]?.Status === 'passing'
    }),
  )
}

async function subscribe({ datacenter, deadline }: Context): Promise<undefined> {
  datacenter.realClients.startApplications()
  await datacenter.fleet.command({ kind: 'subscribe' })
  await datacenter.converged(deadline)
}

async function joinClient({ datacenter, deadline, meter }: Context): Promise<undefined> {
  await meter.start(datacenter.client)
  await datacenter.allMembersKnown(deadline)
  await deadline.until('an RPC of the client agent', () => datacenter.client.api('GET', '/v1/catalog/node/client'))
}

function rest({ steadyMs }: Context): Promise<undefined> {
  return sleep(steadyMs, undefined)
}

/** Adds or removes one instance of the shared service. @returns the time from the write until the last view had it */
async function toggleMarker({ datacenter, deadline, meter }: Context, through: RealAgent): Promise<number> {
  await meter.countStrays()
  await datacenter.enter({ hasMarker: !datacenter.stage.hasMarker })
  const sentAtMs = clockMs()
  await deadline.until('a write', () => datacenter.writeMarker(through))
  return (await datacenter.converged(deadline)).changedAtMs - sentAtMs
}

async function removeInstances(context: Context): Promise<Latency> {
  const times: number[] = []
  while (times.length < REMOVALS) {
    const ms = await toggleMarker(context, context.leader)
    if (!context.datacenter.stage.hasMarker) times.push(ms)
  }
  return { what: `median of ${REMOVALS}, to the last subscriber`, ms: median(times), targetMs: REMOVAL_TARGET_MS }
}

async function deploy({ datacenter, deadline }: Context): Promise<undefined> {
  await datacenter.enter({ version: 1 })
  await datacenter.converged(deadline)
}

async function changePolicy({ datacenter, leader, deadline }: Context): Promise<undefined> {
  await datacenter.enter({ isHidden: true })
  await datacenter.writePolicy(leader)
  await datacenter.converged(deadline)
}

function reading(readsOf: (workload: Workload) => Read[], through: 'leader' | 'client'): Scenario['run'] {
  return async ({ datacenter, leader, deadline, meter }) => {
    const agent = through === 'leader' ? leader : datacenter.client
    const errors: string[] = []
    let slowest: Latency = { what: '', ms: 0 }
    for (const read of readsOf(datacenter.workload)) {
      meter.label(read.path)
      const sentAtMs = clockMs()
      const { status, body } = await agent.send('GET', `/v1/${read.path}`, undefined, deadline.leftMs)
      const ms = clockMs() - sentAtMs
      if (ms > slowest.ms) slowest = { what: `slowest: ${read.path}`, ms }
      const error = errorOf(read, status, body)
      if (error !== undefined) errors.push(`${read.path}: ${error}`)
    }
    if (errors.length > 0) throw new Error(errors.join('; '))
    return slowest
  }
}

/** Waits for a write, and then for a change to reach every view, which shows that all agents have reconnected. */
async function recover(context: Context, through: RealAgent, sinceMs: number, targetMs?: number): Promise<Latency> {
  await context.deadline.until('a write', () => through.api('PUT', '/v1/kv/written', {}), WRITE_POLL_MS)
  const ms = clockMs() - sinceMs
  await toggleMarker(context, through)
  return { what: 'to the next write', ms, targetMs }
}

async function killLeader(context: Context): Promise<Latency> {
  const { datacenter, leader, meter } = context
  await meter.kill(leader)
  return recover(context, datacenter.servers.find((server) => server !== leader)!, clockMs(), FAILOVER_TARGET_MS)
}

async function restartAll(context: Context): Promise<Latency> {
  const { datacenter, deadline, meter } = context
  await Promise.all(datacenter.servers.map((server) => meter.kill(server)))
  const killedAtMs = clockMs()
  await Promise.all(datacenter.servers.map((server) => meter.start(server)))
  const latency = await recover(context, datacenter.servers[0]!, killedAtMs)
  await datacenter.allMembersKnown(deadline)
  return latency
}

async function restore(datacenter: Datacenter, deadline: Deadline): Promise<void> {
  for (const server of datacenter.servers) if (!server.isRunning) server.start()
  await datacenter.allMembersKnown(deadline)
  await datacenter.healthy(deadline)
}

async function loseThird({ datacenter, leader, deadline }: Context): Promise<undefined> {
  await datacenter.enter({ isThirdGone: true })
  await datacenter.converged(deadline)
  await datacenter.allMembersKnown(deadline)
  await deadline.until('the failed nodes in the catalog', async () => {
    const critical = await leader.api<unknown[]>('GET', '/v1/health/state/critical')
    return critical.length === datacenter.workload.lostAgents
  })
}
