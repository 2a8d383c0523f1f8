/**
 * Steps on one agent: `leave`, `stop` (SIGTERM), `kill` and `power-off AGENT`; `force-leave AGENT [prune]`; and
 * `start AGENT [new-address | used-address] [new-name] [empty] [no-join]`.
 */
import { BOUNDS_MS } from '../bounds.ts'
import { listsMember } from '../configuration.ts'
import { type Ending, emptyDirectory, endAgent, startAgent } from '../lifecycle.ts'
import type { Agent, Model } from '../model.ts'
import { findAgent, keepsQuorum } from '../operator.ts'
import type { Sketch } from '../sketch.ts'
import type { Step, Steps } from './step.ts'

const START_OPTIONS = { 'new-address': 0.25, 'used-address': 0.15, 'new-name': 0.2, empty: 0.2, 'no-join': 0.15 }

export const AGENT_STEPS: Steps = {
  leave: endingStep('leave'),
  stop: endingStep('stop'),
  kill: endingStep('kill'),
  'power-off': endingStep('power-off'),
  start: {
    weight: 40,
    draw(sketch) {
      const addsServer = !sketch.running.has(sketch.spare) && sketch.chance(0.03)
      if (!addsServer && sketch.stopped.size === 0) return undefined
      const id = addsServer ? sketch.spare : sketch.pick(sketch.stopped)
      sketch.stopped.delete(id)
      if (id !== 'former-leader') sketch.running.add(id)
      return [id, ...sketch.some(START_OPTIONS)]
    },
    async take(walk, [id, ...options]) {
      const { model } = walk
      const agent = await findAgent(walk, id)
      if (agent === undefined || agent.process !== undefined) return 'it is not stopped'
      const isUnguided =
        agent.role !== 'remote' && (!listsMember(walk, agent) || (agent.isCutOff && walk.plan.join === 's1'))
      if (model.isPartitioned && isUnguided) return 'its retry_join may not lead it out of the partition'
      // A partition is one of addresses, and an agent that starts in one needs `retry_join`.
      const has = (option: string) => options.includes(option) && !model.isPartitioned
      if (has('used-address')) model.move(agent, takeUsedAddress(model, agent))
      else if (has('new-address')) model.move(agent, model.newAddress())
      if (options.includes('new-name')) agent.name = model.unique(agent.id)
      if (options.includes('empty')) emptyDirectory(walk, agent)
      const hasRetryJoin = !has('no-join') || agent.role === 'remote'
      const knowsPeer = model.agents.some(({ process }) => process !== undefined && agent.peers.includes(process))
      const { address } = walk.server!
      await startAgent(walk, agent, { joinList: hasRetryJoin ? undefined : [] })
      if ((!hasRetryJoin || isUnguided) && !knowsPeer) await walk.insist(agent, `PUT /v1/agent/join/${address}`)
      return undefined
    },
  },
  'force-leave': {
    weight: 8,
    draw: (sketch) =>
      sketch.stopped.size === 0 ? undefined : [sketch.pick(sketch.stopped), ...sketch.some({ prune: 0.5 })],
    async take(walk, [id, prune]) {
      const agent = await findAgent(walk, id)
      if (agent === undefined || agent.process !== undefined) return 'it is not stopped'
      const name = agent.role === 'remote' ? `${agent.name}.dc2` : agent.name
      const { status, body } = await walk.send(walk.server, `PUT /v1/agent/force-leave/${name}${prune ? '?prune' : ''}`)
      walk.deadlines.allow(BOUNDS_MS.leave)
      return status === 200 ? undefined : `${status} ${body}`
    },
  },
}

function endingStep(ending: Ending): Step {
  return {
    weight: 6,
    draw: drawVictim,
    async take(walk, [id]) {
      const agent = await findAgent(walk, id)
      if (agent?.process === undefined) return 'it does not run'
      const areLeaving = ending === 'leave'
      if (agent.role === 'server' && !(await keepsQuorum(walk, [agent], { areLeaving }))) return 'the quorum needs it'
      return endAgent(walk, agent, ending)
    },
  }
}

function drawVictim(sketch: Sketch): string[] | undefined {
  const { running, stopped } = sketch
  const servers = [...running].filter((id) => id.startsWith('s')).length - Number(stopped.has('former-leader'))
  const id = sketch.pick([...running, 'leader'])
  const isServer = id === 'leader' || id.startsWith('s')
  if (isServer && (servers < 2 || (servers === 2 && sketch.chance(0.7)))) return undefined
  running.delete(id)
  stopped.add(id === 'leader' ? 'former-leader' : id)
  return [id]
}

/** Prefers the address of an agent that is stopped, which gets a new one. */
function takeUsedAddress(model: Model, taker: Agent): string {
  const departed = model.agents.find((each) => each !== taker && each.process === undefined && each.readyAt > 0)
  if (departed !== undefined) model.move(departed, model.newAddress())
  return model.vacated.pop() ?? model.newAddress()
}
