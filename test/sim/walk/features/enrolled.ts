/**
 * A cluster from `consul cluster init` and `join`, with TLS and a token for each node. It needs real processes. Its
 * steps are `rotate ca|gossip...`, and `remove AGENT`, after which the next `start` enrolls a new machine.
 */
import { ENROLLMENT_TAG, type RotationProgress } from '../../../../src/model/cluster/enrollment.ts'
import { BOUNDS_MS } from '../bounds.ts'
import { RECOVERY_TOKEN } from '../driver.ts'
import { emptyDirectory, launchAgent } from '../lifecycle.ts'
import type { Agent } from '../model.ts'
import { findAgent } from '../operator.ts'
import { settle } from '../settling.ts'
import type { Judge, Walk } from '../walk.ts'
import type { Feature } from './feature.ts'

const API = '/v1/operator/enrollment'
/** The default timeout of `consul cluster rotate`. */
const STEP_MS = 60_000

/** Every running agent of both datacenters reports the same CAs and keys. */
const judgeTrust: Judge = async (walk) => {
  const agents = walk.model.reachable('server', 'client', 'remote')
  const versions = await Promise.all(agents.map((agent) => trustOf(walk, agent)))
  if (new Set(versions).size <= 1) return undefined
  return `the versions of the CAs and keys differ: ${agents.map(({ id }, at) => `${id} has ${versions[at]}`).join(', ')}`
}

export const ENROLLED: Feature = {
  chance: 0,
  excludes: ['acl', 'tokens', 'neighbour', 'sites'],
  prepare(walk) {
    const acl = { tokens: { agent_recovery: RECOVERY_TOKEN } }
    // At a restart, `retry_join` stands for a DNS name of the present servers.
    walk.settings.push(({ readyAt }) => ({
      bootstrap_expect: undefined,
      acl,
      ...(readyAt === 0 && { retry_join: [] }),
    }))
    walk.enrollmentOf =
      ({ role }) =>
      async () => {
        const { server } = walk
        if (server === undefined) return undefined
        // An earlier snapshot lacks this machine's credential.
        walk.model.saved = undefined
        const request = role === 'remote' ? { Role: 'server', Datacenter: 'dc2' } : { Role: role }
        const body = await walk.insist(server, `PUT ${API}/token`, request)
        return { server: server.address, token: JSON.parse(String(body)).Token }
      }
  },
  async obstacle(walk, [step, id, ...options]) {
    if (['replace-servers', 'rebuild-servers', 'stray-server'].includes(step))
      return 'enrolled servers are recovered from a backup of their files'
    if (options.includes('new-name') && !options.includes('empty')) return 'a new name enrolls with an empty directory'
    if (id === 'w1' && options.includes('empty')) return 'an enrolled server starts its datacenter only once'
    const isStart = step === 'start' || step === 'upgrade' || step === 'downgrade'
    return isStart && (await findAgent(walk, id))?.isCutOff ? 'it needs the servers for its certificate' : undefined
  },
  steps: {
    rotate: {
      weight: 25,
      draw: (sketch) =>
        sketch.isPartitioned ? undefined : sketch.pick([['ca'], ['gossip'], ['gossip', 'ca', 'gossip']]),
      async take(walk, kinds) {
        if (walk.model.isPartitioned) return 'the network is partitioned'
        await settle(walk)
        for (const kind of kinds) await rotate(walk, kind)
        return undefined
      },
    },
    remove: {
      weight: 12,
      draw: (sketch) => (sketch.isPartitioned || sketch.stopped.size === 0 ? undefined : [sketch.pick(sketch.stopped)]),
      take: remove,
    },
  },
  judges: { trust: judgeTrust },
}

async function trustOf(walk: Walk, agent: Agent): Promise<string | undefined> {
  const members = await walk.list<{ Name: string; Tags: Record<string, string> }>(agent, '/v1/agent/members')
  return members.find(({ Name }) => Name === agent.name)?.Tags[ENROLLMENT_TAG]
}

/** The keys that any member of any running LAN has. */
async function gossipKeys(walk: Walk): Promise<string[]> {
  const keys: string[] = []
  for (const agent of [walk.server, ...walk.model.reachable('remote')]) {
    const rings: { Keys: object }[] = JSON.parse(
      String(await walk.insist(agent, 'GET /v1/operator/keyring?local-only=true')),
    )
    keys.push(...rings.flatMap(({ Keys }) => Object.keys(Keys)))
  }
  return [...new Set(keys)]
}

/** It goes on without a datacenter that is off, and must need no force otherwise. */
async function rotate(walk: Walk, Kind: string): Promise<void> {
  const isRemoteOff = walk.model.agents.some(({ role, process }) => role === 'remote' && process === undefined)
  const keysBefore = await gossipKeys(walk)
  let request = { Kind, After: 0, Force: false }
  for (let dueAt = walk.now + STEP_MS; !walk.isOver; await walk.driver.sleep(500)) {
    const { status, body } = await walk.send(walk.server, `PUT ${API}/rotate`, request)
    // An agent sends this call only once, and a rotation replaces connections, so the command repeats it too.
    if (status >= 500 && walk.now <= dueAt) continue
    if (status !== 200) walk.fail('rotation', `its request gets ${status} ${body}`)
    const { Version, Step, Lagging }: RotationProgress = JSON.parse(String(body))
    const isReady = Lagging.every(({ Node }) => isRemoteOff && Node.startsWith('dc2/'))
    if (Step === 'idle' && isRemoteOff && Lagging.length === 0)
      walk.fail('rotation', 'it does not name dc2, which is off')
    if (Step === 'idle' && isReady) break
    if (Version !== request.After) dueAt = walk.now + STEP_MS
    if (walk.now > dueAt) walk.fail('rotation', `the step ${Step} waits for ${JSON.stringify(Lagging)}`)
    request = { Kind, After: Version, Force: isRemoteOff && isReady }
  }
  walk.deadlines.allow(BOUNDS_MS.write)
  const keys = await gossipKeys(walk)
  if (keys.length !== 1 || keysBefore.includes(keys[0]!) === (Kind === 'gossip'))
    walk.fail('rotation', `the gossip keys were ${keysBefore}, and are ${keys} after "rotate ${Kind}"`)
}

async function remove(walk: Walk, [id]: string[]): Promise<string | undefined> {
  const { model, driver, deadlines } = walk
  const agent = await findAgent(walk, id)
  if (agent === undefined || agent.process !== undefined) return 'it is not stopped'
  if (agent.role === 'remote') return 'it is the only server of its datacenter'
  if (model.isPartitioned) return 'the network is partitioned'
  await settle(walk)
  const { Nodes }: { Nodes: { Node: string }[] } = JSON.parse(
    String(await walk.insist(walk.server, `GET ${API}/nodes`)),
  )
  if (!Nodes.some(({ Node }) => Node === agent.name)) return 'it is not enrolled'
  await walk.insist(walk.server, `DELETE ${API}/node/${agent.name}`)
  await driver.sleep(BOUNDS_MS.write)
  const isShutOut = await launchAgent(walk, agent, {}).then(
    ({ exited }) => Promise.race([exited.then(() => true), driver.sleep(BOUNDS_MS.start)]),
    (error: unknown) => String(error).includes('this node has been removed') || Promise.reject(error),
  )
  if (!isShutOut) walk.fail('removal', `${agent.id} runs although it has been removed`)
  agent.name = model.unique(agent.id)
  emptyDirectory(walk, agent)
  deadlines.allow(BOUNDS_MS.leave)
  return undefined
}
