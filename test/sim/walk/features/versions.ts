/** Some agents start on another version, which needs real processes. `upgrade AGENT` restarts one on this version. */
import type { Version } from '../driver.ts'
import { endAgent, startAgent } from '../lifecycle.ts'
import { findAgent, keepsQuorum } from '../operator.ts'
import type { Step } from '../steps/step.ts'
import type { Feature } from './feature.ts'

const upgrade: Step = {
  weight: 10,
  draw: (sketch) => [sketch.pick(sketch.running)],
  async take(walk, [id]) {
    const agent = await findAgent(walk, id)
    if (agent === undefined || agent.version === 'current') return 'it has this version'
    if (agent.process !== undefined) {
      if (agent.role === 'server' && !(await keepsQuorum(walk, [agent]))) return 'the quorum needs it'
      await endAgent(walk, agent, 'stop')
    }
    agent.version = 'current'
    return startAgent(walk, agent)
  },
}

/** @param ids selects the agents */
export function startingOn(version: Version, ids: RegExp): Feature {
  return {
    chance: 0,
    excludes: version === 'consul' ? ['drains', 'leases', 'kv-history', 'neighbour'] : ['neighbour'],
    prepare({ model }) {
      for (const agent of model.agents) if (ids.test(agent.id)) agent.version = version
    },
    steps: { upgrade },
  }
}
