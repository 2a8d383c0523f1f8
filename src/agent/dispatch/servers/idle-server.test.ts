import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasIdleServer } from './idle-server.ts'

const tags = { role: 'consul', build: '1.16.4', port: '8300', vsn: '2', dc: 'dc1' }
const ours = (Condition: object, WaitingHandshakes = 0) => ({
  LastContact: '1ms',
  Condition: { KnownLeader: true, Degraded: '', ...Condition },
  WaitingHandshakes,
})

for (const [what, stats, knowsLeader, expected] of [
  ['without a queue', ours({}), true, true],
  ['with a far shorter queue', ours({}, 200), true, true],
  ['with a crowd', ours({}, 300), true, false],
  ['that lags', ours({ Degraded: 'lag' }), true, false],
  ['that alone knows no leader', ours({ KnownLeader: false }), true, false],
  ['during an election', ours({ KnownLeader: false }), false, true],
  ['of Consul', { LastContact: '20ms' }, true, true],
  ['that does not respond', undefined, true, false],
] as const)
  test(`a server ${what} is ${expected ? 'idle' : 'no better'}`, async () => {
    const pool = { call: async () => stats ?? assert.fail('i/o timeout') }
    const others = [{ name: 'b', addr: '10.0.0.2', status: 'alive', tags }]
    assert.equal(
      await hasIdleServer(pool as never, others as never, { knowsLeader, waitingHandshakes: 1_000 }),
      expected,
    )
  })
