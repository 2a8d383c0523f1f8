/** The order in which a server tries mesh gateways, and the names of servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { gatewayRoutes } from './gateway-routes.ts'
import { isServerName } from './server-names.ts'

const FEDERATING = { 'consul-wan-federation': '1' }

const gateway = (Address: string, Status = 'passing', Meta: object = FEDERATING) =>
  ({
    Node: { Address: 'node' },
    Service: { Address, Port: 8443, Meta, TaggedAddresses: { wan: { Address: `wan-${Address}`, Port: 443 } } },
    Checks: [{ Status }],
  }) as unknown as CheckServiceNode

test('local gateways precede those of the primary, and critical ones come last', () => {
  const local = [gateway('a', 'critical'), gateway('b', 'warning'), gateway('services-only', 'passing', {})]
  const primary = { gateways: [gateway('c', 'critical'), gateway('d')], configured: ['e:443', 'wan-d:443'] }
  const random = seededRandom(1)
  assert.deepEqual(gatewayRoutes({ local, primary }, random), ['b:8443', 'wan-d:443', 'e:443', 'a:8443', 'wan-c:443'])
  assert.deepEqual(gatewayRoutes({ local }, random), ['b:8443', 'a:8443'])
})

test('only names at or below server.DC.DOMAIN are those of servers', () => {
  for (const name of ['server.dc1.consul', 'a.server.dc2.consul', '*.Server.dc1.CONSUL']) {
    assert.ok(isServerName(name, 'consul.'), name)
  }
  for (const name of ['client.dc1.consul', 'server.consul', 'server.client.dc1.consul', 'server.dc1.notconsul']) {
    assert.ok(!isServerName(name, 'consul.'), name)
  }
})
