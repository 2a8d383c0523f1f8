/** What the importer and the cleanup propose in the peering simulation must leave a Consul follower in our state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runPeering } from '../../../src/sim/peering/run.ts'
import { missing } from '../../support/secured.ts'
import { SIMULATED_ROOTS as roots } from '../../support/simulated-roots.ts'
import { applyAll } from './apply.ts'
import { shifted } from './commands.ts'
import { differences } from './compare.ts'
import { startFollower } from './follower.ts'

const SEEDS = Number(process.env.PEERING_SEEDS ?? 20)

test("Consul 1.16.4 applies the importer's commands as Proconsul does", {
  skip: missing('1.16.4'),
  timeout: 600_000,
}, async () => {
  const follower = await startFollower('1.16.4')
  const proposed = new Set<string>()
  try {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { log } = (await runPeering(seed, { roots, faults: ['cut', 'leader change', 'termination'] })).dialer
      for (const entry of log) if (entry.proposed) proposed.add(entry.command.type)
      const steps = shifted(log, await follower.reset())
      await follower.apply(steps)
      // Consul also maps imported proxies to local wildcard gateways, which shows only in this index.
      const found = differences(applyAll(steps).state, await follower.state()).filter(
        (line) => !line.includes('"Key":"gateway-services"'),
      )
      assert.deepEqual(found, [], `seed ${seed}`)
    }
  } finally {
    await follower.stop()
  }
  const types = ['Deregister', 'PeeringTrustBundleDelete', 'PeeringTrustBundleWrite', 'Register', 'Txn']
  assert.deepEqual([...proposed].sort(), types)
})
