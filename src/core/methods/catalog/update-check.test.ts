/** What `node:write` may change of a check. test/sim/deleted-tokens.test.ts has the races with removals. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rule, tokenWith } from '../../../../test/support/authorizers.ts'
import { aCheck, aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import type { UpdateCheckRequest } from '../../../model/catalog/catalog.ts'
import { NO_DRAIN_ORDER } from '../../../model/catalog/drain.ts'
import { NO_DEFINITION } from '../../../model/catalog/health.ts'
import { unsyncedCheckId } from '../../../model/catalog/unsynced-check.ts'
import { NO_TXN_OP } from '../../../model/txn.ts'
import { changedNodes } from '../../leader/nodes.ts'

const NodeID = '00000000-0000-4000-8000-0000000000aa'
const AGENT = tokenWith(rule('node', 'a', 'write'))
const PING: UpdateCheckRequest = {
  Node: 'a',
  NodeID,
  CheckID: 'ping',
  ServiceID: 'web',
  Status: 'passing',
  Output: 'up',
}

function setUp() {
  const cluster = makeCluster()
  const ofWeb = (CheckID: string, Definition = {}) =>
    aCheck({ CheckID, ServiceID: 'web', Notes: 'kept', Definition: { ...NO_DEFINITION, ...Definition } })
  const Service = aService({ ID: 'web', Service: 'web', Tags: ['v1'] })
  const Checks = [
    ofWeb('ping'),
    ofWeb('lease', { TTL: 1e10 }),
    ofWeb('external', { HTTP: 'http://192.0.2.1' }),
    aCheck({ CheckID: 'serfHealth' }),
  ]
  const NodeMeta = { 'consul-network-segment': '' }
  cluster.call('Catalog.Register', aRegistration({ Node: 'a', ID: NodeID, NodeMeta, Service, Checks }))
  cluster.call('Catalog.Register', aRegistration({ Node: 'no-agent', Service, Checks: [ofWeb('ping')] }))
  return { cluster, checks: () => cluster.call('Health.NodeChecks', { Node: 'a' }).HealthChecks! }
}

test("an update changes only the status and the output, and counts as the agent's sync", () => {
  const { cluster, checks } = setUp()
  const before = checks()
  const commit = cluster.apply(cluster.propose('Catalog.UpdateCheck', PING, AGENT)!)
  const changed = { Status: 'passing', Output: 'up', ModifyIndex: cluster.store.applied }
  assert.deepEqual(
    checks(),
    before.map((row) => (row.CheckID === 'ping' ? { ...row, ...changed } : row)),
  )
  assert.deepEqual(changedNodes(commit), [
    { kind: 'commit', name: 'a', syncedBy: NodeID, isFromAgent: true, instance: 'web' },
  ])
  assert.equal(cluster.propose('Catalog.UpdateCheck', PING, AGENT), undefined, 'a repetition is not logged')
})

test('it needs node:write', () => {
  const reader = tokenWith(`${rule('node', 'a', 'read')}\n${rule('service', 'web', 'write')}`)
  assert.throws(() => setUp().cluster.call('Catalog.UpdateCheck', PING, reader), { code: 'permission-denied' })
})

for (const [name, fields] of Object.entries<Partial<UpdateCheckRequest>>({
  'a check that does not exist': { CheckID: 'new' },
  'a check of another owner': { ServiceID: '' },
  'a lease': { CheckID: 'lease' },
  'an external check': { CheckID: 'external' },
  serfHealth: { CheckID: 'serfHealth', ServiceID: '' },
  "another agent's node": { NodeID: NodeID.replace('aa', 'bb') },
  'a node without an agent': { Node: 'no-agent', NodeID: '' },
  'a node that does not exist': { Node: 'b' },
})) {
  test(`it does not write ${name}`, () => {
    assert.throws(() => setUp().cluster.call('Catalog.UpdateCheck', { ...PING, ...fields }), { kind: 'unknown-check' })
  })
}

test("it does not write the servers' own checks", () => {
  const { cluster, checks } = setUp()
  cluster.call('Drain.Start', {
    ...NO_DRAIN_ORDER,
    Node: 'a',
    ServiceID: 'web',
    Reason: 'disk',
    Force: true,
  })
  const Check = aCheck({ Node: 'a', CheckID: unsyncedCheckId('failing', 'web'), ServiceID: 'web' })
  cluster.apply({ type: 'Txn', body: { Datacenter: 'dc1', Ops: [{ ...NO_TXN_OP, Check: { Verb: 'set', Check } }] } })
  const reserved = checks().filter(({ CheckID }) => CheckID.startsWith('_'))
  assert.ok(reserved.length >= 2)
  for (const { CheckID } of reserved)
    assert.throws(() => cluster.call('Catalog.UpdateCheck', { ...PING, CheckID }, AGENT), /reserved|Unknown check/)
})
