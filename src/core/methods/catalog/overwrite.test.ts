/** Registrations that change only a field which Consul's row comparison ignores. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aCheck, aRegistration, aService, makeCluster } from '../../../../test/support/cluster.ts'
import type { NodeService, RegisterRequest } from '../../../model/catalog/catalog.ts'

const EAST = { Region: 'east', Zone: 'a' }
const WEST = { Region: 'west', Zone: '' }

const registration = (node: Partial<RegisterRequest>, service: Partial<NodeService> = {}) =>
  aRegistration({ Node: 'n', ...node, Service: aService({ ID: 'web', Service: 'web', ...service }) })

function setUp() {
  const cluster = makeCluster()
  cluster.call('Catalog.Register', registration({}))
  const read = () => cluster.call('Health.ServiceNodes', { ServiceName: 'web' }).Nodes![0]!
  return { cluster, read, before: read() }
}

test("a node's locality can be set, changed and removed, and nothing else changes", () => {
  const { cluster, read, before } = setUp()
  for (const wanted of [{ Locality: EAST }, { Locality: WEST }, {}]) {
    cluster.call('Catalog.Register', registration(wanted))
    const { Node, Service } = read()
    assert.deepEqual(Node, { ...before.Node, ...wanted, ModifyIndex: Node.ModifyIndex })
    assert.equal(Service, before.Service)
    assert.equal(cluster.propose('Catalog.Register', registration(wanted))?.type, 'Register')
  }
  cluster.call('Catalog.Register', registration({ Locality: EAST, SkipNodeUpdate: true }))
  assert.equal(read().Node.Locality, undefined)
})

test("so can a service's locality and socket path", () => {
  const { cluster, read, before } = setUp()
  for (const wanted of [{ Locality: EAST }, { Locality: WEST }, {}, { SocketPath: '/a' }, { SocketPath: '/b' }]) {
    cluster.call('Catalog.Register', registration({}, wanted))
    const { Node, Service } = read()
    assert.deepEqual(Service, { ...before.Service, ...wanted, ModifyIndex: Service.ModifyIndex })
    assert.equal(Node, before.Node)
  }
})

test('its checks are registered with it, and an invalid one rejects all of it', () => {
  const { cluster, read } = setUp()
  const withCheck = (fields: object) => registration({ Locality: EAST, Check: aCheck({ CheckID: 'c', ...fields }) })
  assert.throws(() => cluster.call('Catalog.Register', withCheck({ Node: 'n', ServiceID: 'none' })), /service/i)
  assert.throws(() => cluster.call('Catalog.Register', withCheck({ Node: 'other' })), /match/)
  assert.equal(read().Node.Locality, undefined)
  cluster.call('Catalog.Register', withCheck({ Node: 'n', ServiceID: 'web' }))
  assert.deepEqual([read().Node.Locality, read().Checks.map(({ CheckID }) => CheckID)], [EAST, ['c']])
})
