import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfigEntry } from '../../../src/api/index.ts'
import { mayBind } from '../acl/binds.ts'
import { contentsOf, REFERRERS, refersTo, servedBy } from './references.ts'

const JWT = { Providers: [{ Name: 'x' }] }
const Parents = [{ Name: 'x' }]
/** What is deleted, all named `x`, and an entry that loses something by that. */
const CASES: [string, string, object][] = [
  ['service-resolver', 'service-splitter', { Splits: [{ Service: 'X' }] }],
  ['service-resolver', 'service-splitter', { Name: 'x', Splits: [{ ServiceSubset: 'v1' }] }],
  ['service-splitter', 'service-router', { Routes: [{ Destination: { Service: 'x' } }] }],
  ['service-router', 'service-resolver', { Redirect: { Service: 'x' } }],
  ['service-resolver', 'service-resolver', { Failover: { '*': { Targets: [{ Service: 'x' }] } } }],
  ['service-router', 'ingress-gateway', { Listeners: [{ Services: [{ Name: 'x' }] }] }],
  ['service-resolver', 'terminating-gateway', { Services: [{ Name: 'x' }] }],
  ['service-resolver', 'exported-services', { Services: [{ Name: 'x' }] }],
  ['service-resolver', 'tcp-route', { Services: [{ Name: 'x' }] }],
  ['service-defaults', 'http-route', { Rules: [{ Services: [{ Name: 'x' }] }] }],
  ['service-defaults', 'service-intentions', { Name: 'x', Sources: [{ Permissions: [{}] }] }],
  ['jwt-provider', 'service-intentions', { JWT }],
  ['jwt-provider', 'service-intentions', { Sources: [{ Permissions: [{ JWT }] }] }],
  ['api-gateway', 'http-route', { Parents }],
  ['api-gateway', 'tcp-route', { Parents }],
  ['inline-certificate', 'api-gateway', { Listeners: [{ TLS: { Certificates: [{ Name: 'x' }] } }] }],
  ['peer', 'service-resolver', { Failover: { '*': { Targets: [{ Peer: 'x' }] } } }],
  ['peer', 'service-intentions', { Sources: [{ Peer: 'x' }] }],
  ['peer', 'service-defaults', { UpstreamConfig: { Overrides: [{ Peer: 'x' }] } }],
  ['peer', 'exported-services', { Services: [{ Name: 'a', Consumers: [{ Peer: 'x' }] }] }],
]

test('each reference is found, in a kind that is read for it', () => {
  for (const [kind, Kind, fields] of CASES) {
    const entry = { Kind, Name: 'other', ...fields } as ConfigEntry
    const isFound = (name: string) =>
      servedBy({ kind, name }).some((each) => REFERRERS[each.kind]!.includes(entry.Kind) && refersTo(entry, each))
    assert.deepEqual([isFound('x'), isFound('y')], [true, false], `${kind} in ${Kind}`)
  }
})

test('an entry lists what is lost with it', () => {
  const lost = (Kind: string, fields: object) =>
    contentsOf({ Kind, Name: 'db', ...fields } as ConfigEntry).map(({ name }) => name)
  const Services = [{ Name: 'a' }]
  const Sources = [
    { Name: 'web', Action: 'deny' },
    { Name: 'api', Peer: 'west', Permissions: [{}] },
  ]
  assert.deepEqual(lost('service-intentions', { Sources }), ['web → db (deny)', 'west/api → db (HTTP)'])
  assert.deepEqual(lost('terminating-gateway', { Services }), ['a'])
  assert.deepEqual(lost('ingress-gateway', { Listeners: [{ Services }, { Services }, {}] }), ['a'])
  assert.deepEqual(lost('exported-services', {}), [])
})

test('a binding rule may grant each name that its variables allow', () => {
  const binds = (BindName: string) =>
    ['team-a', 'Team-a-ops', 'ops'].map((name) => mayBind({ BindType: 'role', BindName }, 'role', name))
  assert.deepEqual(binds('team-a'), [true, false, false])
  assert.deepEqual(binds(`team-\${value.team}`), [true, true, false])
  assert.deepEqual(binds(`\${value.a}-\${value.b}-ops`), [false, true, false])
  assert.equal(mayBind({ BindType: 'service', BindName: 'ops' }, 'role', 'ops'), false)
})
