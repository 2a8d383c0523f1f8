/**
 * Client agents register `db` as Patroni does. `role AGENT primary | replica | none` registers it again, or removes it.
 * `partial-cut AGENT KIND EVENT...` keeps the agent from syncing while gossip still connects it: KIND `links` cuts it
 * from the servers, `port` from their RPC port, and `all` does that to every client agent. An EVENT is a role, `dead`
 * for a primary whose check fails, `restart` for the agent's restart in place, or `elect` for a change of leader.
 */
import type { Instant } from '../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../bounds.ts'
import { CHECK_TARGETS } from '../driver.ts'
import type { HealthEntry } from '../judges/catalog.ts'
import type { Agent } from '../model.ts'
import { findAgent, ignoreUnanswered } from '../operator.ts'
import { settle } from '../settling.ts'
import { RESTART_STEPS } from '../steps/restart.ts'
import type { Walk } from '../walk.ts'
import type { Feature } from './feature.ts'

const ROLES = ['primary', 'primary', 'replica', 'none']
const EVENTS = [...ROLES, 'replica', 'dead', 'dead', 'restart', 'elect']
const POLL_MS = 500
/** The interval of the check, and the delay of its first run. */
const CHECK_MS = 2000

interface Role {
  name: string
  directory: string
  since: Instant
  /** Whether the catalog has been without this primary since. */
  wasWithdrawn: boolean
}

const rolesOf = new WeakMap<Walk, Map<Agent, Role>>()

export const ROLES_FEATURE: Feature = {
  chance: 0.5,
  async begin(walk) {
    rolesOf.set(walk, new Map())
    for (const agent of walk.model.reachable('client')) await assign(walk, agent, 'primary')
    walk.repeat(POLL_MS, () => monitor(walk))
  },
  async obstacle(walk, [step]) {
    // A snapshot has earlier roles, until each agent has synced again.
    if (step === 'restore' || step === 'recover-servers') rolesOf.get(walk)!.clear()
    return undefined
  },
  steps: {
    role: {
      weight: 12,
      draw: (sketch) => (sketch.clients.length === 0 ? undefined : [sketch.pick(sketch.clients), sketch.pick(ROLES)]),
      async take(walk, [id, role]) {
        const agent = await findAgent(walk, id)
        return agent?.process === undefined ? 'it does not run' : assign(walk, agent, role!)
      },
    },
    'partial-cut': {
      weight: 16,
      draw(sketch) {
        if (sketch.isPartitioned || sketch.clients.length === 0) return undefined
        const kind = sketch.pick(sketch.clients.length > 1 ? ['links', 'links', 'port', 'all'] : ['port'])
        return [sketch.pick(sketch.clients), kind, ...[1, 2, 3].map(() => sketch.pick(EVENTS))]
      },
      async take(walk, [id, kind, ...events]) {
        const { model } = walk
        const agent = await findAgent(walk, id)
        if (agent?.role !== 'client' || !agent.isReachable || model.isPartitioned) return 'it cannot be reached'
        if (model.agents.some(({ version }) => version !== 'current')) return 'other versions ignore the reports'
        if (kind === 'links' && model.reachable('client').length < 2) return 'no agent would carry its gossip'
        await walk.driver.sleep(Math.max(0, walk.deadlines.settledAt - walk.now))
        await settle(walk)
        return (await assign(walk, agent, 'primary')) ?? cutPartially(walk, agent, kind!, events)
      },
    },
  },
}

/** @returns the agent's refusal */
async function assign(walk: Walk, agent: Agent, name: string): Promise<string | undefined> {
  const roles = rolesOf.get(walk)!
  const check = { tcp: CHECK_TARGETS[name === 'dead' ? 'dead' : 'healthy'], interval: '1s' }
  const definition = { name: 'db', tags: [name === 'replica' ? name : 'primary'], enable_tag_override: true, check }
  const since = walk.now
  roles.delete(agent)
  const { status, body } = await (name === 'none'
    ? walk.send(agent, 'PUT /v1/agent/service/deregister/db')
    : walk.send(agent, 'PUT /v1/agent/service/register', definition))
  if (status !== 200) return `${status} ${body}`
  roles.set(agent, { name, directory: agent.directory, since, wasWithdrawn: false })
  walk.deadlines.allow(BOUNDS_MS.registration, agent.readyAt)
  return undefined
}

