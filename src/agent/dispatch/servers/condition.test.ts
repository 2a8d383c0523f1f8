import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { World } from '../../../sim/world.ts'
import { Condition } from './condition.ts'

/** @returns when a follower without a leader, whose peers do not respond, takes itself for cut off */
async function cutOffAt(waitingHandshakes: number): Promise<number> {
  const world = new World()
  const servers = ['a', 'b', 'c'].map((id) => ({ id, address: id, suffrage: 'voter' }))
  const condition = new Condition({
    host: { now: () => world.now, wake: (at: number, run: () => void) => world.at(at, run) },
    id: 'a',
    replica: {
      role: () => ({ leading: false, leader: null }),
      onRole() {},
      status: () => ({ configuration: { servers } }),
    },
    monitor: { probe: () => new Promise(() => {}) },
    pool: { link() {} },
    waitingHandshakes: () => waitingHandshakes,
    log: silentLog,
  } as never)
  await world.run(9_000, () => condition.isCutOff)
  condition.stop()
  return world.now
}

test('a server at which a crowd dials gives its peers longer to respond', async () => {
  assert.deepEqual([await cutOffAt(0), await cutOffAt(5), await cutOffAt(500)], [2_000, 2_000, 4_000])
})
