/** The rules that test/sim/federation.test.ts does not cause on simulated agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { FederationReport, RemoteDatacenter } from '../../model/cluster/federation.ts'
import { assessFederation } from './federation.ts'

function problems(ofPrimary: Partial<RemoteDatacenter>, own: Partial<FederationReport> = {}): string[] {
  const common = { Primary: 'dc1', IsStandalone: false }
  const primary: RemoteDatacenter = { ...common, Name: 'dc1', State: 'reachable', Error: '', Servers: [], ...ofPrimary }
  const report = { ...common, Datacenter: 'dc2', Dissenters: [], Datacenters: [primary], Failures: [], ...own }
  return assessFederation(report).map(({ severity, kind }) => `${severity} ${kind}`)
}

const failing = (...errors: string[]) => ({
  Failures: errors.map((text) => ({ Data: 'mesh CA' as const, Error: text, Since: '' })),
})

test('a refused certificate is not taken for a blocked port', () => {
  const refusal = 'tls: failed to verify certificate: x509: certificate signed by unknown authority'
  assert.deepEqual(problems({ State: 'blocked', Error: refusal }, failing('No path to datacenter')), ['critical tls'])
})

test('a datacenter that has left matters only if it is the primary', () => {
  assert.deepEqual(problems({ State: 'left' }), ['critical left'])
  assert.deepEqual(problems({ State: 'left', Primary: '' }, { Primary: 'dc2' }), [])
})

test('a weak token is blamed only for refusals', () => {
  const Token = { Source: 'replication', Status: 'valid' as const, AccessorID: '', ExpirationTime: '', Lacks: ['x'] }
  assert.deepEqual(problems({}, { Token, ...failing('disk full') }), ['warning replication'])
  assert.deepEqual(problems({}, { Token, ...failing('disk full', 'Permission denied') }), [
    'critical token',
    'warning replication',
  ])
})

test('an outage that is over, and a primary without a mesh, are told from other failures', () => {
  assert.deepEqual(problems({}, failing('No path to datacenter')), ['warning outage'])
  assert.deepEqual(problems({}, failing('Connect must be enabled in order to use this endpoint')), ['info replication'])
})
