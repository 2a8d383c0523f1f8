/**
 * Steps on all servers: `restart-servers ENDING SECONDS`, `save`, `restore`, and `replace-servers SECONDS [new-name]`,
 * which loses them all and restores a fresh snapshot into new ones at their addresses.
 * `recover-servers SECONDS first|last|all [new-name] [twice]` instead prepares the data directories of those of the new
 * ones. With `twice`, these are lost too after a write, and the same backup is used again.
 */
import { BOUNDS_MS } from '../bounds.ts'
import type { Ending } from '../lifecycle.ts'
import { settle } from '../settling.ts'
import type { Walk } from '../walk.ts'
import { addExternal, cycleServers, joinUnlisted, loseDisks, obstacleToFounding, revertTo, save } from './outage.ts'
import type { Steps } from './step.ts'

export const SERVER_STEPS: Steps = {
  'restart-servers': {
    weight: 3,
    draw: (sketch) => (sketch.isPartitioned ? undefined : [sketch.pick(['stop', 'kill', 'power-off']), sketch.pause()]),
    async take(walk, [ending, seconds]) {
      if (walk.model.isPartitioned) return 'the network is partitioned'
      await settle(walk)
      return cycleServers(walk, { ending: ending as Ending, seconds: Number(seconds) })
    },
  },
  'replace-servers': {
    weight: 2,
    draw: (sketch) => (sketch.isPartitioned ? undefined : [sketch.pause(), ...sketch.some({ 'new-name': 0.5 })]),
    async take(walk, [seconds, newName]) {
      const obstacle = obstacleToFounding(walk)
      if (obstacle !== undefined) return obstacle
      await settle(walk)
      await save(walk)
      await cycleServers(walk, {
        ending: 'power-off',
        seconds: Number(seconds),
        change(servers) {
          walk.deadlines.restoredAt = Number.POSITIVE_INFINITY
          loseDisks(walk, servers, newName !== undefined)
        },
      })
      joinUnlisted(walk)
      return restore(walk)
    },
  },
  'recover-servers': {
    weight: 3,
    draw: (sketch) =>
      sketch.isPartitioned
        ? undefined
        : [sketch.pause(), sketch.pick(['first', 'last', 'all']), ...sketch.some({ 'new-name': 0.5, twice: 0.3 })],
    portable: () => undefined,
    take: recover,
  },
  save: { weight: 3, draw: () => [], take: save },
  restore: { weight: 6, draw: (sketch) => (sketch.taken.includes('save') ? [] : undefined), take: restore },
}

/** Unlike a restore, it excuses no answer. */
async function recover(walk: Walk, [seconds, which, ...options]: string[]): Promise<string | undefined> {
  const { model, plan, deadlines } = walk
  const servers = model.reachable('server')
  const obstacle = obstacleToFounding(walk)
  if (obstacle !== undefined) return obstacle
  // A prepared server waits for a majority of its join addresses, and takes a silent client agent's for a server's.
  const silentClients = model.agents.filter(({ role, isReachable }) => role === 'client' && !isReachable)
  const listsClients = plan.join === 'all' || plan.join === 'inbound'
  if (listsClients && silentClients.length >= servers.length) return 'half of the join addresses are silent'
  const chosen = which === 'all' ? servers : [servers.at(which === 'first' ? 0 : -1)!]
  // A server with `bootstrap` founds the cluster alone, from what it has itself.
  const prepared = plan.bootstrap === 's1' ? [servers[0]!, ...chosen] : chosen
  if (prepared.some(({ version }) => version !== 'current')) return 'older versions cannot be prepared'
  await settle(walk)
  const saved = await save(walk)
  const recoverOnce = async (loseWrites?: () => void) => {
    await cycleServers(walk, {
      ending: 'power-off',
      seconds: Number(seconds),
      change() {
        loseDisks(walk, servers, options.includes('new-name'))
        loseWrites?.()
      },
      startOf: (server) => ({ snapshot: prepared.includes(server) ? saved.archive : undefined }),
    })
    joinUnlisted(walk)
    // The snapshot has the nodes of the lost servers.
    deadlines.allow(BOUNDS_MS.restore)
    await settle(walk)
  }
  deadlines.isRecovering = true
  await recoverOnce()
  if (options.includes('twice')) {
    await addExternal(walk)
    await recoverOnce(() => revertTo(walk, saved, BOUNDS_MS.rejoin))
  }
  deadlines.isRecovering = false
  return undefined
}

async function restore(walk: Walk): Promise<string | undefined> {
  const { model, deadlines } = walk
  if (model.saved === undefined) return 'nothing is saved'
  const { archive, nodes } = model.saved
  const newServers = model.reachable('server').filter(({ name }) => !nodes.includes(name))
  for (const server of newServers) server.unregisteredUntil = Number.POSITIVE_INFINITY
  // A restore is refused while autopilot changes the configuration, and is then repeated.
  deadlines.outage(0)
  revertTo(walk, model.saved, BOUNDS_MS.restore)
  await walk.insist(walk.server, 'PUT /v1/snapshot', archive)
  walk.presence.milestone('restored')
  for (const server of newServers) server.unregisteredUntil = walk.now + BOUNDS_MS.write
  deadlines.restoredAt = Math.min(deadlines.restoredAt, walk.now + BOUNDS_MS.write)
  // The manual asks not to stop servers until all have the snapshot.
  await walk.driver.sleep(1000)
  return undefined
}