async function passing(walk: Walk, query: string): Promise<string[] | undefined> {
  const entries = await walk.list<HealthEntry>(walk.server, `/v1/health/service/${query}`).catch(ignoreUnanswered)
  return entries?.map(({ Node }) => Node.Node)
}

/** A former primary that has left the catalog stays out, whatever happens to its agent or its links. */
async function monitor(walk: Walk): Promise<void> {
  const roles = rolesOf.get(walk)!
  const [askedAt, before] = [walk.now, [...roles]]
  const shown = await passing(walk, 'db?passing&tag=primary')
  for (const [agent, role] of before) {
    if (shown === undefined || roles.get(agent) !== role || role.name === 'primary' || role.name === 'dead') continue
    if (role.directory !== agent.directory || walk.deadlines.restoredAt > role.since) roles.delete(agent)
    else if (!shown.includes(agent.name)) role.wasWithdrawn = true
    else if (role.wasWithdrawn && askedAt > role.since + BOUNDS_MS.badNews)
      walk.fail('old-primary', `${agent.id} is back in the catalog as the primary`)
  }
}

async function cutPartially(walk: Walk, agent: Agent, kind: string, events: string[]): Promise<void> {
  const { model, deadlines, driver } = walk
  await driver.sleep(BOUNDS_MS.registration)
  const agents = kind === 'all' ? model.reachable('client') : [agent]
  const cut = { since: walk.now, until: Number.POSITIVE_INFINITY }
  // That excuses the answers of these agents. Their sessions must stay.
  for (const each of agents) each.cut = cut
  const addressesOf = (some: Agent[]) => some.map(({ address }) => address)
  const servers = addressesOf(model.reachable('server'))
  driver.cutPartially(addressesOf(agents), servers, kind === 'links' ? undefined : 8300)
  let role = 'primary'
  for (const event of events) {
    let dueAt = walk.now
    walk.note(`  ${event}`)
    if (event === 'restart') await RESTART_STEPS.restart!.take(walk, [agent.id])
    else if (event === 'elect') await walk.send(walk.server, 'POST /v1/operator/raft/transfer-leader')
    else if ((await assign(walk, agent, event)) === undefined) {
      // A check that is registered anew starts as critical.
      dueAt += BOUNDS_MS.badNews + (event === 'dead' || event === 'primary' ? CHECK_MS : 0)
      role = event
    }
    await expectRole(walk, { agent, agents, role }, dueAt)
  }
  driver.partition([])
  cut.until = deadlines.allow(BOUNDS_MS.rejoin)
  for (const each of agents) each.readyAt = cut.until
  await assign(walk, agent, role === 'dead' ? 'replica' : role)
}

/** The healthy neighbours stay throughout. From `dueAt` on, the agent is the primary exactly if it has that role. */
async function expectRole(walk: Walk, cut: { agent: Agent; agents: Agent[]; role: string }, dueAt: Instant) {
  const { agent, agents, role } = cut
  const neighbours = walk.model.healthy().filter((each) => each.service === 'web' && agents.includes(each.agent!))
  for (const end = Math.max(dueAt, walk.now) + 6000; walk.now < end && !walk.isOver; await walk.driver.sleep(POLL_MS)) {
    const isDue = walk.now >= dueAt
    const [web, primaries] = await Promise.all([passing(walk, 'web?passing'), passing(walk, 'db?passing&tag=primary')])
    const lost = neighbours.find(({ node }) => web?.includes(node) === false)
    if (lost !== undefined) walk.fail('lost-neighbour', `the catalog lacks web on ${lost.node} during a partial cut`)
    const isShown = primaries?.includes(agent.name)
    if (isDue && !agent.isInMaintenance && isShown === (role !== 'primary'))
      walk.fail(
        'bad-news',
        `${agent.id} has the role ${role}, but the catalog ${isShown ? 'has' : 'lacks'} it as primary`,
      )
  }
}
