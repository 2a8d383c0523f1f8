import assert from 'node:assert/strict'
import { test } from 'node:test'
import { completeEntry } from './config-entry.ts'
import { contentHash } from './content-hash.ts'

/** The expected values are from the Raft log of Consul 1.16.4. */
test('hashes match those of Consul', () => {
  const TransparentProxy = { MeshDestinationsOnly: true }
  assert.equal(contentHash(completeEntry({ Kind: 'mesh', TransparentProxy })), 17359442936272260158n)
  const Services = [{ Name: 'web', Consumers: [{ Peer: 'other' }] }]
  assert.equal(
    contentHash(completeEntry({ Kind: 'exported-services', Name: 'default', Services })),
    13109977831184767738n,
  )
  const JSONWebKeySet = { Local: { JWKS: 'eyJrZXlzIjogW119' } }
  const provider = { Name: 'okta', Issuer: 'x', ClockSkewSeconds: 30, JSONWebKeySet }
  assert.equal(contentHash(completeEntry({ Kind: 'jwt-provider', ...provider })), 16718484609126554416n)
  const Sources = [{ Name: '*', Action: 'allow', Precedence: 8, Type: 'consul' }]
  assert.equal(contentHash(completeEntry({ Kind: 'service-intentions', Name: 'cache', Sources })), 8639077493641665491n)
})

test('the hash covers all fields except the indexes and the hash itself', () => {
  const entry = completeEntry({ Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
  const hash = contentHash(entry)
  assert.equal(contentHash({ ...entry, Hash: 1n, CreateIndex: 7, ModifyIndex: 9 }), hash)
  assert.notEqual(contentHash({ ...entry, Protocol: 'grpc' }), hash)
  assert.notEqual(contentHash({ ...entry, Meta: { a: 'b' } }), hash)
})
