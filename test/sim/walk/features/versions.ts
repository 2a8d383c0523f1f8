/**
 * Some agents start on another version, which needs real processes. `upgrade AGENT` restarts one on this version, and
 * `downgrade AGENT` on the previous release. `lead SERVER` transfers the leadership, for a plan that needs the leader
 * to have a certain version.
 *
 * `previous` and `consul` start some agents on the previous release or on Consul 1.16.4, and `all-previous` starts all
 * on the previous release.
 */
import { BOUNDS_MS } from '../bounds.ts'
import type { Version } from '../driver.ts'
import { endAgent, startAgent } from '../lifecycle.ts'
import { findAgent, keepsQuorum, raftServers } from '../operator.ts'
import { waitUntil } from '../settling.ts'
import type { Step } from '../steps/step.ts'
import type { Feature } from './feature.ts'

function switchTo(version: Version, weight: number): Step {
  return {
    weight,
    draw: (sketch) => [sketch.pick(sketch.running)],
    async take(walk, [id]) {
      const agent = await findAgent(walk, id)
      if (agent === undefined || agent.version === version) return 'it has this version'
      if (agent.process !== undefined) {
        if (agent.role === 'server' && !(await keepsQuorum(walk, [agent]))) return 'the quorum needs it'
        await endAgent(walk, agent, 'stop')
      }
      agent.version = version
      return startAgent(walk, agent)
    },
  }
}

const lead: Step = {
  weight: 0,
  draw: () => undefined,
  async take(walk, [id]) {
    const agent = await findAgent(walk, id)
    const find = async () => (await raftServers(walk)).find(({ Node }) => Node === agent?.name)
    const server = await find()
    if (server?.Leader) return
    walk.deadlines.outage(BOUNDS_MS.election)
    await walk.insist(walk.server, `POST /v1/operator/raft/transfer-leader?id=${server?.ID}`)
    // The allowance for the election must not extend the deadlines of the next steps.
    await waitUntil(walk, walk.deadlines.availableAt)
    if (!(await find())?.Leader) walk.fail('plan', `${id} has not become the leader`)
  },
}

/** @param ids selects the agents */
export function startingOn(version: Version, ids: RegExp): Feature {
  return {
    chance: 0,
    excludes: ['neighbour', 'sites', ...(version === 'consul' ? ['drains', 'leases', 'kv-history'] : [])],
    prepare({ model }) {
      for (const agent of model.agents) if (ids.test(agent.id)) agent.version = version
    },
    // Only written plans go back, since the judges make no allowance for the faults of that release.
    steps: { upgrade: switchTo('current', 10), downgrade: switchTo('previous', 0), lead },
  }
}
