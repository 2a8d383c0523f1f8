import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EnvoyFlags } from './flags.ts'
import { gatewayDefinition } from './gateway.ts'

const INTERFACES = [{ name: 'eth0', address: '10.0.0.5', family: 4, internal: false }] as const
const define = (flags: EnvoyFlags) => gatewayDefinition({ gateway: 'mesh', ...flags }, INTERFACES)

test('a gateway binds its tagged addresses if both are local', () => {
  assert.deepEqual(
    define({ address: '{{ GetInterfaceIP "eth0" }}', 'wan-address': '10.0.0.5:443', 'expose-servers': true }),
    {
      Kind: 'mesh-gateway',
      Name: 'mesh-gateway',
      ID: 'mesh-gateway',
      Address: '10.0.0.5',
      Port: 8443,
      TaggedAddresses: { lan: { Address: '10.0.0.5', Port: 8443 }, wan: { Address: '10.0.0.5', Port: 443 } },
      Meta: { 'consul-wan-federation': '1' },
      Proxy: { Config: { envoy_gateway_no_default_bind: true, envoy_gateway_bind_tagged_addresses: true } },
      Check: {
        Name: 'mesh-gateway listening',
        TCP: '10.0.0.5:8443',
        Interval: '10s',
        DeregisterCriticalServiceAfter: '6h',
      },
    },
  )
  assert.equal(define({ address: '10.0.0.5:1', 'wan-address': '192.0.2.1' }).Proxy, undefined)
})

test('an address that is not local needs -bind-address', () => {
  assert.throws(() => define({ address: '192.0.2.1:1' }), /"192.0.2.1" will not be bindable/)
  assert.deepEqual(define({ address: '192.0.2.1:1', 'bind-address': ['a=0.0.0.0:2', 'b=[::]:3'] }).Proxy?.Config, {
    envoy_gateway_no_default_bind: true,
    envoy_gateway_bind_addresses: { a: { Address: '0.0.0.0', Port: 2 }, b: { Address: '::', Port: 3 } },
  })
})

test('an API gateway has no check', () => {
  const { ID, Name, Check } = define({ gateway: 'api', service: 'edge', 'proxy-id': 'edge-1' })
  assert.deepEqual([ID, Name, Check], ['edge-1', 'edge', undefined])
})

test('an invalid address names its flag', () => {
  assert.throws(() => define({ address: 'host' }), /for flag -address: .*missing port/)
  assert.throws(
    () => define({ 'wan-address': '{{ GetInterfaceIP "eth9" }}:1' }),
    /for flag -wan-address: no address on an interface "eth9"$/,
  )
  assert.throws(() => define({ 'bind-address': ['10.0.0.5:1'] }), /for flag -bind-address: expected NAME=IP:PORT/)
})
