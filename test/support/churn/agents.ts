/** Churn of client agents, which leave or fail. */
import { until, type Visitor } from './cluster.ts'
import type { Churn, Cycle } from './cycle.ts'

const isEmpty = (list: unknown[]) => list.length === 0

export const leavingAgents: Churn = async (cycle) => {
  const name = cycle.name('leaving')
  const visitor = await join(cycle, name)
  await visitor.leave()
  await cycle.until(`/v1/health/node/${name}`, isEmpty)
}

export const failingAgents: Churn = async (cycle) => void (await detectFailure(cycle, cycle.name('failing')))

/** Lets an agent join and crash, and removes it as an operator would. @returns the time until its check was critical */
export async function detectFailure(cycle: Cycle, name: string): Promise<number> {
  const { cluster } = cycle
  const visitor = await join(cycle, name)
  await visitor.crash()
  const crashedAt = cluster.now()
  await untilStatus(cycle, name, 'critical')
  const detectionMs = cluster.now() - crashedAt
  // Gossip may not have told every agent of so short a visit.
  await until(cluster, `${name} is removed`, () => cycle.call(`PUT /v1/agent/force-leave/${name}`).then(() => true))
  await cycle.until(`/v1/health/node/${name}`, isEmpty)
  return detectionMs
}

async function join(cycle: Cycle, name: string): Promise<Visitor> {
  const visitor = await cycle.cluster.startVisitor(name, cycle.uuid())
  await untilStatus(cycle, name, 'passing')
  return visitor
}

function untilStatus(cycle: Cycle, node: string, status: string): Promise<void> {
  return cycle.until<{ Status: string }[]>(`/v1/health/node/${node}`, (checks) => checks[0]?.Status === status)
}
