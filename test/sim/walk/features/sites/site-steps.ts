/**
 * `cut-wan drop|reject|hang` separates dc2 from the other datacenters until `heal`: packets are lost, a firewall resets
 * the connections, or only RPCs get no response while gossip goes on. `save-dc2` and `restore-dc2` are as for dc1.
 *
 * `promote SECONDS [diverge]` follows docs/guides/promotion.md. The servers of dc1 lose power, and after SECONDS, dc2
 * becomes the primary. dc1 returns as a second primary, takes a write with `diverge`, and is then made a secondary.
 */
import type { ListedFailover } from '../../../../../src/api/index.ts'
import { BOUNDS_MS } from '../../bounds.ts'
import { endAgent, startAgent } from '../../lifecycle.ts'
import type { Agent } from '../../model.ts'
import { settle, waitUntil } from '../../settling.ts'
import { NETWORK_STEPS } from '../../steps/network.ts'
import { cycleServers } from '../../steps/outage.ts'
import { SERVER_STEPS } from '../../steps/servers.ts'
import type { Steps } from '../../steps/step.ts'
import type { Walk } from '../../walk.ts'
import { flagsOf, PREFIX, textOf } from './copies.ts'
import { write } from './key-steps.ts'
import { restartThirdServer } from './outposts.ts'
import { scenes } from './scene.ts'

const RPC_PORT = 8300

export const SITE_STEPS: Steps = {
  // The other steps of this feature would make these two rare.
  save: { ...SERVER_STEPS.save!, weight: 30, draw: (sketch) => (sketch.taken.includes('save') ? undefined : []) },
  restore: { ...SERVER_STEPS.restore!, weight: 20 },
  'cut-wan': {
    weight: 16,
    draw(sketch) {
      if (sketch.isPartitioned) return undefined
      sketch.isPartitioned = true
      return [sketch.pick(['drop', 'reject', 'hang'])]
    },
    take: cutWan,
  },
  'save-dc2': {
    weight: 10,
    draw: (sketch) => (sketch.taken.includes('save-dc2') ? undefined : []),
    async take(walk) {
      const scene = scenes.get(walk)!
      const [, site] = scene.federation.sites
      const obstacle = await scene.federation.awaitCalm(site)
      if (obstacle !== undefined) return obstacle
      scene.saved = {
        archive: await walk.insist(site.servers[0], 'GET /v1/snapshot'),
        data: structuredClone(site.data),
      }
      return undefined
    },
  },
  'restore-dc2': {
    weight: 8,
    draw: (sketch) => (sketch.taken.includes('save-dc2') ? [] : undefined),
    async take(walk) {
      const { federation, saved } = scenes.get(walk)!
      const [, site] = federation.sites
      const obstacle = saved === undefined ? 'nothing is saved' : await federation.awaitCalm(site)
      if (obstacle !== undefined) return obstacle
      federation.reset(site, structuredClone(saved!.data))
      walk.deadlines.allow(BOUNDS_MS.rejoin)
      return walk.insist(site.servers[0], 'PUT /v1/snapshot', saved!.archive)
    },
  },
  promote: {
    weight: 10,
    optionsFrom: 1,
    draw(sketch) {
      const { taken, running } = sketch
      if (taken.includes('promote') || !taken.includes('replicate') || !running.has('w1')) return undefined
      if (sketch.isPartitioned && taken.findLast((name) => name.startsWith('cut')) !== 'cut-wan') return undefined
      sketch.isPartitioned = false
      return [sketch.pause(), ...sketch.some({ diverge: 0.5 })]
    },
    take: promote,
  },
}

async function cutWan(walk: Walk, [how]: string[]): Promise<string | undefined> {
  const { model, driver } = walk
  const { federation, failovers } = scenes.get(walk)!
  if (model.isPartitioned) return 'the network is partitioned'
  if (how === 'reject' && driver.reject === undefined) return 'this network can only drop packets'
  const [, site, third] = federation.sites
  const inside = [...site.servers, site.client!].map(({ address }) => address)
  const outside = [...model.agents, ...(third?.servers ?? [])]
    .map(({ address }) => address)
    .filter((address) => !inside.includes(address))
  federation.wanCut = site.servers[0]!.cut = { since: walk.now, until: Number.POSITIVE_INFINITY }
  if (how === 'reject') driver.reject!(inside, outside)
  else driver.cutPartially(inside, outside, how === 'hang' ? RPC_PORT : undefined)
  // For real processes, a port is that of the second group.
  if (how === 'hang') driver.cutPartially(outside, inside, RPC_PORT)
  failovers.sweepAfter(BOUNDS_MS.skip + BOUNDS_MS.failover)
  return undefined
}

