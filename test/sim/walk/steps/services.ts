/**
 * Steps on an agent's services. `register AGENT healthy | dead | none` registers, replaces or removes `api`.
 * `crash-register AGENT VARIANT WRITES` kills the agent during that. `maintenance AGENT` switches that mode on or off.
 * `external catalog | txn` registers an instance of `api` on a node without an agent.
 */
import { BOUNDS_MS } from '../bounds.ts'
import type { AgentProcess, Reply } from '../driver.ts'
import { definitionOf, endAgent } from '../lifecycle.ts'
import type { Registration } from '../model.ts'
import { findAgent } from '../operator.ts'
import type { Walk } from '../walk.ts'
import { addExternal } from './outage.ts'
import type { Steps } from './step.ts'

const TIMEOUT_MS = 20_000
const VARIANTS: Registration[] = ['healthy', 'healthy', 'dead', 'none']

export const SERVICE_STEPS: Steps = {
  register: {
    weight: 8,
    draw: (sketch) => [sketch.pick(sketch.local), sketch.pick(VARIANTS)],
    async take(walk, [id, word]) {
      const agent = await findAgent(walk, id)
      if (agent?.process === undefined) return 'it does not run'
      const variant = word as Registration
      const become = (api: Registration[]) => {
        agent.api = [...new Set(api)]
        walk.deadlines.changed(BOUNDS_MS.registration, agent.readyAt)
      }
      become([...agent.api, variant])
      const { status, body } = await register(walk, agent.process, variant)
      return status === 200 ? become([variant]) : `${status} ${body}`
    },
  },
  'crash-register': {
    weight: 4,
    draw(sketch) {
      const id = sketch.pick(sketch.local)
      if (!id.startsWith('c')) return undefined
      sketch.stop(id)
      return [id, sketch.pick([...VARIANTS, 'dead']), sketch.pick(['1', '1', '2', '3'])]
    },
    async take(walk, [id, word, writes]) {
      const agent = await findAgent(walk, id)
      if (agent?.process === undefined || agent.role !== 'client') return 'it is no running client agent'
      const variant = word as Registration
      agent.api = [...new Set([...agent.api, variant])]
      walk.deadlines.changed(BOUNDS_MS.registration)
      return endAgent(walk, agent, 'kill', async (process) => {
        process.killAfterWrites(Number(writes))
        if ((await register(walk, process, variant)).status === 200) agent.api = [variant]
      })
    },
  },
  external: {
    weight: 3,
    draw: (sketch) => [sketch.pick(['catalog', 'txn'])],
    take: (walk, [how]) => addExternal(walk, how),
  },
  maintenance: {
    weight: 2,
    draw: (sketch) => [sketch.pick(sketch.local)],
    async take(walk, [id]) {
      const agent = await findAgent(walk, id)
      if (!agent?.isReachable) return 'it cannot be reached'
      agent.isInMaintenance = !agent.isInMaintenance
      walk.deadlines.changed(BOUNDS_MS.registration, agent.readyAt)
      await walk.insist(agent, `PUT /v1/agent/maintenance?enable=${agent.isInMaintenance}`)
      return undefined
    },
  },
}

function register(walk: Walk, process: AgentProcess, variant: Registration): Promise<Reply> {
  const token = walk.tokens.get('api')
  if (variant === 'none') return process.request('PUT', '/v1/agent/service/deregister/api', '', TIMEOUT_MS, token)
  return process.request(
    'PUT',
    '/v1/agent/service/register',
    JSON.stringify(definitionOf('api', variant)),
    TIMEOUT_MS,
    token,
  )
}
