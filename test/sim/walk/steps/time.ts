/** Pauses: `wait SECONDS`, and `suspend DAYS` for all machines at once. */
import { BOUNDS_MS } from '../bounds.ts'
import { settle, waitUntil } from '../settling.ts'
import type { Steps } from './step.ts'

const DAY_MS = 86_400_000

export const TIME_STEPS: Steps = {
  wait: {
    weight: 0,
    draw: (sketch) => [sketch.pause()],
    take: (walk, [seconds]) => waitUntil(walk, walk.now + 1000 * Number(seconds)),
  },
  suspend: {
    weight: 2,
    portable: () => undefined,
    // Gossip forgets departed members after one day and failed ones after three. After seven, a server may not return.
    draw: (sketch) =>
      sketch.taken.includes('suspend') || sketch.isPartitioned ? undefined : [sketch.pick(['0.1', '2', '4'])],
    async take(walk, [days]) {
      if (walk.driver.suspend === undefined) return 'real time cannot be skipped'
      if (walk.model.isPartitioned) return 'the two sides would forget each other'
      await settle(walk)
      walk.deadlines.outage(BOUNDS_MS.election)
      walk.deadlines.resumedAt = walk.now
      return walk.driver.suspend(DAY_MS * Number(days))
    },
  },
}
