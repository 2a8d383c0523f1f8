import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, makeCluster } from '../../../../test/support/cluster.ts'
import { initialize, instance, sidecarOf, uuidOf } from '../../../sim/peering/commands.ts'
import type { Access, Authorizer, Resource } from '../../acl/authorizer.ts'
import { importedAuthorizer } from './imported.ts'

function allowing(...permissions: [Resource, Access, string][]): Authorizer {
  const known = new Set(permissions.map((permission) => permission.join(' ')))
  return { all: false, allowed: (...permission) => known.has(permission.join(' ')) }
}

test('imported data requires write access to any service, or read access to all of its kind', () => {
  const readable = (authorizer: Authorizer) =>
    (['node', 'service'] as const).map((kind) => importedAuthorizer(authorizer).allowed(kind, 'read', 'web'))
  assert.deepEqual(readable(allowing(['service', 'write-any', ''])), [true, true])
  assert.deepEqual(readable(allowing(['service', 'read-all', ''])), [false, true])
  assert.deepEqual(readable(allowing(['node', 'read-all', ''])), [true, false])
  // A rule for a name applies only to the local object of that name.
  assert.deepEqual(readable(allowing(['service', 'read', 'web'], ['node', 'read', 'web'])), [false, false])
  assert.equal(importedAuthorizer(allowing(['operator', 'read', ''])).allowed('operator', 'read', ''), true)
  const reader = importedAuthorizer(allowing(['service', 'read-all', '']))
  assert.deepEqual([reader.allowed('operator', 'read', ''), reader.allowed('service', 'write', 'web')], [false, false])
})

test('a read with PeerName returns the data imported from that peer', () => {
  const cluster = makeCluster()
  cluster.call('Catalog.Register', aRegistration({ Node: 'n', Address: '10.0.0.1' }))
  const PeerName = 'west'
  assert.throws(() => cluster.call('Catalog.Register', aRegistration({ Node: 'n', PeerName })), /with PeerName in them/)
  cluster.store.apply(cluster.store.applied + 1, {
    type: 'Register',
    body: { Node: 'n', Address: '10.9.0.1', PeerName },
  })
  const addresses = (peer?: string) =>
    cluster.call('Catalog.ListNodes', { PeerName: peer }).Nodes?.map(({ Address }) => Address)
  assert.deepEqual([addresses(), addresses('West'), addresses('east')], [['10.0.0.1'], ['10.9.0.1'], undefined])
  assert.throws(() => cluster.call('Catalog.ListServices', { PeerName }), /not supported/)
})

test("an imported service's virtual IP needs the same permission as its instances", () => {
  const cluster = makeCluster()
  for (const command of initialize(uuidOf(1))) cluster.apply(command)
  const { Service } = instance('n', sidecarOf('web'))
  cluster.apply({ type: 'Register', body: { Node: 'n', Address: '10.9.0.1', Service, PeerName: 'west' } })
  const lookUp = (authorizer: Authorizer) =>
    cluster.call('Catalog.VirtualIPForService', { ServiceName: 'web', PeerName: 'west' }, authorizer)
  assert.equal(lookUp(allowing(['service', 'write-any', ''])), '240.0.0.1')
  assert.throws(() => lookUp(allowing(['service', 'read', 'web'])), /Permission denied/)
})
