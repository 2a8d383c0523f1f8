/** What the steps on all servers share: they end together, may lose data, and start again. */
import { BOUNDS_MS } from '../bounds.ts'
import { type Ending, emptyDirectory, endAgent, type StartOptions, startAgent } from '../lifecycle.ts'
import type { Agent, Saved } from '../model.ts'
import { ignoreUnanswered } from '../operator.ts'
import type { Walk } from '../walk.ts'

/** @returns why new servers with the configuration of the running ones would form no cluster */
export function obstacleToFounding({ model, plan }: Walk): string | undefined {
  const servers = model.reachable('server')
  if (model.isPartitioned) return 'the network is partitioned'
  if (servers.length !== plan.servers) return 'the number of servers is not bootstrap_expect'
  const needsFirst = plan.bootstrap !== 'expect' || plan.join === 's1'
  return needsFirst && servers[0]!.id !== 's1' ? 'the configuration needs s1' : undefined
}

export function loseDisks(walk: Walk, servers: Agent[], hasNewNames: boolean): void {
  // A server that is stopped belongs to the old cluster too.
  for (const agent of walk.model.agents) if (agent.role === 'server') emptyDirectory(walk, agent)
  for (const agent of servers) {
    agent.isFounder = true
    if (hasNewNames) agent.name = walk.model.unique(agent.id)
  }
}

interface Outage {
  ending: Ending
  seconds: number
  /** Runs just before the servers start again. */
  change?(servers: Agent[]): unknown
  startOf?(server: Agent): StartOptions
}

export async function cycleServers(walk: Walk, { ending, seconds, change, startOf }: Outage): Promise<void> {
  const { model, deadlines, driver } = walk
  const servers = model.reachable('server')
  const since = walk.now
  deadlines.outage(1000 * seconds + BOUNDS_MS.election)
  await Promise.all(servers.map((agent) => endAgent(walk, agent, ending)))
  await driver.sleep(1000 * seconds)
  await change?.(servers)
  for (const agent of servers) {
    deadlines.outage(BOUNDS_MS.election)
    await startAgent(walk, agent, startOf?.(agent))
  }
  deadlines.reopen(since, BOUNDS_MS.rejoin)
  for (const agent of model.reachable('client')) {
    agent.readyAt = deadlines.allow(BOUNDS_MS.start)
    agent.peers = []
  }
}

/** The manual promises that an agent finds new servers only through a `retry_join`, its own or theirs. */
export function joinUnlisted(walk: Walk): void {
  if (walk.plan.join === 'inbound') return
  for (const agent of walk.model.reachable('client'))
    if (agent.joinList.length === 0)
      walk.insist(agent, `PUT /v1/agent/join/${walk.server!.address}`).catch(ignoreUnanswered)
}

export async function save(walk: Walk): Promise<Saved> {
  const at = walk.now
  const archive = await walk.insist(walk.server, 'GET /v1/snapshot')
  const nodes = walk.model.agents.map(({ name }) => name)
  walk.model.saved = { at, archive, stored: structuredClone(walk.model.stored), nodes }
  return walk.model.saved
}

/** Takes the model back to the servers' state of that time. */
export function revertTo(
  { model, deadlines }: Walk,
  { at, stored }: Pick<Saved, 'at' | 'stored'>,
  boundMs: number,
): void {
  for (const [agent, { createdAt }] of model.sessions) if (createdAt > at) model.sessions.delete(agent)
  model.stored = structuredClone(stored)
  deadlines.changed(boundMs)
  deadlines.reopen(at, boundMs)
}

/** Registers an instance without an agent, which only the servers' data has, and waits until all have read it. */
export async function addExternal(walk: Walk, how = 'catalog'): Promise<void> {
  const { model, deadlines } = walk
  const [Node, Address] = [model.unique('external'), model.newExternalAddress()]
  model.stored.externals.set(Node, Address)
  deadlines.changed(BOUNDS_MS.write)
  const Service = { ID: 'api', Service: 'api', Port: 80 }
  const operations = [{ Node: { Verb: 'set', Node: { Node, Address } } }, { Service: { Verb: 'set', Node, Service } }]
  if (how === 'txn') await walk.insist(walk.server, 'PUT /v1/txn', operations)
  else await walk.insist(walk.server, 'PUT /v1/catalog/register', { Node, Address, Service })
  await walk.driver.sleep(BOUNDS_MS.write)
}
