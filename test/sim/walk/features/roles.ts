/**
 * Client agents register `db` as Patroni does. `role AGENT primary | replica | none` registers it again, or removes it.
 */
import type { Instant } from '../../../../src/base/text/units.ts'
import { BOUNDS_MS } from '../bounds.ts'
import { CHECK_TARGETS } from '../driver.ts'
import type { HealthEntry } from '../judges/catalog.ts'
import type { Agent } from '../model.ts'
import { findAgent, ignoreUnanswered } from '../operator.ts'
import type { Walk } from '../walk.ts'
import type { Feature } from './feature.ts'

const ROLES = ['primary', 'primary', 'replica', 'none']
const POLL_MS = 500

interface Role {
  name: string
  directory: string
  since: Instant
  /** Whether the catalog has been without this primary since. */
  wasWithdrawn: boolean
}

const rolesOf = new WeakMap<Walk, Map<Agent, Role>>()

export const ROLES_FEATURE: Feature = {
  chance: 0.3,
  isPortable: true,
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
  },
}

/** @returns the agent's refusal */
async function assign(walk: Walk, agent: Agent, name: string): Promise<string | undefined> {
  const roles = rolesOf.get(walk)!
  const check = { tcp: CHECK_TARGETS.healthy, interval: '1s' }
  const definition = { name: 'db', tags: [name], enable_tag_override: true, check }
  const [since, token] = [walk.now, walk.tokens.get('db')]
  roles.delete(agent)
  const { status, body } = await (name === 'none'
    ? walk.send(agent, 'PUT /v1/agent/service/deregister/db', '', { token })
    : walk.send(agent, 'PUT /v1/agent/service/register', definition, { token }))
  if (status !== 200) return `${status} ${body}`
  roles.set(agent, { name, directory: agent.directory, since, wasWithdrawn: false })
  walk.deadlines.allow(BOUNDS_MS.registration, agent.readyAt)
  return undefined
}

/** A former primary that has left the catalog stays out, whatever happens to its agent or its links. */
async function monitor(walk: Walk): Promise<void> {
  const roles = rolesOf.get(walk)!
  const [askedAt, before] = [walk.now, [...roles]]
  const entries = await walk
    .list<HealthEntry>(walk.server, '/v1/health/service/db?passing&tag=primary')
    .catch(ignoreUnanswered)
  const shown = entries?.map(({ Node }) => Node.Node)
  for (const [agent, role] of before) {
    if (shown === undefined || roles.get(agent) !== role || role.name === 'primary') continue
    if (role.directory !== agent.directory || walk.deadlines.restoredAt > role.since) roles.delete(agent)
    else if (!shown.includes(agent.name)) role.wasWithdrawn = true
    else if (role.wasWithdrawn && askedAt > role.since + BOUNDS_MS.unsynced)
      walk.fail('old-primary', `${agent.id} is back in the catalog as the primary`)
  }
}
