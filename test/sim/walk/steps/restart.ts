/**
 * `restart AGENT...` runs `consul restart` on all of them at once. It changes nothing in the model, and excuses nothing.
 *
 * Real processes share the machine, so the step takes only as many of them at once as there are cores.
 */
import type { RestartStatus } from '../../../../src/model/cluster/restart.ts'
import { BOUNDS_MS } from '../bounds.ts'
import type { Agent } from '../model.ts'
import { findAgent, ignoreUnanswered, keepsQuorum } from '../operator.ts'
import type { Walk } from '../walk.ts'
import type { Steps } from './step.ts'

const TIMEOUT_MS = 60_000

export const RESTART_STEPS: Steps = {
  restart: {
    weight: 8,
    portable: () => undefined,
    draw: (sketch) => (sketch.chance(0.3) ? [...sketch.running] : [sketch.pick([...sketch.running, 'leader'])]),
    async take(walk, ids) {
      const found = new Set(await Promise.all(ids.map((id) => findAgent(walk, id))))
      const agents = [...found].filter((agent) => agent?.process && agent.version === 'current') as Agent[]
      const isSettled = walk.now >= walk.deadlines.settledAt && !walk.model.isPartitioned
      const mustRestart = await Promise.all(
        agents.map(async (agent) => isSettled && (agent.role !== 'server' || keepsQuorum(walk, [agent]))),
      )
      // A start keeps a core busy for about a second, so with more starts than cores, DNS would wait for the scheduler.
      const queue = agents.entries()
      const refusals: (string | undefined)[] = []
      async function restartQueued(): Promise<void> {
        for (const [at, agent] of queue) refusals[at] = await restart(walk, agent, mustRestart[at]!)
      }
      // As in Consul, each new leader starts the stabilization time of a server that awaits its promotion again.
      const delaysPromotion = !isSettled && agents.some(({ role }) => role === 'server')
      if (delaysPromotion) walk.deadlines.allow(BOUNDS_MS.promotion)
      await Promise.all(Array.from({ length: walk.driver.sharedCores ?? agents.length }, restartQueued))
      if (delaysPromotion) walk.deadlines.allow(BOUNDS_MS.promotion)
      return agents.length === 0 ? 'none runs this version' : refusals.find(Boolean)
    },
  },
}

/** @returns the agent's refusal */
async function restart(walk: Walk, agent: Agent, isRequired: boolean): Promise<string | undefined> {
  const request = `PUT /v1/agent/restart?timeout=${isRequired ? TIMEOUT_MS : 10_000}ms`
  const { status, body } = await walk.send(agent, request, '', { timeoutMs: 2 * TIMEOUT_MS })
  if (status !== 200 && isRequired) walk.fail('restart', `${agent.id} does not restart: ${body}`)
  if (status !== 200) return `${status} ${body}`
  const before: RestartStatus = JSON.parse(String(body))
  for (const until = walk.now + TIMEOUT_MS; walk.now < until; await walk.driver.sleep(500)) {
    const after = await walk.read<RestartStatus>(agent, '/v1/agent/restart').catch(ignoreUnanswered)
    if (after?.Restarts === before.Restarts + 1 && (after.Problem === '' || agent.isCutOff || before.Problem !== ''))
      return undefined
  }
  walk.fail('restart', `${agent.id} is not healthy after its restart`)
  return undefined
}
