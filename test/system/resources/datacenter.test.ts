/** A small run of `npm run bench -- datacenter`, without what depends on the clock: members, views and responses. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { test } from 'node:test'
import { measure } from '../../../bench/datacenter/measure.ts'
import { SCENARIOS } from '../../../bench/datacenter/scenarios.ts'
import { CACHE } from '../../../bench/load.ts'
import { CONSUL } from '../../support/launch.ts'

const skip = process.platform !== 'linux' && 'needs Linux'

test('30 simulated agents have the right views after every scenario', { skip, timeout: 300_000 }, async () => {
  mkdirSync(CACHE, { recursive: true })
  const rows = await measure({
    product: { name: 'Proconsul', command: CONSUL, config: [], serverConfig: [] },
    size: { agents: 30, watched: 10 },
    shards: 2,
    scenarios: SCENARIOS,
    raftMultiplier: 5,
    timeoutMs: 90_000,
    steadyMs: 100,
  })
  const errors = rows.flatMap(({ id, error }) => (error === undefined ? [] : `${id}: ${error}`))
  assert.equal(errors.length, 0, errors.join('\n'))
  assert.deepEqual(
    rows.map(({ id, figures }) => ({ id, wrongViews: figures?.wrongViews })),
    SCENARIOS.map(({ id }) => ({ id, wrongViews: 0 })),
  )
})
