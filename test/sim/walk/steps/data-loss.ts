/**
 * Steps in which the servers lose data while the client agents run.
 * `rebuild-servers ENDING SECONDS empty|restored in-place|retry-join|join [CLIENT]` starts them with new directories.
 * Unless that is in place, they have new addresses, and collect the client agents by their own `retry_join` or by
 * `consul join`. CLIENT loses power as soon as it has synced with them.
 * `roll-back ENDING SECONDS` starts them with older copies of their directories.
 *
 * No answer is judged until the client agents must have rejoined. The watches then start again, since a blocking query
 * does not return when the index goes back, as in Consul.
 */
import { BOUNDS_MS } from '../bounds.ts'
import { joinListOf, listedBy } from '../configuration.ts'
import { type Ending, endAgent } from '../lifecycle.ts'
import { type Agent, nothingStored } from '../model.ts'
import { findAgent, ignoreUnanswered } from '../operator.ts'
import { settle, waitUntil } from '../settling.ts'
import type { Sketch } from '../sketch.ts'
import type { Walk } from '../walk.ts'
import { addExternal, cycleServers, joinUnlisted, loseDisks, obstacleToFounding, revertTo, save } from './outage.ts'
import type { Steps } from './step.ts'

const SYNC_POLL_MS = 100

const drawOutage = (sketch: Sketch) => [
  sketch.pick(['stop', 'kill', 'power-off']),
  sketch.chance(0.4) ? '0' : sketch.pause(),
]

export const DATA_LOSS_STEPS: Steps = {
  'rebuild-servers': {
    weight: 4,
    draw(sketch) {
      if (sketch.isPartitioned) return undefined
      const how = sketch.servers.length === 1 ? sketch.pick(['in-place', 'retry-join', 'join']) : 'in-place'
      const victims = sketch.clients.length > 0 && sketch.chance(0.4) ? [sketch.pick(sketch.clients)] : []
      for (const id of victims) sketch.stop(id)
      return [...drawOutage(sketch), sketch.pick(['empty', 'empty', 'restored']), how, ...victims]
    },
    portable: (args) => args.map((word) => (word === 'restored' ? 'empty' : word)),
    take: rebuild,
  },
  'roll-back': { weight: 2, draw: (sketch) => (sketch.isPartitioned ? undefined : drawOutage(sketch)), take: rollBack },
}

async function rebuild(walk: Walk, [ending, seconds, data, how, victimId]: string[]): Promise<string | undefined> {
  const { model, deadlines } = walk
  const obstacle = obstacleToFounding(walk)
  if (obstacle !== undefined) return obstacle
  if (data === 'restored' && model.reachable('server').some(({ version }) => version !== 'current'))
    return 'older versions cannot be prepared'
  await settle(walk)
  await addExternal(walk)
  const saved = data === 'restored' ? await save(walk) : undefined
  const clients = model.reachable('client')
  const collected = how === 'retry-join' ? clients : []
  await cycleServers(walk, {
    ending: ending as Ending,
    seconds: Number(seconds),
    change(servers) {
      deadlines.restoredAt = Number.POSITIVE_INFINITY
      loseDisks(walk, servers, false)
      if (how !== 'in-place') for (const server of servers) model.move(server, model.newAddress())
      for (const agent of model.agents) agent.peers = []
      if (saved !== undefined) return
      revertTo(walk, { at: -1, stored: nothingStored() }, BOUNDS_MS.rejoin)
      for (const forget of walk.onWipe) forget()
    },
    startOf: (server) => ({
      snapshot: saved?.archive,
      joinList: joinListOf(walk, [...new Set([...listedBy(walk, server), ...collected])]),
    }),
  })
  if (how === 'in-place') joinUnlisted(walk)
  if (how === 'join') for (const client of clients) await collect(walk, client)
  const victim = await findAgent(walk, victimId)
  if (victim?.isReachable) {
    await awaitSync(walk, victim)
    await endAgent(walk, victim, 'power-off')
    // A restored node has a grace, in which its agent may still follow.
    if (saved !== undefined) deadlines.reopen(walk.now, BOUNDS_MS.restore)
  }
  if (saved === undefined) for (const setUp of walk.afterWipe) await setUp()
  else deadlines.allow(BOUNDS_MS.restore)
  await resumeJudging(walk)
  return undefined
}

async function collect(walk: Walk, client: Agent): Promise<void> {
  // The operator waits until the new server works.
  await walk.insist(walk.server, 'GET /v1/catalog/nodes?consistent')
  const { status, body } = await walk.send(walk.server, `PUT /v1/agent/join/${joinListOf(walk, [client])}`)
  if (status !== 200) walk.fail('collect', `the new server's join of ${client.id} gets ${status} ${body}`)
  client.readyAt = walk.deadlines.allow(BOUNDS_MS.start)
}

async function awaitSync(walk: Walk, { name, readyAt }: Agent): Promise<void> {
  for (; walk.now < readyAt; await walk.driver.sleep(SYNC_POLL_MS)) {
    const checks = await walk
      .list<{ ServiceName: string; Status: string }>(walk.server, `/v1/health/node/${name}`)
      .catch(ignoreUnanswered)
    if (checks?.some(({ ServiceName, Status }) => ServiceName === 'web' && Status === 'passing')) return
  }
}

async function rollBack(walk: Walk, [ending, seconds]: string[]): Promise<string | undefined> {
  const { model, deadlines, driver } = walk
  if (model.isPartitioned) return 'the network is partitioned'
  await settle(walk)
  const before = { at: walk.now, stored: structuredClone(model.stored) }
  const undos: (() => void)[] = []
  await cycleServers(walk, {
    ending: 'stop',
    seconds: 0,
    async change(servers) {
      for (const { directory } of servers) undos.push(await driver.backUp(directory))
    },
  })
  await settle(walk)
  await addExternal(walk)
  await cycleServers(walk, {
    ending: ending as Ending,
    seconds: Number(seconds),
    change() {
      deadlines.restoredAt = Number.POSITIVE_INFINITY
      for (const undo of undos) undo()
      revertTo(walk, before, BOUNDS_MS.rejoin)
    },
  })
  await resumeJudging(walk)
  return undefined
}

/** No answer is wrong until the client agents have synced with the servers' new state. */
async function resumeJudging(walk: Walk): Promise<void> {
  const { deadlines } = walk
  const syncedAt = deadlines.allow(BOUNDS_MS.rejoin)
  await waitUntil(walk, syncedAt)
  walk.restartWatches()
  deadlines.restoredAt = walk.now
  // Applications read once more before the next step excuses anything.
  await waitUntil(walk, walk.now + BOUNDS_MS.write)
}
