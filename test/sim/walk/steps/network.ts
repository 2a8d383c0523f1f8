/** `cut AGENT...` separates these agents from all others, until `heal`. */
import { BOUNDS_MS } from '../bounds.ts'
import { keepsQuorum } from '../operator.ts'
import type { Steps } from './step.ts'

export const NETWORK_STEPS: Steps = {
  cut: {
    weight: 6,
    draw(sketch) {
      if (sketch.isPartitioned) return undefined
      const { clients } = sketch
      const some = [...clients.filter(() => sketch.chance(0.3)), sketch.pick(sketch.running)]
      sketch.isPartitioned = true
      return clients.length > 0 && sketch.chance(0.4) ? clients : [...new Set(some)]
    },
    async take(walk, ids) {
      const { model, deadlines, driver } = walk
      if (model.isPartitioned) return 'the network is partitioned'
      const agents = model.agents.filter(({ id }) => ids.includes(id))
      if (agents.some(({ role }) => role === 'server')) {
        if (!(await keepsQuorum(walk, agents))) return 'the quorum needs them'
        deadlines.outage(BOUNDS_MS.election)
      }
      // An agent that is still recovering from the last partition may have seen nothing since that one began.
      const recovering = model.agents.flatMap(({ cut }) => (cut !== undefined && cut.until > walk.now ? cut.since : []))
      const cut = { since: Math.min(walk.now, ...recovering), until: Number.POSITIVE_INFINITY }
      deadlines.lose(agents.length)
      for (const agent of agents) {
        // The last partition may still divide this side.
        agent.cut = recovering.length > 0 ? { ...cut } : cut
        model.sessions.delete(agent)
      }
      for (const agent of model.agents) agent.peers = []
      return driver.partition(agents.map(({ address }) => address))
    },
  },
  heal: {
    weight: 50,
    draw(sketch) {
      if (!sketch.isPartitioned) return undefined
      sketch.isPartitioned = false
      return []
    },
    async take({ model, deadlines, driver }) {
      const until = deadlines.allow(BOUNDS_MS.rejoin)
      for (const agent of model.agents.filter(({ isCutOff }) => isCutOff)) {
        agent.cut!.until = until
        agent.readyAt = until
        if (agent.role === 'server') deadlines.allow(BOUNDS_MS.rejoin + BOUNDS_MS.promotion)
      }
      driver.partition([])
    },
  },
}
