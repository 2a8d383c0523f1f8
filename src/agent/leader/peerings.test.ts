import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../base/log.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { catalogOf } from '../../core/store/peering/imported.ts'
import { makeStore } from '../../core/store/store.ts'
import { samplePeeringRows } from '../../core/store/testing/peering-samples.ts'
import type { Command } from '../../model/command.ts'
import { endedPeeringsDuty } from './peerings.ts'

const NODES = 150

test('a deleted peering is removed with its imported data, and a terminated one loses only the data', async () => {
  const store = makeStore(memoryRows())
  const [row] = samplePeeringRows().peerings
  const [bundle] = samplePeeringRows()['peering-trust-bundles']
  const active = { ...row!, DeletedAt: null, State: 3 }
  const ended = { ...row!, DeletedAt: null, State: 6, ID: '688e9199-1431-a147-b00c-05598d39c368', Name: 'East' }
  store.restore(1, (txn) => {
    for (const peering of [active, ended]) txn.put('peerings', peering)
    txn.put('peering-trust-bundles', bundle!)
  })
  let index = 1
  const apply = (command: Command) => store.apply(++index, command)
  const Address = '10.0.0.1'
  apply({ type: 'Register', body: { Node: 'n0', Address } })
  for (const PeerName of ['West', 'East']) {
    for (let n = 0; n < NODES; n++) apply({ type: 'Register', body: { Node: `n${n}`, Address, PeerName } })
  }
  /** The pending timer. */
  let due: (() => void) | undefined
  const host = {
    now: () => 0,
    wake(_: number, run: () => void) {
      due = run
      return () => {
        due = undefined
      }
    },
  }
  const proposed: string[] = []
  const replica = {
    barrier: async () => {},
    async propose(command: Command) {
      proposed.push(command.type)
      return apply(command)
    },
  }
  const log = makeLog(
    'agent',
    () => {},
    () => 'error',
  )
  const duty = endedPeeringsDuty({ host, store, replica, log } as never)
  const settle = async () => {
    for (let run = due; run !== undefined; run = due) {
      due = undefined
      run()
      await new Promise((done) => setImmediate(done))
    }
  }
  const remaining = () =>
    store.read((txn) => ({
      here: [...txn.prefix('nodes', '')].length,
      west: [...catalogOf(txn, 'west').prefix('nodes', '')].length,
      east: [...catalogOf(txn, 'east').prefix('nodes', '')].length,
      peerings: Array.from(txn.by('peerings-by-name', ''), ({ Name }) => Name),
    }))
  duty.start()
  await settle()
  assert.deepEqual(remaining(), { here: 1, west: NODES, east: 0, peerings: ['East', 'West'] })
  const Peering = { ...row!, DeletedAt: { Seconds: 1, Nanos: 0 }, State: 5 }
  apply({ type: 'PeeringWrite', body: { Peering, SecretsRequest: null } })
  await settle()
  assert.deepEqual(remaining(), { here: 1, west: 0, east: 0, peerings: ['East'] })
  assert.deepEqual(proposed.slice(-2), ['PeeringTrustBundleDelete', 'PeeringDelete'])
  duty.stop()
  duty.end()
})
