/**
 * Grows pairs of dimensions until one command makes over 200,000 changes, and then changes, moves, lists and deletes
 * the rows. A replica that applies at once must agree with one that slices and is restored from snapshots.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import type { Store } from '../../../src/core/store/store.ts'
import { sampleSession } from '../../../src/core/store/testing/samples.ts'
import type { NodeService, RegisterRequest } from '../../../src/model/catalog/catalog.ts'
import { GATEWAY_VIRTUAL_IPS, VIRTUAL_IPS } from '../../../src/model/cluster/system-metadata.ts'
import type { Command } from '../../../src/model/command.ts'
import { completeEntry } from '../../../src/model/config-entries/config-entry.ts'
import { encodeState } from '../../../src/wire/archive/snapshot.ts'
import { metadata } from '../../interop/log/mesh.ts'
import { restore, unslicedStore } from '../../sim/replicas/replica.ts'
import { aCheck, anEntry, aRegistration, aService, makeCluster } from '../../support/cluster.ts'

const CHANGES_MIN = 200_000
const SIDE = 450
const ALL = SIDE * SIDE
const ID = '11111111-1111-1111-1111-111111111111'

const times = <T>(count: number, make: (n: number) => T) => Array.from({ length: count }, (_, n) => make(n))
const register = (fields: Partial<RegisterRequest>): Command => ({
  type: 'Register',
  body: aRegistration({ Node: 'n', ID, ...fields }),
})
const instance = (name: string, fields?: Partial<NodeService>) =>
  register({ Service: aService({ ID: name, Service: name, ...fields }) })

function digest(store: Store): string {
  const hash = createHash('sha256')
  store.read((txn) => {
    for (const chunk of encodeState(txn, store.applied)) hash.update(chunk)
  })
  return hash.digest('hex')
}

function replicas() {
  const [cluster, plain] = [makeCluster(), unslicedStore()]
  function apply(command: Command): number {
    const { index, result, changes } = cluster.apply(command)
    assert.notEqual(result.kind, 'failed')
    assert.deepEqual(plain.apply(index, command).result, result)
    return changes.length
  }
  function applyLarge(command: Command): void {
    const changes = apply(command)
    assert.ok(changes > CHANGES_MIN, `${changes} changes`)
    assert.equal(digest(cluster.store), digest(plain))
  }
  return { store: cluster.store, call: cluster.call, apply, applyLarge }
}

test('services × checks', () => {
  const { store, call, apply, applyLarge } = replicas()
  const checks = (owner: (n: number) => string, Status: string) =>
    register({ Checks: times(ALL, (n) => aCheck({ Node: 'n', CheckID: `c${n}`, ServiceID: owner(n), Status })) })
  times(SIDE, (n) => apply(instance(`s${n}`)))
  applyLarge(checks(() => '', 'passing'))
  applyLarge(checks((n) => `s${n % SIDE}`, 'passing'))
  restore(store)
  applyLarge(checks(() => 's0', 'critical'))
  assert.equal(call('Health.ChecksInState', { State: 'critical' }).HealthChecks?.length, ALL)
  assert.equal(call('Health.ServiceNodes', { ServiceName: 's0' }).Nodes?.[0]?.Checks?.length, ALL)
  assert.equal(call('Internal.NodeDump', {}).Dump?.[0]?.Checks?.length, ALL)
  applyLarge(register({ Node: 'renamed' }))
  assert.equal(store.count('checks'), 0)
})

test('gateways × instances', () => {
  const { store, call, apply, applyLarge } = replicas()
  const gateway = (n: number, SNI: string): Command => {
    const Entry = completeEntry({ Kind: 'terminating-gateway', Name: `gw${n}`, Services: [{ Name: '*', SNI }] })
    return { type: 'ConfigEntry', body: { Op: 'upsert', Entry } }
  }
  for (const key of [VIRTUAL_IPS, GATEWAY_VIRTUAL_IPS]) apply(metadata(key, 'true'))
  times(SIDE, (n) => apply(gateway(n, 'a')))
  times(SIDE, (n) => apply(instance(`s${n}`)))
  times(10, (n) => apply(instance(`s${n}`, { Connect: { Native: true, SidecarService: null } })))
  restore(store)
  apply(gateway(0, 'b'))
  apply(instance('s20', { Service: 'renamed' }))
  assert.equal(call('Catalog.GatewayServices', { ServiceName: 'gw1' }).Services?.length, SIDE + 1)
  assert.ok(call('Internal.ServiceDump', {}).Gateways!.length > CHANGES_MIN)
  applyLarge({ type: 'Deregister', body: { Node: 'n' } })
})

test('sessions × locks', () => {
  const { store, call, apply, applyLarge } = replicas()
  apply(register({}))
  for (const Session of times(SIDE, (n) => `${ID.slice(0, -4)}${1000 + n}`)) {
    apply({ type: 'Session', body: { Op: 'create', Session: sampleSession(Session, 'n') } })
    times(SIDE, (n) =>
      apply({ type: 'KVS', body: { Op: 'lock', DirEnt: anEntry({ Key: `${n}/${Session}`, Session }) } }),
    )
  }
  restore(store)
  applyLarge({ type: 'Deregister', body: { Node: 'n' } })
  assert.equal(call('KVS.List', { Key: '' }).Entries?.filter(({ Session }) => Session === '').length, ALL)
})
