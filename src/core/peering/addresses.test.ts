import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aRegistration, aService, makeCluster } from '../../../test/support/cluster.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import { completeEntry } from '../../model/config-entries/config-entry.ts'
import { advertisedAddresses, dialAddresses, parsePeerAddress } from './addresses.ts'
import { isUnreachable } from './listener-warning.ts'

function setUp() {
  const cluster = makeCluster()
  const register = (fields: Partial<RegisterRequest> & { Node: string }) =>
    cluster.apply({ type: 'Register', body: aRegistration(fields) })
  const useGateways = () =>
    cluster.call('ConfigEntry.Apply', {
      Op: 'upsert',
      Entry: completeEntry({ Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } }),
    })
  /** Runs the change, and reports whether it woke a reader of the addresses. */
  function wakes(change: () => unknown): boolean {
    let woken = false
    const cancel = cluster.store.watch(cluster.store.trace(advertisedAddresses).watchSet, () => (woken = true))
    change()
    cancel()
    return woken
  }
  return { cluster, register, useGateways, wakes, advertised: () => cluster.store.read(advertisedAddresses).addresses }
}

const server = (Meta: Record<string, string>) => aService({ ID: 'consul', Service: 'consul', Port: 8300, Meta })
const gateway = (fields = {}) => aService({ ID: 'gw', Service: 'gw', Kind: 'mesh-gateway', Port: 8443, ...fields })

test('servers are advertised with their WAN address and TLS port, and IPv6 with brackets', () => {
  const { register, wakes, advertised } = setUp()
  assert.ok(wakes(() => register({ Node: 'a', Address: '2001:db8::1', Service: server({ grpc_tls_port: '8503' }) })))
  const both = server({ grpc_port: '8502', grpc_tls_port: '8503' })
  assert.ok(wakes(() => register({ Node: 'b', TaggedAddresses: { wan: '192.0.2.1' }, Service: both })))
  register({ Node: 'c', Service: server({}) })
  assert.deepEqual(advertised(), ['[2001:db8::1]:8503', '192.0.2.1:8503'])
  assert.ok(!wakes(() => register({ Node: 'other', Service: aService({ ID: 'web', Service: 'web' }) })))
})

test('with PeerThroughMeshGateways, peers get the WAN addresses of the gateways, and dialers their LAN addresses', () => {
  const { cluster, register, useGateways, wakes, advertised } = setUp()
  assert.ok(wakes(useGateways))
  assert.deepEqual(advertised(), [])
  const Service = gateway({ TaggedAddresses: { wan: { Address: '192.0.2.1', Port: 443 } } })
  assert.ok(wakes(() => register({ Node: 'a', Service })))
  register({ Node: 'b', Address: '10.0.0.2', Service: gateway() })
  assert.deepEqual(advertised(), ['192.0.2.1:443', '10.0.0.2:8443'])
  const peering = { ManualServerAddresses: ['::1:9'], PeerServerAddresses: ['learned:1'] }
  assert.deepEqual(
    cluster.store.read((txn) => dialAddresses(txn, peering)),
    { gateways: ['10.0.0.1:8443', '10.0.0.2:8443'], direct: ['[::1]:9'] },
  )
  assert.ok(!wakes(() => register({ Node: 'other', Service: aService({ ID: 'web', Service: 'web' }) })))
  assert.ok(wakes(() => register({ Node: 'b', Address: '10.0.0.3' })))
  assert.ok(wakes(() => register({ Node: 'a', Service: gateway({ Kind: '' }) })))
  assert.deepEqual(advertised(), ['10.0.0.3:8443'])
  assert.ok(wakes(() => cluster.apply({ type: 'Deregister', body: { Node: 'b' } })))
  assert.deepEqual(advertised(), [])
})

test('parses host names, IPv4, and IPv6 with or without brackets', () => {
  for (const [text, host] of Object.entries({
    'lb.example:1': 'lb.example',
    '[::1]:1': '::1',
    'fe80::2%eth0:1': 'fe80::2%eth0',
  })) {
    assert.deepEqual(parsePeerAddress(text), { host, port: 1 })
  }
  for (const text of ['', 'lb', ':1', 'lb:0', 'lb:65536', 'a b:1', '[::1:1', '::1', 'https://lb:1', 'a:b:1']) {
    assert.equal(parsePeerAddress(text), undefined, text)
  }
})

test('a listener is unreachable only if the advertised address cannot lead to it', () => {
  const local = ['127.0.0.1', '10.0.0.1', '10.0.1.1']
  const cases: [bound: string[], advertised: string, unreachable: boolean][] = [
    [['127.0.0.1'], '10.0.0.1', true],
    [['127.0.0.1', 'unix:///run/grpc'], '192.0.2.1', true],
    [['10.0.1.1'], '10.0.0.1', true],
    [['10.0.0.1'], '192.0.2.1', false],
    [['127.0.0.1', '10.0.0.1'], '10.0.0.1', false],
    [['0.0.0.0'], '10.0.0.1', false],
    [['127.0.0.1'], '127.0.0.1', false],
  ]
  for (const [bound, advertised, expected] of cases) {
    assert.equal(isUnreachable({ bound, advertised, local }), expected, `${bound} ${advertised}`)
  }
})
