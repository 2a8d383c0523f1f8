/** `put AGENT KEY` writes a new value through that agent. */
import { BOUNDS_MS } from '../bounds.ts'
import { findAgent } from '../operator.ts'
import type { Steps } from './step.ts'

export const DATA_STEPS: Steps = {
  put: {
    weight: 6,
    draw: (sketch) => [sketch.pick(sketch.local), sketch.pick(['a', 'b'])],
    async take(walk, [id, name]) {
      const agent = await findAgent(walk, id)
      if (!agent?.isReachable) return 'it cannot be reached'
      const { acknowledged } = walk.model
      const { keys } = walk.model.stored
      const [key, value] = [`walk/${name}`, walk.model.unique('value')]
      acknowledged.delete(key)
      await walk.insist(agent, `PUT /v1/kv/${key}`, value)
      acknowledged.set(key, value)
      keys.set(key, [value, ...(keys.get(key) ?? [])])
      walk.deadlines.allow(BOUNDS_MS.write)
      return undefined
    },
  },
}
