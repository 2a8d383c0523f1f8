/**
 * Steps on all servers: `restart-servers ENDING SECONDS`, `save`, `restore`, and `replace-servers SECONDS [new-name]`,
 * which loses them all and restores a fresh snapshot into new ones at their addresses.
 */
import { BOUNDS_MS } from '../bounds.ts'
import { type Ending, emptyDirectory, endAgent, startAgent } from '../lifecycle.ts'
import type { Agent } from '../model.ts'
import { settle } from '../settling.ts'
import type { Walk } from '../walk.ts'
import type { Steps } from './step.ts'

export const SERVER_STEPS: Steps = {
  'restart-servers': {
    weight: 3,
    draw: (sketch) => (sketch.isPartitioned ? undefined : [sketch.pick(['stop', 'kill', 'power-off']), sketch.pause()]),
    async take(walk, [ending, seconds]) {
      if (walk.model.isPartitioned) return 'the network is partitioned'
      await settle(walk)
      return cycleServers(walk, ending as Ending, Number(seconds))
    },
  },
  'replace-servers': {
    weight: 2,
    draw: (sketch) => (sketch.isPartitioned ? undefined : [sketch.pause(), ...sketch.some({ 'new-name': 0.5 })]),
    async take(walk, [seconds, newName]) {
      const { model, plan, deadlines } = walk
      if (model.isPartitioned) return 'the network is partitioned'
      if (model.reachable('server').length !== plan.servers) return 'the number of servers is not bootstrap_expect'
      await settle(walk)
      await save(walk)
      await cycleServers(walk, 'power-off', Number(seconds), (servers) => {
        deadlines.restoredAt = Number.POSITIVE_INFINITY
        // A server that is stopped belongs to the old cluster too.
        for (const agent of model.agents) if (agent.role === 'server') emptyDirectory(walk, agent)
        for (const agent of servers) {
          agent.isFounder = true
          if (newName) agent.name = model.unique(agent.id)
        }
      })
      return restore(walk)
    },
  },
  save: { weight: 3, draw: () => [], take: save },
  restore: { weight: 6, draw: (sketch) => (sketch.taken.includes('save') ? [] : undefined), take: restore },
}

async function cycleServers(
  walk: Walk,
  ending: Ending,
  seconds: number,
  change?: (servers: Agent[]) => void,
): Promise<void> {
  const { model, deadlines, driver } = walk
  const servers = model.reachable('server')
  const since = walk.now
  deadlines.outage(1000 * seconds + BOUNDS_MS.election)
  await Promise.all(servers.map((agent) => endAgent(walk, agent, ending)))
  await driver.sleep(1000 * seconds)
  change?.(servers)
  for (const agent of servers) {
    deadlines.outage(BOUNDS_MS.election)
    await startAgent(walk, agent)
  }
  deadlines.reopen(since, BOUNDS_MS.rejoin)
  for (const agent of model.reachable('client')) {
    agent.readyAt = deadlines.allow(BOUNDS_MS.start)
    agent.peers = []
  }
}

async function save(walk: Walk): Promise<void> {
  const at = walk.now
  const archive = await walk.insist(walk.server, 'GET /v1/snapshot')
  walk.model.saved = { at, archive, stored: structuredClone(walk.model.stored) }
}

async function restore(walk: Walk): Promise<string | undefined> {
  const { model, deadlines } = walk
  if (model.saved === undefined) return 'nothing is saved'
  const { at, archive, stored } = model.saved
  for (const [agent, { createdAt }] of model.sessions) if (createdAt > at) model.sessions.delete(agent)
  // A restore is refused while autopilot changes the configuration, and is then repeated.
  deadlines.outage(0)
  model.stored = structuredClone(stored)
  deadlines.changed(BOUNDS_MS.restore)
  deadlines.reopen(at, BOUNDS_MS.restore)
  await walk.insist(walk.server, 'PUT /v1/snapshot', archive)
  deadlines.restoredAt = Math.min(deadlines.restoredAt, walk.now + BOUNDS_MS.write)
  // The manual asks not to stop servers until all have the snapshot.
  await walk.driver.sleep(1000)
  return undefined
}
