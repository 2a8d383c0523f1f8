/**
 * Another cluster with the same datacenter name, whose one server has a higher term and the name of one of ours. Its
 * steps are `visit CLIENT ENDING SECONDS`, which moves a client agent there and back by its `retry_join`, and
 * `misjoin AGENT [inbound]`, a `consul join` between the two. Neither cluster may get the other's keys or servers.
 */
import { BOUNDS_MS } from '../bounds.ts'
import { joinListOf, listedBy, listsMember } from '../configuration.ts'
import { difference } from '../judges/difference.ts'
import { aliveAt } from '../judges/membership.ts'
import { type Ending, endAgent, launchAgent, startAgent } from '../lifecycle.ts'
import { Agent } from '../model.ts'
import { findAgent } from '../operator.ts'
import { settle, waitUntil } from '../settling.ts'
import type { Walk } from '../walk.ts'
import type { Feature } from './feature.ts'

const KEY = 'walk/neighbour'
const ELECTIONS = 4
const OWN_SETTINGS = { bootstrap: undefined, bootstrap_expect: 1, retry_join: [], retry_join_wan: [] }

const neighbours = new WeakMap<Walk, { server: Agent; visitors: Set<string> }>()

export const NEIGHBOUR: Feature = {
  chance: 0.3,
  async begin(walk) {
    const server = new Agent('s-neighbour', walk.model.newAddress())
    server.name = 's1'
    for (let i = 0; i < ELECTIONS; i++) {
      await kill(server)
      server.process = await launchAgent(walk, server, OWN_SETTINGS)
      server.readyAt = walk.now + BOUNDS_MS.start
      await walk.insist(server, `PUT /v1/kv/${KEY}`)
    }
    neighbours.set(walk, { server, visitors: new Set() })
  },
  steps: {
    visit: {
      weight: 8,
      draw(sketch) {
        const { clients } = sketch
        if (sketch.isPartitioned || clients.length === 0) return undefined
        return [sketch.pick(clients), sketch.pick(['kill', 'kill', 'stop']), sketch.pause()]
      },
      take: visit,
    },
    misjoin: {
      weight: 6,
      draw: (sketch) =>
        sketch.isPartitioned ? undefined : [sketch.pick(sketch.local), ...sketch.some({ inbound: 0.5 })],
      async take(walk, [id, inbound]) {
        const agent = await findAgent(walk, id)
        if (agent?.process === undefined || walk.model.isPartitioned) return 'it is not reachable'
        // An agent that has not found its cluster yet may rightly join any.
        await settle(walk)
        const { server } = neighbours.get(walk)!
        const [from, to] = inbound ? [server, agent] : [agent, server]
        const { status, body } = await walk.send(from, `PUT /v1/agent/join/${to.address}`)
        if (!String(body).includes('belongs to another cluster')) walk.fail('neighbour', `the join: ${status} ${body}`)
        return undefined
      },
    },
  },
  judges: {
    async neighbour(walk) {
      if (!neighbours.has(walk)) return undefined
      const { server, visitors } = neighbours.get(walk)!
      return (
        difference("the neighbour's keys", await keysAt(walk, server), [KEY]) ??
        difference("the neighbour's peers", await walk.list(server, '/v1/status/peers'), [`${server.address}:8300`]) ??
        difference("the neighbour's members", await aliveAt(walk, server), [`s1 at ${server.address}`], [...visitors])
      )
    },
  },
}

async function visit(walk: Walk, [id, ending, seconds]: string[]): Promise<string | undefined> {
  const agent = await findAgent(walk, id)
  if (agent?.process === undefined || walk.model.isPartitioned) return 'it is not reachable'
  const { server, visitors } = neighbours.get(walk)!
  await settle(walk)
  await endAgent(walk, agent, ending as Ending)
  visitors.add(`${agent.name} at ${agent.address}`)
  const visitor = new Agent(agent.id, agent.address)
  visitor.process = await launchAgent(walk, agent, { retry_join: [server.address] })
  await waitUntil(walk, walk.now + BOUNDS_MS.write + 1000 * Number(seconds))
  const complaint = difference(`the keys at the moved ${id}`, await keysAt(walk, visitor), [KEY])
  if (complaint !== undefined) walk.fail('neighbour', complaint)
  await kill(visitor)
  const guides = listsMember(walk, agent) ? listedBy(walk, agent) : walk.model.reachable('server')
  await startAgent(walk, agent, { joinList: joinListOf(walk, guides) })
  // Until a join address has responded, the agent rightly belongs to the cluster that it remembers.
  await waitUntil(walk, walk.now + BOUNDS_MS.write)
  return undefined
}

function keysAt(walk: Walk, agent: Agent): Promise<string[]> {
  return walk.list(agent, '/v1/kv/walk/?keys')
}

async function kill({ process }: Agent): Promise<void> {
  process?.kill()
  await process?.exited
}
