/** How a server of dc2 selects and addresses servers when its datacenter is federated through mesh gateways. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { seededRandom } from '../../../base/random.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { type RouterDeps, runRouter } from '../../dispatch/servers/router.ts'
import { parseHostPort } from '../../network/rpc/pool.ts'
import { type FederationDeps, openFederation } from './open.ts'

const GATEWAY = {
  Node: { Address: '10.0.0.9' },
  Service: { Address: '', Port: 8443, Meta: { 'consul-wan-federation': '1' } },
  Checks: [],
}

/** Each datacenter has a server with the same name and address. */
function setUp(status: SerfMember['status'], MeshGateways: object[]) {
  const members = ['dc1', 'dc2', 'dc3'].map((dc) => {
    const tags = { role: 'consul', build: '1.16.4:', dc, port: '8300', vsn: '2' }
    return { name: `s.${dc}`, addr: '10.0.0.1', port: 8302, tags, status }
  })
  const handshakes: string[] = []
  const host = {
    now: () => 0,
    wake: () => () => {},
    soon() {},
    log: silentLog,
    random: seededRandom(1),
    dial: async () => ({ deadline() {} }),
  }
  const gateways = openFederation(
    {
      config: { datacenter: 'dc2', primaryDatacenter: 'dc1', connect: {}, dns: { domain: 'consul.' } },
      host,
      disposables: { adopt: (part: unknown) => part },
      tls: { secureNative: (_: unknown, name: string, protocol: string) => handshakes.push(`${name} ${protocol}`) },
    } as unknown as FederationDeps,
    { read: () => ({ State: { MeshGateways } }) as never },
  )
  const pools = { wan: { serf: { members: () => members } }, onMember() {} }
  const router = runRouter({
    host,
    pools,
    area: 'wan',
    pool: { onSuspect() {}, onOldWatch() {}, onQueued() {} },
    gateways,
    log: silentLog,
  } as unknown as RouterDeps)
  return { gateways, handshakes, serverOf: (dc: string) => router.of(dc)[0]! }
}

test('servers with equal addresses are distinguished, and only those of other datacenters pass a gateway', async () => {
  const { gateways, handshakes, serverOf } = setUp('alive', [GATEWAY])
  const addresses = ['dc1', 'dc2', 'dc3'].map((dc) => serverOf(dc).address)
  assert.equal(new Set(addresses).size, 3)
  assert.equal(addresses[1], '10.0.0.1:8300')
  for (const address of addresses) await gateways.tunnel(parseHostPort(address), 'consul/rpc-multi')
  assert.deepEqual(handshakes, ['s.server.dc1.consul consul/rpc-multi', 's.server.dc3.consul consul/rpc-multi'])
})

test('failed servers of the primary are called as long as its gossip has no gateway to come through', () => {
  const failed = (gateways: object[]) => ['dc1', 'dc3'].map((dc) => setUp('failed', gateways).serverOf(dc).failed)
  assert.deepEqual(failed([]), [false, true])
  assert.deepEqual(failed([{ ...GATEWAY, Checks: [{ Status: 'critical' }] }]), [false, true])
  assert.deepEqual(failed([GATEWAY]), [true, true])
})
