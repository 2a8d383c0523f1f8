/** `drain AGENT` starts or stops a drain of `web` on that node, whether or not its agent runs. */
import { BOUNDS_MS } from '../bounds.ts'
import { difference } from '../judges/difference.ts'
import { findAgent } from '../operator.ts'
import type { Feature } from './feature.ts'

const DRAIN = { ServiceName: 'web', ServiceID: 'web', Reason: 'walk', Duration: '300d', Force: true }

export const DRAINS: Feature = {
  chance: 0.3,
  async obstacle(walk, [step, id, ...options]) {
    const isRename = step === 'start' && options.includes('new-name') && !options.includes('empty')
    const agent = isRename ? await findAgent(walk, id) : undefined
    const isDrained = agent && [walk.model, walk.model.saved].some((each) => each?.stored.drains.has(agent.name))
    return isDrained ? 'whether its drain follows it depends on when its old node leaves the catalog' : undefined
  },
  steps: {
    drain: {
      weight: 8,
      draw: (sketch) => [sketch.pick(['c1', sketch.pick(sketch.local)])],
      async take(walk, [id]) {
        const { drains } = walk.model.stored
        const agent = await findAgent(walk, id)
        if (agent === undefined) return 'there is no such agent'
        const Node = agent.name
        const started = drains.get(Node)
        if (!drains.delete(Node)) drains.set(Node, '')
        walk.deadlines.changed(BOUNDS_MS.write, walk.server!.readyAt)
        if (started !== undefined) walk.deadlines.uncover(agent)
        if (started === undefined) {
          const body = await walk.insist(walk.server, 'POST /v1/drains', { ...DRAIN, Node })
          drains.set(Node, JSON.parse(String(body)).Drains[0].ID)
        } else await walk.insist(walk.server, `DELETE /v1/drains/${started}`)
        return undefined
      },
    },
  },
  judges: {
    async drains(walk) {
      const shown = (await walk.list<{ ID: string }>(walk.server, '/v1/drains')).map(({ ID }) => ID)
      return difference('the drains', shown, [...walk.model.stored.drains.values()])
    },
    async 'agent-health'(walk) {
      for (const agent of walk.model.reachable('server', 'client')) {
        if (agent.version !== 'current') continue
        const isOut = agent.isInMaintenance || walk.model.stored.drains.has(agent.name)
        const { status, body } = await walk.send(agent, 'GET /v1/agent/health/service/id/web?format=text')
        if (status !== (isOut ? 503 : 200)) return `a load balancer gets ${status} ${body} at ${agent.id}`
      }
      return undefined
    },
  },
}