async function promote(walk: Walk, [seconds, diverge]: string[]): Promise<string | undefined> {
  const { model, deadlines } = walk
  const { federation, copies } = scenes.get(walk)!
  const [former, next] = federation.sites
  const [server] = next.servers
  if (federation.primary !== former) return 'dc2 is the primary'
  if (model.isPartitioned && !(server!.isCutOff && server!.cut === federation.wanCut)) return 'dc1 is partitioned'
  const obstacle = (await federation.awaitCalm(former)) ?? (await federation.awaitCalm(next))
  if (obstacle !== undefined) return obstacle
  // An operator promotes only a secondary that has all tokens, and can start all servers of dc1 again.
  if (federation.hasAcls && next.tokenlessUntil > 0 && !federation.isFed(next)) return 'dc2 may lack tokens'
  if (!model.isPartitioned) await settle(walk)
  else await waitUntil(walk, Math.max(...model.reachable('server').map(({ readyAt }) => readyAt + BOUNDS_MS.promotion)))
  const isFollowed = copies.at(next).follows !== undefined
  await cycleServers(walk, {
    ending: 'power-off',
    seconds: Number(seconds),
    async change() {
      deadlines.outage(BOUNDS_MS.rejoin)
      if (model.isPartitioned) await NETWORK_STEPS.heal!.take(walk, [])
      federation.isPromoting = true
      await takeOver(walk, isFollowed)
      await write(walk, ['primary', 'b'])
      model.primary = former.name
    },
  })
  await federation.awaitCalm(former)
  if (diverge) await writeInSecondPrimary(walk)
  await walk.driver.sleep(BOUNDS_MS.write)
  model.primary = next.name
  await cycleServers(walk, { ending: 'stop', seconds: 0 })
  federation.isPromoting = false
  await waitUntil(walk, deadlines.allow(BOUNDS_MS.start + BOUNDS_MS.write))
  return undefined
}

/** Restarts the other datacenters' servers with dc2 as their primary. What dc2 has then is the model's new truth. */
async function takeOver(walk: Walk, isFollowed: boolean): Promise<void> {
  const scene = scenes.get(walk)!
  const { federation, copies, failovers } = scene
  const [former, next, third] = federation.sites
  const server = next.servers[0]!
  const keys = await copies.read(next)
  const [listed] = await walk.list<ListedFailover>(server, '/v1/failovers')
  const failover = listed && { Datacenters: listed.Datacenters, Nearest: listed.Nearest, Tags: listed.Tags }
  if (!failovers.declarationsAt(next).some((each) => JSON.stringify(each) === JSON.stringify(failover ?? null)))
    walk.fail('promotion', `dc2 has the failover ${JSON.stringify(failover)}`)

  walk.model.primary = next.name
  await endAgent(walk, server, 'stop')
  await startAgent(walk, server)
  await federation.awaitCalm(next)
  const status = await copies.status(next)
  const hasSource = status?.State === 'source'
  if (isFollowed && !hasSource) walk.fail('promotion', `the complete copy of dc2 is ${status?.State ?? 'undeclared'}`)
  if (hasSource && !copies.history.includes(textOf(keys)))
    walk.fail('promotion', `dc2 is a source with [${textOf(keys)}], which dc1 never had`)
  const id = isFollowed ? former.data.replication!.id : walk.model.unique('declaration')
  next.data = { ...next.data, keys, failover, replication: status && { id, hasSource } }
  federation.primary = next
  copies.at(former).ownStates.set(textOf(former.data.keys), true)
  copies.at(former).follows = isFollowed ? id : undefined
  // A snapshot of a secondary has no place in the model of a primary.
  scene.saved = undefined
  federation.update()
  if (third !== undefined) await restartThirdServer(walk, third.servers[0]!)
  if (walk.driver.hasMeshCa) await rotateMeshCa(walk, server)
}

async function rotateMeshCa(walk: Walk, server: Agent): Promise<void> {
  const path = '/v1/connect/ca/configuration'
  const configuration = JSON.parse(String(await walk.insist(server, `GET ${path}`)))
  await walk.insist(server, `PUT ${path}`, { ...configuration, ForceWithoutCrossSigning: true })
}

async function writeInSecondPrimary(walk: Walk): Promise<void> {
  const { federation, copies } = scenes.get(walk)!
  const [former] = federation.sites
  const [key, value] = [`${PREFIX}a`, `${walk.model.unique('setting')}.`]
  const keys = new Map(former.data.keys).set(key, value)
  copies.release(former, former.data.keys, keys)
  copies.at(former).ownStates.set(textOf(keys), true)
  copies.at(former).writtenAt = Number.POSITIVE_INFINITY
  await walk.insist(walk.server, `PUT /v1/kv/${key}?flags=${flagsOf(value)}`, value)
  copies.at(former).writtenAt = walk.now
  copies.observe(former, keys)
}
