import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIdentity } from '../../model/cluster/identity.ts'
import { canElectApart, decideIdentity, type IdentityFacts } from './identity.ts'

const [OWN, FOREIGN, DATA, DRAWN] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(16)) as [
  string,
  string,
  string,
  string,
]
const CURRENT = { proconsul_ft: '13' }
const RESTORED = { ClusterID: FOREIGN, DataID: DATA, Servers: ['x'] }

function decide(facts: Partial<IdentityFacts>, others: Record<string, Record<string, string>> = { s2: CURRENT }) {
  const gossiped = new Map(Object.entries({ s1: CURRENT, ...others }))
  return decideIdentity(
    { ownId: '', recorded: parseIdentity(undefined), peers: ['s2', 's1'], gossiped, ...facts },
    () => DRAWN,
  )
}

test('a new cluster draws both IDs', () => {
  assert.deepEqual(decide({}), { id: DRAWN, record: { ClusterID: DRAWN, DataID: DRAWN, Servers: ['s1', 's2'] } })
})

test('only the data ID is drawn while a peer is unknown, or runs an earlier release or Consul', () => {
  for (const others of [{}, { s2: { proconsul_ft: '12' } }, { s2: {} }] as Parameters<typeof decide>[1][])
    assert.deepEqual(decide({}, others), { id: '', record: { ClusterID: '', DataID: DRAWN, Servers: [] } })
})

test('a restore brings its data ID, but never its cluster ID', () => {
  assert.deepEqual(decide({ ownId: OWN, recorded: RESTORED }).record, {
    ClusterID: OWN,
    DataID: DATA,
    Servers: ['s1', 's2'],
  })
  assert.equal(decide({ recorded: RESTORED }).id, DRAWN)
  assert.equal(decide({ recorded: RESTORED }, { s2: {} }).id, '')
})

test("a peer's ID outranks a record that an older leader has restored into the same servers", () => {
  const recorded = { ...RESTORED, Servers: ['s1', 's2'] }
  assert.equal(decide({ recorded }, { s2: { ...CURRENT, proconsul_cluster: OWN } }).id, OWN)
})

test('the ID of a server that is no peer counts only if the state records it', () => {
  const others = { s2: CURRENT, left: { ...CURRENT, proconsul_cluster: OWN } }
  assert.equal(decide({}, others).id, DRAWN)
  assert.equal(decide({ recorded: { ClusterID: OWN, DataID: DATA, Servers: ['left'] } }, others).id, OWN)
})

test('a server without a leader is of another cluster only if its own peers can elect one', () => {
  const own = [{ address: 'ours' }]
  const members = ['ours', 'a', 'b'].map((address) => ({ address, alive: true })).concat({ address: 'c', alive: false })
  const isApart = (...peers: string[]) => canElectApart(peers, own, members)
  assert.deepEqual([isApart('a'), isApart('a', 'b', 'c')], [true, true])
  assert.deepEqual([isApart(), isApart('a', 'c', 'gone'), isApart('a', 'b', 'ours')], [false, false, false])
})
